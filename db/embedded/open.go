package embedded

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"countersign/internal/concurrency/sleep"
)

// ErrNoData reports that a directory has no database.
var ErrNoData = errors.New("no database")

const (
	// commandHolder begins the lock file's text while [Open] runs the server. Other processes wait for such a holder.
	commandHolder = "a command, "
	lockPause     = 50 * time.Millisecond
	// maxTriesWithoutServer gives a service about ten seconds to launch Postgres.
	maxTriesWithoutServer = 20
)

// HasData reports whether dir contains a database.
func HasData(dir string) (bool, error) {
	major, err := newestData(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return major > 0, err
}

// Open gives a short-lived command the database in config.Dir. It shares the server of a running service, and otherwise
// starts one, which Stop ends. It never creates a database: the error then wraps ErrNoData.
func Open(ctx context.Context, config Config) (*Database, error) {
	config, err := config.withDefaults()
	if err != nil {
		return nil, err
	}
	base, err := config.baseDir()
	if err != nil {
		return nil, err
	}
	if found, err := HasData(base); err != nil {
		return nil, err
	} else if !found {
		return nil, fmt.Errorf("%w in %s", ErrNoData, base)
	}
	config.holder = commandHolder
	triesWithoutServer := 0
	for waited := time.Duration(0); ; waited += lockPause {
		if shared := sharedServer(base); shared != nil {
			return shared, nil
		}
		started, err := config.start(ctx, base)
		if !errors.Is(err, ErrInUse) || waited > startLimit/lockTries || ctx.Err() != nil { // a service may be starting or stopping
			return started, err
		}
		if !serverRuns(base) {
			triesWithoutServer++
		}
		if triesWithoutServer > maxTriesWithoutServer {
			return nil, fmt.Errorf("the embedded Postgres of the running service is down; the service's log says why: %w", err)
		}
		sleep.For(ctx, lockPause)
	}
}

// serverRuns reports whether Postgres runs in base, even if it is not ready.
func serverRuns(base string) bool {
	major, _ := newestData(base) // starting a server reports this error
	pid, err := postmasterPID(dataDir(instanceDir(base, major)))
	return err == nil && alive(pid)
}

// sharedServer returns the server that a service runs in base, or nil if none is ready.
func sharedServer(base string) *Database {
	path := filepath.Join(base, "lock")
	lock, err := lockFile(path)
	if err == nil {
		_ = lock.Close() // nothing was written
	}
	if !errors.Is(err, errLocked) || strings.HasPrefix(holder(path), commandHolder) {
		return nil
	}
	major, _ := newestData(base) // starting a server reports these errors
	instance := instanceDir(base, major)
	text, _ := os.ReadFile(filepath.Join(dataDir(instance), "postmaster.pid")) //nolint:gosec // a fixed name in our data directory
	const pidLine, portLine, statusLine = 0, 3, 7
	lines := strings.Split(string(text), "\n")
	if len(lines) <= statusLine || strings.TrimSpace(lines[statusLine]) != "ready" {
		return nil
	}
	pid, pidErr := strconv.Atoi(lines[pidLine])
	port, portErr := strconv.Atoi(lines[portLine])
	password, err := readPassword(instance)
	if errors.Join(pidErr, portErr, err) != nil || !alive(pid) {
		return nil
	}
	return &Database{URL: NewURL(connString(password, port, databaseName)), Major: major, Dir: base}
}

// ProgramDirs lists the directories in which Postgres's programs are looked for.
func ProgramDirs(getenv func(string) string) []string {
	dirs := []string{getenv(string(SourceEnvironment))}
	for _, place := range (Config{Getenv: getenv}).places() {
		dirs = append(dirs, place.dirs...)
	}
	return dirs
}
