// Package dbtest gives tests a real Postgres. A package that uses it needs this TestMain:
//
//	func TestMain(m *testing.M) { dbtest.Main(m) }
//
// The tests use the cluster in TEST_DATABASE_URL, which `make test` sets once for all packages. Without it, the first
// test that needs a cluster starts one for its package. DATABASE_URL is never used, so a test cannot touch real data.
//
// Tests reuse databases and their connections. [Database] deletes the rows of the previous test, and creates a new
// database if that test changed the schema.
package dbtest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"countersign/db/embedded"
)

const clusterStopLimit = 30 * time.Second

// givenCluster is read before the tests start. Go's test cache ignores such a read, so a new port does not make the
// cached results stale.
var givenCluster = os.Getenv("TEST_DATABASE_URL")

var (
	mainRuns atomic.Bool
	shared   struct {
		once    sync.Once
		cluster *Cluster
		err     error
	}
)

// Main runs the tests and exits with their result. m is a *testing.M, or a wrapper of one.
func Main(m interface{ Run() int }) {
	embedded.RunChildIfAsked()
	mainRuns.Store(true)
	if err := limitParallel(); err != nil {
		fmt.Fprintln(os.Stderr, "dbtest:", err)
		os.Exit(1)
	}
	code := m.Run()
	if err := errors.Join(Tidy(), stopShared()); err != nil {
		fmt.Fprintln(os.Stderr, "dbtest:", err)
		code = max(code, 1)
	}
	os.Exit(code)
}

// ClusterURL returns the superuser's URL of the cluster, and starts the cluster if needed. If that fails, the test fails.
// It is never skipped.
func ClusterURL(tb testing.TB) string {
	tb.Helper()
	if givenCluster != "" {
		return givenCluster
	}
	if !mainRuns.Load() {
		tb.Fatal("dbtest: this package needs func TestMain(m *testing.M) { dbtest.Main(m) }")
	}
	shared.once.Do(func() {
		// Not the test's context: the cluster outlives the first test that needs it.
		shared.cluster, shared.err = StartCluster(context.Background(), slog.New(slog.DiscardHandler))
	})
	if shared.err != nil {
		tb.Fatalf("dbtest: %v\nFor tests, TEST_DATABASE_URL takes the place of DATABASE_URL.", shared.err)
	}
	return shared.cluster.URL().Reveal()
}

func stopShared() error {
	shared.once.Do(func() {}) // prevents a later start
	if shared.cluster == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), clusterStopLimit)
	defer cancel()
	return shared.cluster.Stop(ctx)
}

// Cluster is a temporary Postgres without durability. It is stored in memory where possible.
type Cluster struct {
	db  *embedded.Database
	dir string
}

// StartCluster starts a cluster that runs until Stop, or until this process exits. The program must call
// embedded.RunChildIfAsked at the start of main.
func StartCluster(ctx context.Context, logger *slog.Logger) (*Cluster, error) {
	parent := clusterParent()
	dir, err := os.MkdirTemp(parent, "countersign-test-")
	if err != nil {
		return nil, fmt.Errorf("create cluster directory: %w", err)
	}
	db, err := startIn(ctx, parent, dir, logger)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return &Cluster{db: db, dir: dir}, nil
}

func startIn(ctx context.Context, parent, dir string, logger *slog.Logger) (*embedded.Database, error) {
	if err := os.Chmod(dir, 0o711); err != nil { //nolint:gosec // as root, the server's account must be able to enter
		return nil, fmt.Errorf("open cluster directory: %w", err)
	}
	db, err := embedded.Start(ctx, embedded.Config{
		Dir: dir, Fast: true, Throwaway: true, TemplateDir: parent, MaxConnections: clusterConnections,
		Logger: logger, Getenv: testEnv,
	})
	if err != nil {
		return nil, fmt.Errorf("start test cluster: %w", err)
	}
	return db, nil
}

// testEnv hides DATABASE_URL.
func testEnv(name string) string {
	if name == "DATABASE_URL" {
		return ""
	}
	return os.Getenv(name)
}

// URL is the superuser's connection string.
func (c *Cluster) URL() embedded.URL { return c.db.URL }

// Stop ends the cluster and deletes its data.
func (c *Cluster) Stop(ctx context.Context) error {
	if err := c.db.Stop(ctx); err != nil {
		return fmt.Errorf("stop test cluster: %w", err)
	}
	if err := os.RemoveAll(c.dir); err != nil {
		return fmt.Errorf("delete test cluster: %w", err)
	}
	return nil
}
