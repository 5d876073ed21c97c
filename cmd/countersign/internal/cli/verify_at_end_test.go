package cli

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"countersign/test/auditcheck"
)

// verifyLog verifies the audit log that a serve or a dev command has written. It runs when the test ends, before the
// command is stopped.
func (r *running) verifyLog(t *testing.T, getenv func(string) string, args []string) {
	t.Helper()
	if len(args) == 0 || !auditcheck.Due(t) {
		return
	}
	ctx := context.WithoutCancel(t.Context())
	switch args[0] {
	case "dev":
		var at struct {
			DatabaseURL string `json:"database_url"`
			LogKey      string `json:"log_key"`
		}
		if json.Unmarshal([]byte(r.stdout.lines()[0]), &at) == nil && !r.ended() { // dev stops its database
			assert.NoError(t, auditcheck.Log{DatabaseURL: at.DatabaseURL, Key: at.LogKey}.Verify(ctx))
		}
	case "serve":
		if strings.Contains(r.stderr.String(), `"msg":"serving"`) && lastToServe(t, getenv("DATABASE_URL")) {
			env := environment{ctx: ctx, getenv: getenv, now: time.Now} //nolint:forbidigo // as in the command
			assert.NoError(t, verifyInstallation(env, args))
		}
	}
}

// verified has the databases of each test whose log was verified.
var verified sync.Map

// lastToServe is true once for a database. Cleanups run in reverse, so that is for the last command, which has the latest keys.
func lastToServe(t *testing.T, database string) bool {
	t.Helper()
	_, done := verified.LoadOrStore([2]any{t, database}, true)
	return !done
}

func (r *running) ended() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// verifyInstallation finds the database and the keys as the commands do.
func verifyInstallation(env environment, args []string) error {
	var flags databaseFlags
	if i := slices.Index(args, "--config"); i >= 0 {
		flags.Config = args[i+1]
	}
	in, err := flags.open(env)
	if err != nil {
		return err
	}
	defer in.close()
	keys, err := in.keys(env)
	if err != nil {
		return err
	}
	box, err := in.keyset(env)
	if err != nil {
		return err
	}
	return auditcheck.Log{DatabaseURL: in.url, Key: keys.LogKey.Text, Box: box}.Verify(env.ctx)
}
