package harness

import (
	"log/slog"
	"os"

	"countersign/db/embedded"
)

// TempDir creates a directory for one run of a tool. Postgres can enter it even if it runs as another user.
func TempDir(tool string) (string, error) {
	dir, err := os.MkdirTemp("", "countersign-"+tool+"-")
	if err != nil {
		return "", err
	}
	return dir, os.Chmod(dir, 0o711)
}

// PostgresConfig configures a private Postgres in dir. It ignores DATABASE_URL, so that a check
// never touches the developer's own database.
func PostgresConfig(dir string) embedded.Config {
	return embedded.Config{Dir: dir, MaxConnections: 200, Logger: slog.New(slog.DiscardHandler), Getenv: func(name string) string {
		if name == "DATABASE_URL" {
			return ""
		}
		return os.Getenv(name)
	}}
}
