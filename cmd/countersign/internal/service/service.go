// Package service wires the store, the workers, Slack and the HTTP handlers into one server
// process, and reloads its configuration. Start reading at [New] and [Service.Run].
package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"

	"countersign/api"
	"countersign/api/console"
	"countersign/approvals"
	"countersign/cmd/countersign/internal/systemd"
	"countersign/cmd/countersign/internal/telemetry"
	"countersign/db"
	"countersign/db/auditlog"
	"countersign/db/execution"
	"countersign/db/history"
	"countersign/db/pgadmin"
	"countersign/internal/egress"
	"countersign/internal/envelope"
	"countersign/internal/incident"
	"countersign/internal/slack/webapi"
	"countersign/jobs"
	"countersign/jobs/directory"
	"countersign/jobs/notify"
	"countersign/policy"
)

// Config holds the inputs of a Service. The dev and serve commands differ only in this.
type Config struct {
	// Policy is the initial configuration. Loaded is the same configuration as read from Source, before command-line
	// overrides.
	Policy, Loaded *policy.Config
	Source         ConfigSource
	// Hangup receives the requests to reload. If it is nil, the service subscribes to SIGHUP itself.
	Hangup chan os.Signal
	// NotifySocket is where systemd waits to hear that the service listens, or "".
	NotifySocket string
	// Reloaded, if set, is called after each successful reload.
	Reloaded func(history.Summary)
	// Rejected, if set, reports the problems of a failed reload instead of the log.
	Rejected    func(problems error)
	DatabaseURL string
	// DatabaseDone is closed when the embedded database exits. It is nil for an external database, which may come back.
	DatabaseDone <-chan struct{}
	// ReadURL is an optional standby for reads that may be slightly stale.
	ReadURL string
	Box     *envelope.Box
	// DataDir is the embedded database's directory, or "" for an external database.
	DataDir   string
	AuditKeys AuditKeys
	Listener  net.Listener
	SlackHTTP webapi.Doer
	// ConsoleURL overrides the public URL for the console. The demo needs it: passkeys require a host name, and its
	// public URL is an IP address.
	ConsoleURL string
	// DemoLogin lets a console visitor pick any identity. Only the dev command sets it.
	DemoLogin bool
	// TuneSender, if set, changes the limits and pauses of the Slack sender. Only tests set it.
	TuneSender func(*notify.SenderConfig)
	// MostConnections, if set, lowers the default of database.max_connections. Only tests set it.
	MostConnections int
	// Workers is false for a process that only serves HTTP.
	Workers bool
	Now     func() time.Time
	Log     *slog.Logger
	Version string
	// Getenv supplies the tracing settings.
	Getenv func(string) string
}

// consoleURL returns the origin at which people open the console.
func (c Config) consoleURL() string { return cmp.Or(c.ConsoleURL, c.Policy.Server.PublicURL) }

// Service is one server process: the store, the workers and the HTTP API.
type Service struct {
	cfg        Config
	config     *reloader
	conns      pgadmin.ConnectionBudget
	Store      *db.Store
	slack      *slackApp // nil without a slack section
	people     *directory.Source
	register   *registerWriter
	runner     *jobs.Runner
	auditLog   *logWorkers // nil without workers
	api        *api.Server
	console    *console.Console
	http       *http.Server
	telemetry  *telemetry.Telemetry
	operations *http.Server // nil without operations.listen
	// id identifies this process in its heartbeat. A send on heartbeatDue triggers a heartbeat at once.
	id           string
	heartbeatDue chan struct{}
	// reported are the incidents in the last heartbeat.
	reported []incident.Incident
	faults   processFaults
	keyset   keysetReload
	// counting has the goroutines of logUnique.
	counting sync.WaitGroup
	cleanups []func()
}

