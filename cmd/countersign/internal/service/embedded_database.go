package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"countersign/db/embedded"
	"countersign/db/pg"
	"countersign/policy"
)

// Database is the external or embedded Postgres that the service uses.
type Database struct {
	URL string
	Dir string // "" for an external database
	// Done is closed when the embedded database has exited and will not be restarted. It is nil for an external database.
	Done <-chan struct{}
	Stop func() error
}

// ErrNoDatabase means that no URL is configured, and that the embedded database does not exist.
var ErrNoDatabase = errors.New("DATABASE_URL is not set, and there is no embedded database")

// DatabaseURL returns the URL of the configured database, or "" for the embedded one.
func DatabaseURL(config *policy.Config, getenv func(string) string) string {
	return cmp.Or(config.Database.URL.Reveal(), getenv("DATABASE_URL"))
}

func external(url string) Database { return Database{URL: url, Stop: func() error { return nil }} }

// FindDatabase returns the database for a command: url if it is set, else the configured one. It creates and migrates
// nothing. The embedded database's URL is a superuser's, and its server is started if the service is not running.
func FindDatabase(ctx context.Context, url string, config *policy.Config, getenv func(string) string) (Database, error) {
	if configured := DatabaseURL(config, getenv); configured != "" {
		return external(cmp.Or(url, configured)), nil
	}
	dir, err := EmbeddedDir(config.Server.DataDir, getenv)
	if config.Server.DataDir == "" && testing.Testing() {
		dir, err = "", ErrNoDatabase // a test must not find this machine's installation
	}
	if url != "" {
		found := external(url)
		if hasEmbedded(dir) { // url may lead to the embedded database, whose keys can be in dir
			found.Dir = dir
		}
		return found, nil
	}
	if err != nil {
		return Database{}, ConfigError{Err: ErrNoDatabase}
	}
	pg, err := embedded.Open(ctx, embedded.Config{Dir: dir, Logger: slog.New(slog.DiscardHandler), Getenv: getenv})
	if errors.Is(err, embedded.ErrNoData) {
		return Database{}, ConfigError{Err: fmt.Errorf("%w in %s", ErrNoDatabase, dir)}
	}
	if err != nil {
		return Database{}, err
	}
	return Database{URL: pg.URL.Reveal(), Dir: dir, Stop: func() error { return pg.Stop(context.WithoutCancel(ctx)) }}, nil
}

// OpenDatabase returns the database for the service, and starts the embedded one if none is configured. It refuses an
// empty database if the installation has had another.
func (s *ConfigSource) OpenDatabase(ctx context.Context, config *policy.Config, log *slog.Logger) (Database, error) {
	configPath, getenv := s.Path, s.Getenv
	if url := DatabaseURL(config, getenv); url != "" {
		return external(url), checkDataMoved(ctx, configPath, config, url)
	}
	log.WarnContext(ctx, "no DATABASE_URL: using the embedded Postgres, which stores data only on this machine's disk")
	dir, err := EmbeddedDir(config.Server.DataDir, getenv)
	if err != nil {
		return Database{}, err
	}
	lost := checkNeverStarted(configPath, config, dir)
	if found, err := embedded.HasData(dir); err != nil || !found && lost != nil {
		return Database{}, cmp.Or(err, lost)
	}
	data, err := startEmbedded(ctx, getenv, embedded.Config{Dir: dir, Logger: log}, lost, nil)
	if err == nil {
		MarkStarted(configPath)
	}
	return data, err
}

// StartEmbedded starts and migrates Postgres in dir. fresh deletes the existing data first. The returned URL is for a
// login that owns nothing. prepare, if set, runs after the migrations with the owner's URL.
func StartEmbedded(ctx context.Context, getenv func(string) string, dir string, fresh bool, log *slog.Logger, prepare func(ctx context.Context, owner string) error) (Database, error) {
	return startEmbedded(ctx, getenv, embedded.Config{Dir: dir, Fresh: fresh, Logger: log}, nil, prepare)
}

// startEmbedded fails with ifEmpty, if that is set, instead of migrating an empty database.
func startEmbedded(ctx context.Context, getenv func(string) string, c embedded.Config, ifEmpty error, prepare func(context.Context, string) error) (Database, error) {
	c.Getenv = func(name string) string {
		switch name {
		case "DATABASE_URL":
			return "" // the caller has chosen the embedded database
		case "EMBEDDED_PG_RESTART":
			return "1"
		}
		return getenv(name)
	}
	server, err := embedded.Start(ctx, c)
	if err != nil {
		return Database{}, err
	}
	stop := func() error { return server.Stop(context.WithoutCancel(ctx)) }
	if ifEmpty != nil && isEmpty(ctx, server.URL.Reveal()) { // a restore failed
		return Database{}, errors.Join(ifEmpty, stop())
	}
	from, to, err := pg.Migrate(ctx, server.URL.Reveal())
	if err != nil {
		return Database{}, errors.Join(err, stop())
	}
	if from != to {
		c.Logger.InfoContext(ctx, "schema migrated", slog.Int("from", from), slog.Int("to", to))
	}
	if prepare != nil {
		err = prepare(ctx, server.URL.Reveal())
	}
	if err != nil {
		return Database{}, errors.Join(err, stop())
	}
	login, err := pg.ServiceLogin(ctx, server.URL.Reveal())
	if err != nil {
		return Database{}, errors.Join(err, stop())
	}
	return Database{URL: login, Dir: c.Dir, Done: server.Done(), Stop: stop}, nil
}

// EmbeddedDir returns dir, or the default data directory if dir is empty.
func EmbeddedDir(dir string, getenv func(string) string) (string, error) {
	if dir != "" {
		return dir, nil
	}
	return embedded.DefaultDir(getenv)
}
