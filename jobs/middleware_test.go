package jobs_test

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/jobs"
	"countersign/test/jobstest"
)

// lines keeps what is logged.
type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

// of returns the attributes of the log lines with a message.
func (l *lines) of(t *testing.T, msg string) (out []map[string]any) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range strings.Lines(l.text.String()) {
		var m map[string]any
		require.NoError(t, json.Unmarshal([]byte(line), &m), "decode %s", line)
		if m["msg"] == msg {
			out = append(out, m)
		}
	}
	return out
}

func TestOneLineIsLoggedPerJob(t *testing.T) {
	t.Parallel()
	w, log := setup(t), &lines{}
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID // allowed: it is made at once
	w.Run(func(c *jobs.Config) { c.Logger = slog.New(slog.NewJSONHandler(log, nil)) })
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	var got map[string]any
	dbtest.Eventually(t, "the line of its call", func() bool {
		n := 0
		for _, line := range log.of(t, "job") {
			if line["kind"] == "execute" {
				got, n = line, n+1
			}
		}
		return n == 1
	})
	for name, want := range map[string]any{"level": "INFO", "result": "done", "ticket_id": id, "attempt": 1.0} {
		require.Equal(t, want, got[name], "attribute %s", name)
	}
	require.Empty(t, log.of(t, "River client started"), "River's own commentary is for those who debug")
	guide, err := os.ReadFile("../docs/reference/maintenance.md")
	require.NoError(t, err)
	for name := range got {
		require.Contains(t, string(guide), "`"+name+"`", "the names are documented")
	}
}
