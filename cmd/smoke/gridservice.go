package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"text/template"

	"countersign/db"
	"countersign/db/embedded"
	"countersign/internal/testtools/harness"
	"countersign/policy"
)

//go:embed grid.yaml
var gridConfig string

// gridService is `countersign serve`, installed as an operator would: with generated keys, a
// configuration file and a migrated database.
type gridService struct {
	binary, dir string
	env         []string
	// logKey is the public key that verifies an export.
	logKey string
	api    *api
	stderr tail
}

// run runs a countersign command to its end and returns what it printed.
func (g *gridService) run(ctx context.Context, args ...string) (string, error) {
	return harness.Output(ctx, g.dir, g.env, append([]string{g.binary}, args...)...)
}

// startPostgres starts a throwaway database and migrates it. The caller stops it, even after an
// error, unless it is nil.
func (g *gridService) startPostgres(ctx context.Context) (*embedded.Database, error) {
	postgres, err := embedded.Start(ctx, embedded.Config{
		Dir: filepath.Join(g.dir, "grid-data"), Fast: true, Throwaway: true, Logger: slog.New(slog.DiscardHandler),
		Getenv: func(name string) string {
			if name == "DATABASE_URL" { // never the developer's own database
				return ""
			}
			return os.Getenv(name)
		},
	})
	if err != nil {
		return nil, err
	}
	if _, err := g.run(ctx, "migrate", "--database-url", postgres.URL.Reveal()); err != nil {
		return postgres, err
	}
	login, err := db.ServiceLogin(ctx, postgres.URL.Reveal())
	g.env = append(g.env, "DATABASE_URL="+login, "READ_DATABASE_URL=")
	return postgres, err
}

// makeKeys generates the keys, and puts all secrets into the environment.
func (g *gridService) makeKeys(ctx context.Context) error {
	keyset, err := g.run(ctx, "keys", "encryption")
	if err != nil {
		return err
	}
	printed, err := g.run(ctx, "keys", "audit", "--json")
	if err != nil {
		return err
	}
	var keys map[string]string
	if err := json.Unmarshal([]byte(printed), &keys); err != nil {
		return fmt.Errorf("read the audit keys: %w", err)
	}
	g.logKey = keys["checkpoint_public"]
	g.env = append(g.env, "KEYSET="+keyset, "EVENT_KEY="+keys["event_key"], "CHECKPOINT_KEY="+keys["checkpoint_key"],
		"SLACK_BOT_TOKEN="+gridBotToken, "SLACK_SIGNING_SECRET="+gridSigningSecret,
		"BILLING_TOKEN="+gridUpstreamToken, "CALLBACK_SECRET="+gridCallbackSecret)
	return nil
}

// configure writes the configuration with CRLF line ends.
func (g *gridService) configure(ctx context.Context, peers *gridPeers) error {
	port, err := freePorts(ctx, 1)
	if err != nil {
		return err
	}
	key, hash, err := policy.NewKey()
	if err != nil {
		return err
	}
	listen := fmt.Sprintf("127.0.0.1:%d", port)
	var text strings.Builder
	if err := template.Must(template.New("config").Parse(gridConfig)).Execute(&text, map[string]any{
		"Listen": listen, "KeyHash": hash, "Slack": peers.slack.BaseURL(), "Upstream": peers.upstream.URL, "Receiver": peers.receiver.URL,
	}); err != nil {
		return err
	}
	path := filepath.Join(g.dir, "grid.yaml")
	g.env = append(g.env, "COUNTERSIGN_CONFIG="+path)
	g.api = &api{http: newHTTP(), base: "http://" + listen, key: key}
	peers.slack.SetInteractionsURL(g.api.base + "/slack/interactions")
	return os.WriteFile(path, []byte(strings.NewReplacer("\r\n", "\r\n", "\n", "\r\n").Replace(text.String())), 0o600)
}

// serve runs the service while use runs.
func (g *gridService) serve(ctx context.Context, use func() error) error {
	serving, interrupt := context.WithCancel(ctx)
	defer interrupt()
	cmd := exec.CommandContext(serving, g.binary, "serve")
	cmd.Env, cmd.Stderr, cmd.WaitDelay = append(os.Environ(), g.env...), &g.stderr, killDelay
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start serve: %w", err)
	}
	err := until(ctx, startLimit, func(ctx context.Context) (bool, error) {
		ready, err := exchange(ctx, g.api.http, http.MethodGet, g.api.base+"/readyz", nil)
		return err == nil && ready.status == http.StatusOK, nil
	})
	if err == nil {
		err = use()
	}
	interrupt()
	_ = cmd.Wait() // it reports the interrupt; the exit code is checked below
	if err == nil && !cmd.ProcessState.Success() {
		err = fmt.Errorf("serve ended with %s", cmd.ProcessState)
	}
	if err != nil {
		return fmt.Errorf("%w\nthe end of serve's log:\n%s", err, indent(g.stderr.text()))
	}
	return nil
}
