// Package dev runs the local demo: the service with an embedded Postgres, a Slack emulator,
// a fake upstream and a callback receiver.
package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/setup"
	"countersign/cmd/countersign/internal/slackapp"
	"countersign/db/embedded"
	"countersign/internal/egress"
	"countersign/policy"
	"countersign/slack/emulator"
)

// demo holds everything that runs next to the service.
type demo struct {
	dir       string
	secrets   secrets
	logKey    string          // the public key of the audit log
	backup    string          // backup of a demo policy that the user had edited
	fresh     bool            // start from the built-in policy
	gated     *setup.Upstream // the API of --upstream, if any
	app       *setup.Receiver // the receiver of --callback, if any
	listener  net.Listener
	slack     *emulator.Server
	upstream  *demoUpstream
	receiver  *demoReceiver
	addresses addresses
}

// addresses fill the configuration template and are printed at the start.
type addresses struct{ Listen, API, Console, Slack, Upstream, Callback string }

// Options configures the demo.
type Options struct {
	Port     int    // the first of four ports; 0 picks free ones
	Dir      string // the data directory; "" for the default
	Fresh    bool   // delete the data of earlier runs first
	JSON     bool
	Upstream string // NAME=URL of a real API to gate; "" for none
	Callback string // the URL of the user's own receiver; "" for none
	Version  string
	Getenv   func(string) string
	Stdout   io.Writer
	Now      func() time.Time
	Log      *slog.Logger
	// MostConnections is service.Config.MostConnections.
	MostConnections int
}

// Run starts the demo and runs it until ctx ends.
func Run(ctx context.Context, o Options) (err error) {
	begun := o.Now()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p, err := newDemo(o)
	if err != nil {
		return service.ConfigError{Err: err}
	}
	if p.dir, err = o.prepareDir(); err != nil {
		return err
	}
	// Start the database first: its lock keeps other processes out of the directory.
	data, err := service.StartEmbedded(ctx, o.Getenv, p.dir, o.Fresh, o.Log, repostCards)
	if errors.Is(err, embedded.ErrInUse) {
		return fmt.Errorf("%w with --dir DIR --port 0", err) // the ports are in use too
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, data.Stop()) }()
	box, err := service.LoadKeyset(ctx, &policy.Config{}, p.dir)
	if err != nil {
		return err
	}
	auditKeys, err := service.LoadDemoKeys(ctx, p.dir, o.Fresh)
	if err != nil {
		return err
	}
	p.logKey = auditKeys.Checkpoint.Public()
	if p.secrets, err = loadSecrets(p.statePath(), o.Fresh); err != nil {
		return err
	}
	if err := p.open(ctx, o); err != nil {
		return err
	}
	defer p.close()
	getenv := func(name string) string { return cmp.Or(p.secrets.getenv(name), o.Getenv(name)) }
	from := service.ConfigSource{Path: p.configPath(), Getenv: getenv}
	if err := p.writePolicy(); err != nil {
		return err
	}
	config, err := from.Load()
	if err != nil {
		return fmt.Errorf("demo configuration: %w\nCorrect %s, or delete it to get the built-in one", err, p.configPath())
	}
	if err := p.saveExamples(data.URL); err != nil {
		return err
	}
	out := newPrinter(o.Stdout, o.JSON)
	s, err := service.New(ctx, service.Config{
		Policy: config, Loaded: config, Source: from, Reloaded: out.policy, Rejected: out.rejections(),
		DatabaseURL: data.URL, DatabaseDone: data.Done, Box: box, DataDir: p.dir, AuditKeys: auditKeys,
		Listener: p.listener, Workers: true, DemoLogin: true, ConsoleURL: p.addresses.Console,
		Now: o.Now, Getenv: o.Getenv, Log: o.Log, Version: o.Version, MostConnections: o.MostConnections,
		SlackHTTP: egress.SlackClient(egress.SlackConfig{AllowLoopback: true}),
	})
	if err != nil {
		return err
	}
	p.announce(o.Stdout, data.URL, o.JSON)
	live := follow(ctx, s.Store, out, begun)
	p.receiver.listen(live.received)
	err = s.Run(ctx)
	if !o.JSON {
		_, _ = fmt.Fprintln(o.Stdout, "stopped; the tickets are kept for the next start (--fresh deletes them)")
	}
	return err
}

func newDemo(o Options) (d *demo, err error) {
	d = &demo{fresh: o.Fresh}
	if o.Upstream != "" {
		d.gated, err = setup.ParseUpstream(o.Upstream, "", o.Getenv)
	}
	if o.Callback != "" && err == nil {
		d.app, err = setup.ParseReceiver(o.Callback)
	}
	return d, err
}

func (o Options) prepareDir() (string, error) {
	dir := o.Dir
	if dir == "" {
		base, err := embedded.DefaultDir(o.Getenv)
		if err != nil {
			return "", err
		}
		dir = filepath.Join(base, "dev")
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", fmt.Errorf("data directory: %w", err)
	}
	if o.Fresh {
		if err := checkDeletable(dir); err != nil {
			return "", err
		}
	}
	if err := os.MkdirAll(dir, 0o755); err != nil { //nolint:gosec // the Postgres account must traverse it; the contents are private
		return "", fmt.Errorf("create the data directory: %w; choose another with --dir DIR", err)
	}
	return dir, letPostgresEnter(dir)
}

