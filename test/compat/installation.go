package main

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"text/template"
	"time"

	"countersign/slack/emulator"
	"countersign/test/harness"
)

//go:embed installation.yaml
var configTemplate string

const (
	slackChannel = "C01BILLING"
	// The Slack users of the config. The owner of the caller may not approve its calls.
	owner, firstApprover, secondApprover = "U02ANA", "U02BO", "U02CHEN"
	// waitTimeout is generous, so that a busy machine does not fail the check.
	waitTimeout = 2 * time.Minute
)

// installation is one deployment: a server, its database and config, and the services it talks to.
// All but the server's binary stay the same across an upgrade.
type installation struct {
	dir, config, operations string
	env                     []string
	release                 release
	reorganized             bool // the config is the one in which an approver has left, and another is away
	secrets                 secrets
	database                *database
	server                  harness.Server
	slack                   *emulator.Server
	upstream                *upstream
	receiver                *receiver
	cleanups                []func()
}

// withInstallation runs a check against a new installation of the first build.
func withInstallation(ctx context.Context, b *builds, name string, first build, check func(*installation) ([]string, error)) ([]string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in := &installation{release: b.release}
	defer in.close()
	var err error
	if in.dir, err = b.prepare(ctx, name); err != nil {
		return nil, err
	}
	if in.secrets, err = newSecrets(ctx, b.released); err != nil {
		return nil, err
	}
	if in.database, err = newDatabase(ctx, in.dir, b); err != nil {
		return nil, err
	}
	in.cleanups = append(in.cleanups, in.database.stop)
	if err := in.database.migrate(ctx, first); err != nil {
		return nil, err
	}
	if err := in.startServices(ctx); err != nil {
		return nil, err
	}
	if err := in.configure(ctx); err != nil {
		return nil, err
	}
	if err := in.serve(ctx, first); err != nil {
		return nil, err
	}
	return check(in)
}

func (in *installation) close() {
	in.server.Kill()
	for _, cleanup := range slices.Backward(in.cleanups) {
		cleanup()
	}
}

// startServices starts the upstream, the callback receiver and Slack. Slack stops when ctx ends.
func (in *installation) startServices(ctx context.Context) (err error) {
	in.upstream = newUpstream()
	in.cleanups = append(in.cleanups, in.upstream.Close)
	if in.receiver, err = newReceiver(in.secrets.callback); err != nil {
		return err
	}
	in.cleanups = append(in.cleanups, in.receiver.Close)
	in.slack = emulator.New(emulator.Config{Workspace: emulator.Demo(), BotToken: slackBotToken, SigningSecret: slackSigningSecret})
	_, err = in.slack.Start(ctx, "127.0.0.1:0")
	return err
}

func (in *installation) configure(ctx context.Context) (err error) {
	if in.server.Addr, err = harness.FreeAddress(ctx); err != nil {
		return err
	}
	if in.operations, err = harness.FreeAddress(ctx); err != nil {
		return err
	}
	if in.server.Log, err = os.Create(filepath.Join(in.dir, "server.log")); err != nil {
		return err
	}
	in.cleanups = append(in.cleanups, func() { in.server.Log.Close() })
	in.slack.SetInteractionsURL("http://" + in.server.Addr + "/slack/interactions")
	in.env = append(in.secrets.env(), "DATABASE_URL="+in.database.url("gate"))
	in.config = filepath.Join(in.dir, "countersign.yaml")
	return in.writeConfig()
}

// writeConfig replaces the config in one step, because a running server reloads it.
func (in *installation) writeConfig() error {
	var text bytes.Buffer
	if err := template.Must(template.New("config").Parse(configTemplate)).Execute(&text, map[string]any{
		"Listen": in.server.Addr, "Operations": in.operations, "Slack": in.slack.APIURL(), "Upstream": in.upstream.URL,
		"Receiver": in.receiver.URL, "PersonKeyHash": in.secrets.personKeyHash,
		"Features": in.release.hasFeatures(), "Runs": in.release.hasRuns(), "Lapses": in.release.hasLapses(), "Reorganized": in.reorganized,
		"Unique": in.release.hasUnique(), "Defaults": in.release.hasDefaults(),
	}); err != nil {
		return err
	}
	if err := os.WriteFile(in.config+".new", text.Bytes(), 0o600); err != nil {
		return err
	}
	return os.Rename(in.config+".new", in.config)
}

// serve starts a build as the server. It gets no environment but the installation's.
func (in *installation) serve(ctx context.Context, b build) error {
	in.server.Name, in.server.Binary, in.server.Env = "the "+b.name+" build", b.binary, in.env
	in.server.Args = []string{"serve", "--config", in.config}
	return in.server.Start(ctx)
}

// approve waits for a ticket's card and clicks its Approve button as a Slack user.
func (in *installation) approve(ctx context.Context, id, user string) error {
	card, err := in.card(ctx, id)
	if err != nil {
		return err
	}
	return in.click(ctx, card, user)
}

func (in *installation) click(ctx context.Context, card emulator.Message, user string) error {
	seen, err := in.slack.Click(ctx, user, card.Channel, card.TS, approveButton, true)
	if err == nil && seen.Warning != "" {
		return fmt.Errorf("approve in Slack: %s", seen.Warning)
	}
	return err
}

// Cards that a release posted keep these action ids.
const (
	approveButton      = "cs.approve"
	approveBatchButton = "cs.batch.approve"
)

// card waits until the channel shows a card with an Approve button for a ticket.
func (in *installation) card(ctx context.Context, id string) (card emulator.Message, err error) {
	// Other cards may name the ticket too. Its own has it in the footer, or under "Ticket" in the first release.
	short := id[:8] + "…" + id[len(id)-4:]
	own := regexp.MustCompile(short + ` · |Ticket\W*` + short)
	err = waitFor(ctx, "the Slack card of "+id, func() (bool, error) {
		for _, card = range in.slack.Messages(slackChannel) {
			if _, ok := card.Button(approveButton); ok && own.MatchString(card.Text) {
				return true, nil
			}
		}
		return false, nil
	})
	return card, err
}

func waitFor(ctx context.Context, what string, condition func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if err := harness.Until(ctx, condition); err != nil {
		return fmt.Errorf("wait for %s: %w", what, err)
	}
	return nil
}
