package cli

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"runtime/pprof"
	"syscall"

	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/systemd"
	"countersign/policy"
)

type serveCmd struct {
	logFlags
	strictFlag
	Config     string `help:"Configuration file, or a directory of them (or $COUNTERSIGN_CONFIG)." placeholder:"FILE"`
	Listen     string `help:"Address to listen on, instead of server.listen." placeholder:"HOST:PORT"`
	Workers    bool   `help:"Run jobs in this process. With --no-workers it only serves HTTP, and other processes on the same database run the jobs." default:"true" negatable:""`
	CPUProfile string `help:"Write a CPU profile of the whole run to this file, for go tool pprof." placeholder:"FILE" name:"cpu-profile"`
	Check      bool   `help:"Check the configuration and exit, as countersign check does."`
}

// Help is shown below the flags.
func (serveCmd) Help() string {
	return `The database is DATABASE_URL (or database.url in the configuration). Run "countersign migrate" on
it first. Without one, serve starts and migrates an embedded Postgres in server.data_dir, which
suits a single machine. Any number of processes may share a database. Lists and searches use
READ_DATABASE_URL (or database.read_url) while that standby is up to date.

SIGTERM or Ctrl-C drains: long polls are answered, calls in flight finish, then it exits 0.

The configuration is reloaded on SIGHUP, and when its files, countersign.env or its secret files
change. A valid one takes effect at once. An invalid one is logged and the old one stays in effect.
A reload can make an open ticket need more approvals, but never fewer.

A minimal configuration:

  server: {listen: "0.0.0.0:8080", public_url: "https://countersign.example.com"}
  encryption: {keyset: file:/run/secrets/keyset.json}    # countersign keys encryption
  audit: {event_key: file:/run/secrets/event.key, checkpoint_key: file:/run/secrets/checkpoint.key}    # countersign keys audit
  slack:
    bot_token: env:SLACK_BOT_TOKEN
    signing_secrets: [env:SLACK_SIGNING_SECRET]
    team_ids: [T0123456]
    app_id: A0123456
  callers:
    - {name: payroll-bot, key_sha256: <countersign keys new>, owners: [ana], upstreams: [billing],
       callbacks: {origins: ["https://payroll.example.com"], secret: env:PAYROLL_CALLBACK_SECRET}}
  people:
    - {name: ana, slack: U02ANA}
    - {name: bo, slack: U02BO}
  groups:
    - {name: security, members: [ana, bo]}
  upstreams:
    - {name: billing, base_url: "https://billing.internal/v1", credentials: {header: Authorization, value: env:BILLING_TOKEN}}
  rules:
    - name: delete-customer
      match: {upstream: billing, methods: [DELETE], path: "/customers/{id}"}
      stages: [{name: security, need: [{from: [security], approvals: 1}], notify: {channel: "#approvals"}}]`
}

// Run serves until the process is stopped.
func (c serveCmd) Run(env environment) (err error) {
	if env.hangup == nil { // a reload during the start or the stop must not end the process
		env.hangup = make(chan os.Signal, 1)
		signal.Notify(env.hangup, syscall.SIGHUP)
		defer signal.Stop(env.hangup)
	}
	notifySocket := env.getenv(systemd.SocketVariable)
	log, err := c.logger(env)
	if err != nil {
		return err
	}
	if !env.sharesProcess {
		_ = os.Unsetenv(systemd.SocketVariable) // Postgres would report its own start and stop there
		setDefaultLogger(log)
		defer service.TuneGC(env.ctx, env.getenv)()
	}
	stopProfile, err := profile(c.CPUProfile)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stopProfile()) }()
	if c.Config = cmp.Or(c.Config, env.getenv("COUNTERSIGN_CONFIG")); c.Config == "" {
		return noConfig("give --config FILE, or set COUNTERSIGN_CONFIG")
	}
	from := service.ConfigSource{Path: c.Config, Getenv: env.getenv, Strict: c.Strict}
	config, err := from.Load()
	if err != nil {
		return err
	}
	start := *config // before command-line overrides
	if c.Check {
		return checkConfig(env, &from, config)
	}
	from.LogWarnings(env.ctx, log, config)
	if c.Listen != "" {
		config.Server.Listen = c.Listen
	}
	listener, err := service.Listen(env.ctx, config.Server.Listen, "server.listen or --listen")
	if err != nil {
		return err
	}
	config.Server.PublicURL = publicURLOf(start.Server, listener.Addr())
	defer listener.Close() //nolint:errcheck // the server may have closed it already
	data, err := from.OpenDatabase(env.ctx, config, log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, data.Stop()) }()
	box, err := service.LoadKeyset(env.ctx, config, data.Dir)
	if err != nil {
		return err
	}
	auditKeys, err := service.LoadAuditKeys(env.ctx, config, data.Dir)
	if err != nil {
		return err
	}
	s, err := service.New(env.ctx, service.Config{
		Policy: config, Loaded: &start, Source: from, DatabaseURL: data.URL, DatabaseDone: data.Done,
		ReadURL: cmp.Or(config.Database.ReadURL.Reveal(), env.getenv("READ_DATABASE_URL")),
		Box:     box, DataDir: data.Dir, AuditKeys: auditKeys, Listener: listener, Now: env.now, Getenv: env.getenv, Log: log,
		Workers: c.Workers, Version: env.version, SlackHTTP: service.SlackHTTPClient(config.Slack), Hangup: env.hangup, NotifySocket: notifySocket,
		MostConnections: env.mostConnections,
	})
	if err != nil {
		return err
	}
	log.InfoContext(env.ctx, "serving", slog.String("address", listener.Addr().String()),
		slog.String("public_url", config.Server.PublicURL), slog.String("policy", config.Digest[:12]),
		slog.Bool("workers", c.Workers), slog.String("version", env.version))
	return s.Run(env.ctx)
}

// publicURLOf returns the configured public URL, or by default one for the address that was actually bound.
func publicURLOf(s policy.Server, bound net.Addr) string {
	if s.PublicURL != "" && s.PublicURL != s.Scheme()+"://"+s.Listen {
		return s.PublicURL
	}
	host, port, _ := net.SplitHostPort(bound.String())
	// A wildcard cannot be opened, and a certificate is valid for the configured name.
	if configured, _, _ := net.SplitHostPort(s.Listen); net.ParseIP(host).IsUnspecified() || s.TLS != nil {
		host = configured
	}
	return s.Scheme() + "://" + net.JoinHostPort(host, port)
}

// profile writes a CPU profile until stop is called. It does nothing if file is empty.
func profile(file string) (stop func() error, err error) {
	if file == "" {
		return func() error { return nil }, nil
	}
	f, err := os.Create(file) //nolint:gosec // the operator names it
	if err != nil {
		return nil, fmt.Errorf("CPU profile: %w", err)
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(fmt.Errorf("CPU profile: %w", err), f.Close())
	}
	return func() error {
		pprof.StopCPUProfile()
		return f.Close()
	}, nil
}