// letPostgresEnter opens an empty directory, such as one from mktemp, to the account under which root runs Postgres.
// That account cannot list it.
func letPostgresEnter(dir string) error {
	entries, _ := os.ReadDir(dir) // writing to it reports a directory that cannot be used
	info, err := os.Stat(dir)
	if err != nil || os.Geteuid() != 0 || len(entries) > 0 {
		return err
	}
	return os.Chmod(dir, info.Mode()|0o011)
}

// checkDeletable allows --fresh only in a directory that dev created, so that a mistyped --dir cannot delete other
// files.
func checkDeletable(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) || (err == nil && len(entries) == 0) {
		return nil
	}
	if _, err := readSecrets(filepath.Join(dir, stateFile)); err != nil {
		return service.ConfigError{Err: fmt.Errorf("--fresh: %s was not created by countersign dev (it has no valid %s), so nothing was deleted", dir, stateFile)}
	}
	return nil
}

// open opens the four ports and starts the Slack emulator, the upstream and the receiver.
func (d *demo) open(ctx context.Context, o Options) error {
	listeners, err := d.listen(ctx, o.Port)
	if err != nil {
		return err
	}
	d.listener = listeners[0]
	d.addresses = addresses{
		Listen: listeners[0].Addr().String(), API: "http://" + listeners[0].Addr().String(),
		Console: strings.Replace("http://"+listeners[0].Addr().String(), "127.0.0.1", "localhost", 1),
		Slack:   "http://" + listeners[1].Addr().String(), Upstream: "http://" + listeners[2].Addr().String(),
		Callback: "http://" + listeners[3].Addr().String(),
	}
	people := emulator.Demo()
	for i, u := range people.Users {
		if u.Name == "dev" { // here eva is on call
			people.Users[i].Title = "Billing"
		}
	}
	people.Users = append(people.Users, emulator.User{
		ID: "U02EVA", Name: "eva", RealName: "Eva Novak", Email: "eva@example.com", Title: "On call", Color: "#0369a1",
	}, emulator.User{
		ID: "U02SAM", Name: "sam", RealName: "Sam Okafor", Email: "sam@example.com", Title: "Support", Color: "#a21caf",
	})
	people.UserGroups = append(people.UserGroups, emulator.UserGroup{ID: "S0SUPPORT", Handle: "support", Name: "Support", Members: []string{"U02SAM"}})
	for i := range people.Channels {
		people.Channels[i].Members = append(people.Channels[i].Members, "U02EVA")
		if !people.Channels[i].Private {
			people.Channels[i].Members = append(people.Channels[i].Members, "U02SAM")
		}
	}
	for i, g := range people.UserGroups {
		if g.Handle == "oncall" {
			people.UserGroups[i].Members = []string{"U02EVA"}
		}
	}
	d.slack = emulator.New(emulator.Config{
		BotToken: emulator.Secret(d.secrets.BotToken), SigningSecret: emulator.Secret(d.secrets.SigningSecret),
		Workspace: people, BaseURL: d.addresses.Slack, Logger: o.Log, Scopes: slackapp.Starter().ScopeNames(),
		InteractionsURL: d.addresses.API + "/slack/interactions", EventsURL: d.addresses.API + "/slack/events", CommandsURL: d.addresses.API + "/slack/commands",
	})
	d.upstream = &demoUpstream{token: d.secrets.UpstreamToken}
	d.receiver = &demoReceiver{secret: d.secrets.CallbackSecret, now: o.Now}
	serveDemo(ctx, listeners[1], d.slack)
	serveDemo(ctx, listeners[2], d.upstream)
	serveDemo(ctx, listeners[3], d.receiver)
	return nil
}

// listen opens four ports starting at port, or free ones if port is 0. Free ports are saved for the next start, because
// open tickets are bound to the upstream's address.
func (d *demo) listen(ctx context.Context, port int) ([]net.Listener, error) {
	if port != 0 {
		return listenAll(ctx, [4]int{port, port + 1, port + 2, port + 3})
	}
	if d.secrets.Ports != [4]int{} {
		if listeners, err := listenAll(ctx, d.secrets.Ports); err == nil {
			return listeners, nil
		}
	}
	listeners, err := listenAll(ctx, [4]int{})
	if err != nil {
		return nil, err
	}
	for i, l := range listeners {
		d.secrets.Ports[i] = l.Addr().(*net.TCPAddr).Port
	}
	return listeners, writeSecrets(d.statePath(), d.secrets)
}

func listenAll(ctx context.Context, ports [4]int) (out []net.Listener, err error) {
	for _, port := range ports {
		l, err := service.Listen(ctx, fmt.Sprintf("127.0.0.1:%d", port), "--port (or --port 0 for free ones)")
		if err != nil {
			for _, open := range out {
				_ = open.Close()
			}
			return nil, err
		}
		out = append(out, l)
	}
	return out, nil
}

func (d *demo) close() {
	d.slack.Close()
	_ = d.listener.Close()
}

// stateFile holds the demo's keys and ports, and configFile its policy.
const stateFile, configFile = "keys.json", "dev.yaml"

func (d *demo) configPath() string { return filepath.Join(d.dir, configFile) }
func (d *demo) statePath() string  { return filepath.Join(d.dir, stateFile) }

// demoTimeout bounds reading a request's headers.
const demoTimeout = 30 * time.Second
