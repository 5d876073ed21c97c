package cli

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/term"
	"countersign/db"
	"countersign/db/pg"
	"countersign/internal/envelope"
	"countersign/jobs"
	"countersign/policy"
)

// databaseFlags are shared by the commands that connect to the database.
type databaseFlags struct {
	policyFlags
	Database string `name:"database-url" help:"Postgres to use. Default: database.url in the configuration, $DATABASE_URL, or the embedded database." placeholder:"URL"`
}

// installation is a configuration and its database. The caller must close it.
type installation struct {
	config   *policy.Config // nil if openOptional found none
	url      string
	dir      string // the embedded database's directory, or ""
	cleanups []func()
}

// loadWithSecrets reads the configuration as serve does.
func (f policyFlags) loadWithSecrets(env environment) (*policy.Config, error) {
	path, err := f.path(env)
	if err != nil {
		return nil, err
	}
	from := service.ConfigSource{Path: path, Getenv: env.getenv}
	return from.Load()
}

// open loads the configuration and finds its database.
func (f databaseFlags) open(env environment) (*installation, error) {
	config, err := f.loadWithSecrets(env)
	if err != nil {
		return nil, err
	}
	return f.find(env, config)
}

// find finds the database of a configuration.
func (f databaseFlags) find(env environment, config *policy.Config) (*installation, error) {
	data, err := service.FindDatabase(env.ctx, f.Database, config, env.getenv)
	if err != nil {
		return nil, err
	}
	stop := func() { _ = data.Stop() } // the next start recovers the embedded database
	return &installation{config: config, url: data.URL, dir: data.Dir, cleanups: []func(){stop}}, nil
}

// openOrCreate is open, but in init's folder it first creates the embedded database if serve would. If the database was
// lost, it returns serve's error.
func (f policyFlags) openOrCreate(env environment) (*installation, error) {
	in, err := databaseFlags{policyFlags: f}.open(env)
	path, _ := f.path(env) // open reports the error
	if !errors.Is(err, service.ErrNoDatabase) || !service.IsInitFolder(path) {
		return in, err
	}
	from := service.ConfigSource{Path: path, Getenv: env.getenv}
	config, err := from.Load()
	if err != nil {
		return nil, err
	}
	data, err := from.OpenDatabase(env.ctx, config, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	_, _ = fmt.Fprintln(env.stderr, "created the embedded database in", term.Line(data.Dir))
	if err := data.Stop(); err != nil {
		return nil, err
	}
	return databaseFlags{policyFlags: f}.open(env)
}

// openOptional is open for a command that also works with only a URL.
func (f databaseFlags) openOptional(env environment) (*installation, error) {
	if _, err := f.path(env); err == nil {
		return f.open(env)
	}
	if url := cmp.Or(f.Database, env.getenv("DATABASE_URL")); url != "" {
		return &installation{url: url}, nil
	}
	return nil, noConfig("give --config FILE or --database-url URL, or set DATABASE_URL")
}

func (in *installation) close() {
	for _, cleanup := range slices.Backward(in.cleanups) {
		cleanup()
	}
}

func (in *installation) keys(env environment) (service.AuditKeys, error) {
	return service.LoadAuditKeys(env.ctx, in.config, in.dir)
}

func (in *installation) keyset(env environment) (*envelope.Box, error) {
	return service.LoadKeyset(env.ctx, in.config, in.dir)
}

// pool connects with the service's role.
func (in *installation) pool(env environment) (*pgxpool.Pool, error) {
	pool, err := pg.Open(env.ctx, pg.PoolConfig{URL: in.url, MaxConns: 2, Logger: slog.New(slog.DiscardHandler)})
	if err == nil {
		in.cleanups = append(in.cleanups, pool.Close)
	}
	return pool, err
}

// store opens a store without workers. The service works the jobs that it enqueues.
func (in *installation) store(env environment) (*db.Store, error) {
	keys, err := in.keys(env)
	if err != nil {
		return nil, err
	}
	box, err := in.keyset(env)
	if err != nil {
		return nil, err
	}
	outbox, err := jobs.NewOutbox()
	if err != nil {
		return nil, err
	}
	pool, err := in.pool(env)
	if err != nil {
		return nil, err
	}
	store, err := db.New(db.Config{
		Pool: pool, Outbox: outbox, Box: box, Signer: keys.Event, EventKeys: keys.EventKeys,
		PublicURL: in.config.Server.PublicURL, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return nil, err
	}
	in.cleanups = append(in.cleanups, store.Close)
	return store, errors.Join(store.Ready(env.ctx), store.CheckKeys(env.ctx))
}