// New connects to the database and builds the outbox, the store, the workers and the HTTP handlers, in that order. Run
// starts them.
func New(ctx context.Context, c Config) (_ *Service, err error) {
	s := &Service{cfg: c, config: newReloader(c), id: execution.NewProcessID(), heartbeatDue: make(chan struct{}, 1), register: newRegisterWriter()}
	s.cleanups = append(s.cleanups, s.config.close)
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	if s.telemetry, err = telemetry.New(ctx, telemetry.Config{Version: c.Version, Getenv: c.Getenv, Logger: c.Log}); err != nil {
		return nil, err
	}
	s.cleanups = append(s.cleanups, s.closeTelemetry)
	pool, shared, standby, err := s.openPools(ctx)
	if err != nil {
		return nil, err
	}
	outbox, err := jobs.NewOutbox()
	if err != nil {
		return nil, err
	}
	s.Store, err = db.New(db.Config{ //nolint:contextcheck // the store's goroutines outlive ctx
		Pool: pool, Shared: shared, Standby: standby, Outbox: outbox, Box: c.Box,
		Signer: c.AuditKeys.Event, EventKeys: c.AuditKeys.EventKeys, LogKey: c.AuditKeys.LogKey,
		PublicURL: c.Policy.Server.PublicURL, Directory: func() approvals.Directory { return s.people.Policy().Directory() },
		Committed: s.telemetry.Committed, Now: c.Now, Logger: c.Log,
	})
	if err != nil {
		return nil, err
	}
	s.cleanups = append(s.cleanups, s.Store.Close)
	s.telemetry.Watch(vitals{Store: s.Store, pool: pool})
	s.telemetry.WatchCertificates(func() map[string]time.Time { return s.config.snapshot().CertificatesEnd() })
	if err := s.Store.Ready(ctx); err != nil {
		return nil, err
	}
	if err := s.Store.CheckKeys(ctx); err != nil {
		return nil, err
	}
	if err := s.Store.EnsureUniqueKey(ctx); err != nil {
		return nil, err
	}
	current := s.config.snapshot
	if c.Policy.Slack.Configured() {
		if s.slack, err = s.newSlackApp(ctx); err != nil {
			return nil, err
		}
		current = s.slack.people.Policy // adds Slack's users and groups
	} else if !c.Policy.SMTP.Configured() {
		c.Log.WarnContext(ctx, "no slack section in the configuration: approvers are not notified")
	}
	if s.slack == nil { // on-call schedules and revoked passkeys need a directory too
		if err := s.openDirectory(ctx, nil); err != nil {
			return nil, err
		}
		current = s.people.Policy
	}
	s.runner, err = s.newRunner(ctx, outbox, current, pool)
	if err != nil {
		return nil, err
	}
	if c.Workers {
		if s.auditLog, err = s.newLogWorkers(ctx, auditlog.NewLog(pool, nil)); err != nil {
			return nil, err
		}
	}
	settingsKey, err := s.Store.SettingsKey(ctx)
	if err != nil {
		return nil, err
	}
	s.config.versions = &versionRecorder{store: s.Store, process: s.id, key: settingsKey, log: c.Log}
	s.config.prepare, s.config.changed, s.config.record = s.prepareReload, s.reloaded, s.recordEvent
	s.config.applied = func(ctx context.Context) { s.syncRegister(ctx, true) }
	return s, s.buildHandlers(ctx, current)
}

// reloaded applies a new configuration to the running components.
func (s *Service) reloaded(after *policy.Config, changes history.Summary) {
	if s.slack != nil {
		s.faults.secretsRejected.Store(!s.slack.reloaded(context.Background(), after.Slack))
	}
	s.recheckTickets()
	s.people.PolicyChanged()
	s.recordKeys(context.Background(), after)
	s.requestHeartbeat()
	s.reloadKeyset(context.Background(), after)
	if s.cfg.Reloaded != nil {
		s.cfg.Reloaded(changes)
	}
}

// recheckTickets re-evaluates open tickets, because their eligible approvers may have changed.
func (s *Service) recheckTickets() {
	if s.runner != nil { // nil while New is still running
		s.runner.PolicyChanged()
	}
}

func (s *Service) close() {
	for i := len(s.cleanups) - 1; i >= 0; i-- {
		s.cleanups[i]()
	}
}

func (s *Service) buildHandlers(ctx context.Context, current func() *policy.Config) error {
	c := s.cfg
	key, err := s.Store.Secret(ctx, fingerprintSecret)
	if err != nil {
		return err
	}
	var clicks http.Handler
	if s.slack != nil {
		clicks = s.slack.httpHandler()
	}
	providers, err := s.newLoginProviders(current)
	if err != nil {
		return err
	}
	river, err := s.runner.UI(s.background(), "/console/river") //nolint:contextcheck // it lasts as long as the service
	if err != nil {
		return err
	}
	s.console, err = console.New(console.Config{
		Store: s.Store, Policy: current, Now: c.Now, CheckCall: checkCall, PublicURL: c.consoleURL(), FingerprintKey: key,
		Choice: c.DemoLogin, Calls: s.runner, Jobs: river, LogKey: c.AuditKeys.logKey(), Logger: c.Log,
		OnCall: s.onCallCheck(), Begin: providers.begin, Finish: providers.finish, SlackFacts: s.slackFacts(),
		Export: func(w http.ResponseWriter, r *http.Request, by approvals.Actor, f auditlog.AuditFilter, filters any, still func() bool) error {
			return s.api.ExportAudit(w, r, by, f, filters, still)
		},
	})
	if err != nil {
		return err
	}
	server, err := api.New(api.Config{ //nolint:contextcheck // the API logs with each request's context
		Store: s.Store, Policy: current, CheckCall: checkCall, PublicURL: c.Policy.Server.PublicURL,
		CheckCallbackURL: func(raw string) (string, error) { return CallbackOrigin(current(), raw) },
		MaxBody:          c.Policy.Server.MaxBody, Now: c.Now, Logger: c.Log, Version: c.Version,
		ListTools: s.runner.ListTools, ToolInstructions: s.runner.ToolInstructions, SubmitDirect: s.runner.SubmitDirect,
		RequestSend: s.runner.RequestSend, OnCall: s.onCallCheck(), Fresh: s.freshFor, WithRequester: s.people.WithRequester,
		Slack: clicks, Console: s.console, FingerprintKey: key, Identify: providers.verifier.Verify,
		Halt: s.runner.Halt, Resume: s.runner.Resume, LoginLink: s.loginLink, LogStopped: s.logStopped,
		Observe: s.telemetry.Request, Direct: s.direct(), BeginAccess: s.beginAccess(), VerifyEndpoint: s.verifyEndpoint(), TestEndpoint: s.testEndpoint(), KeySet: s.keySet(current),
	})
	if err != nil {
		return err
	}
	s.api = server
	s.http = httpServer(s.withMetrics(s.telemetry.Serve(server.Handler())), c.Log)
	s.operations = s.operationsServer()
	return nil
}

