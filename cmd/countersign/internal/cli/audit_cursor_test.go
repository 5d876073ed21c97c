package cli

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/db/auditlog"
	"countersign/db/dbtest"
)

// lateCommit delays a transaction's commit until release is closed.
type lateCommit struct{ reached, release chan struct{} }

func (l lateCommit) TraceQueryStart(ctx context.Context, _ *pgx.Conn, query pgx.TraceQueryStartData) context.Context {
	if query.SQL == "commit" {
		close(l.reached)
		select {
		case <-l.release:
		case <-ctx.Done():
		}
	}
	return ctx
}

func (lateCommit) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// The tail is killed while events arrive. One event commits after later ones have been printed.
func TestE2EKilledTailLosesNoEvent(t *testing.T) {
	t.Parallel()
	o, dir := openOffice(t), t.TempDir()
	cursor := filepath.Join(dir, "cursor")
	out, err := os.Create(filepath.Join(dir, "events")) //nolint:gosec // a file of the test
	require.NoError(t, err)
	defer out.Close() //nolint:errcheck // only the commands write
	self, err := os.Executable()
	require.NoError(t, err)
	shipped := func() string {
		text, err := os.ReadFile(out.Name())
		require.NoError(t, err)
		return string(text)
	}
	tail := func(flags ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), self, append([]string{"audit", "tail", "--json", "--cursor", cursor}, flags...)...) //nolint:gosec // the test binary
		cmd.Env, cmd.Stdout = []string{asCountersign + "=1", "COUNTERSIGN_URL=" + o.base, "COUNTERSIGN_KEY=" + keyOf("dora")}, out
		require.NoError(t, cmd.Start())
		return cmd
	}
	late := lateCommit{reached: make(chan struct{}), release: make(chan struct{})}
	config, err := pgxpool.ParseConfig(o.database)
	require.NoError(t, err)
	config.ConnConfig.Tracer = late
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	committed, signer := make(chan error, 1), dbtest.Signer(t)
	go func() {
		committed <- auditlog.NoteServiceEvent(t.Context(), pool, signer, "doctor", "test.late", operator(), nil)
	}()
	arrival(t, late.reached, "the late event")

	for round := range 4 {
		cmd := tail()
		first := o.open(t, fmt.Sprintf("/first/%d", round))
		dbtest.Eventually(t, "the tail prints "+first, func() bool { return strings.Contains(shipped(), first) })
		o.open(t, fmt.Sprintf("/second/%d", round))
		require.NoError(t, cmd.Process.Kill())
		require.Error(t, cmd.Wait())
	}
	close(late.release)
	require.NoError(t, arrival(t, committed, "the late commit"))

	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, o.base+"/v1/audit/events", nil)
	require.NoError(t, err)
	req.Header = http.Header{"Authorization": {"Bearer " + keyOf("dora")}, "Accept": {"application/x-ndjson"}}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close() //nolint:errcheck // only read
	var export strings.Builder
	_, err = io.Copy(&export, resp.Body)
	require.NoError(t, err)
	require.Contains(t, export.String(), "test.late")
	dbtest.Eventually(t, "the log has every event", func() bool {
		pending, err := queryText(t, o.database, `SELECT count(*)::text FROM audit_pending`)
		return err == nil && pending == "0"
	})
	require.NoError(t, tail("--once").Wait())
	documents := func(text string) (all []map[string]any) {
		for line := range strings.Lines(text) {
			all = append(all, document(t, line))
		}
		return all
	}
	require.Subset(t, documents(shipped()), documents(export.String()))

	filtered := succeeds(t, o.as("dora"), "audit", "tail", "--json", "--once", "--cursor", cursor+"2", "--type", "ticket.created")
	require.Len(t, slices.Collect(strings.Lines(filtered)), 8)
	require.Empty(t, succeeds(t, o.as("dora"), "audit", "tail", "--once", "--cursor", cursor+"2", "--type", "ticket.created"))
	fails(t, o.as("dora"), "was restored", "audit", "tail", "--cursor", write(t, "cursor", "1-"+strings.Repeat("00", 32)))
	fails(t, o.as("dora"), "cursor must be", "audit", "tail", "--cursor", write(t, "cursor", "nonsense"))
}