func httpServer(handler http.Handler, log *slog.Logger) *http.Server {
	return &http.Server{
		Handler: handler, ReadHeaderTimeout: 10 * time.Second, ReadTimeout: 30 * time.Second,
		// The longest poll, plus the time to build the response, plus slack for a slow client.
		WriteTimeout: api.DefaultMaxWait + api.DefaultRequestTimeout + 15*time.Second,
		IdleTimeout:  2 * time.Minute, MaxHeaderBytes: 64 << 10,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
}

func checkCall(path, rawQuery string, headers []approvals.Header) error {
	if err := egress.CheckPath(path); err != nil {
		return err
	}
	if err := egress.CheckQuery(rawQuery); err != nil {
		return err
	}
	out := make([]egress.Header, 0, len(headers))
	names := make([]string, 0, len(headers))
	for _, h := range headers {
		out = append(out, egress.Header{Name: h.Name, Value: h.Value})
		names = append(names, h.Name)
	}
	// The API has already checked the names against the upstream's allow list. egress still rejects headers that no
	// caller may set.
	return egress.CheckHeaders(out, names...)
}

// Run serves until ctx ends, then drains within server.drain: it answers long polls, and finishes requests and running
// jobs.
func (s *Service) Run(ctx context.Context) error {
	defer s.close()
	listening, stopListening := context.WithCancel(context.WithoutCancel(ctx))
	var background sync.WaitGroup
	defer s.counting.Wait()
	defer background.Wait()
	defer stopListening()
	background.Go(func() { s.Store.Listen(listening) })
	s.startRegister(ctx)
	s.logUniqueAtStart(listening)
	s.config.versions.loaded(ctx, s.config.snapshot(), configFiles(s.cfg.Source.Path))
	defer s.config.versions.unloaded(ctx) // before the last checkpoint
	s.heartbeat(ctx, true)                // it records the version before the first ticket
	background.Go(func() { s.config.watch(listening) })
	background.Go(func() { s.runHeartbeat(listening) })
	background.Go(func() { s.keepRegister(listening) })
	background.Go(func() { s.watchKeys(listening) })
	if s.slack != nil {
		background.Go(func() { s.slack.run(listening, s.cfg.Workers) })
	} else {
		background.Go(func() { s.people.Run(listening) })
	}
	if s.cfg.Workers {
		s.auditLog.checkAtStart(ctx)
		background.Go(func() { s.auditLog.run(listening) })
		background.Go(func() { s.announceLog(listening) })
		if err := s.runner.Start(ctx); err != nil {
			if ctx.Err() != nil {
				return nil // stopped during startup
			}
			return err
		}
	}
	failed := make(chan error, 2)
	go func() { failed <- s.http.Serve(s.withTLS(s.cfg.Listener)) }()
	if err := s.serveOperations(ctx, failed); err != nil {
		return errors.Join(err, s.drain(ctx))
	}
	s.recordStart(ctx)
	if err := systemd.Ready(ctx, s.cfg.NotifySocket); err != nil {
		s.cfg.Log.WarnContext(ctx, "cannot tell systemd that the service is ready", slog.Any("error", err))
	}
	var cause error
	select {
	case <-ctx.Done():
	case cause = <-failed:
		cause = fmt.Errorf("serve HTTP: %w", cause)
	case <-s.cfg.DatabaseDone: // the process that restarts Postgres is gone itself
		cause = errors.New("the embedded Postgres has stopped; restart countersign to recover it")
		s.cfg.Log.ErrorContext(ctx, "the process that runs the embedded Postgres has exited")
	}
	return errors.Join(cause, s.drain(ctx))
}

func (s *Service) drain(ctx context.Context) error {
	s.cfg.Log.InfoContext(ctx, "stopping", slog.String("drain", s.cfg.Policy.Server.Drain.String()))
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.cfg.Policy.Server.Drain)
	defer cancel()
	s.api.Drain()
	s.console.Drain()
	err := s.finishWork(ctx)
	s.api.Settle(ctx)
	s.recordEvent(ctx, processStream, processStopped, map[string]any{"pid": os.Getpid(), "whole": err == nil})
	return err
}

// Listen opens a TCP listener. If the address is in use, the error names how to choose another one.
func Listen(ctx context.Context, address, how string) (net.Listener, error) {
	var c net.ListenConfig
	l, err := c.Listen(ctx, "tcp", address)
	if err == nil {
		return l, nil
	}
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("%s is in use by another program: stop it, or choose another address with %s", address, how)
	}
	return nil, fmt.Errorf("cannot listen on %s: %w", address, err)
}
