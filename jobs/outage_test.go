package jobs_test

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/jobs"
	"countersign/test/jobstest"
)

// dbProxy is a proxy to the database. It closes the connection on which a marked transaction commits, either before the
// commit or before its response.
type dbProxy struct {
	url    string
	target string
	mark   []byte
	// persist says that the commit reaches the database.
	persist bool
	cuts    atomic.Int32 // how many are left
	made    atomic.Int32
	// With lasting, a cut starts an outage of all connections. It ends when the test clears down.
	lasting, down atomic.Bool
}

// newDBProxy cuts up to cuts commits of transactions in which the client has said mark.
func newDBProxy(tb testing.TB, target, mark string, persist bool, cuts int32) *dbProxy {
	tb.Helper()
	u, err := url.Parse(target)
	require.NoError(tb, err)
	w := &dbProxy{target: u.Host, mark: []byte(mark), persist: persist}
	w.cuts.Store(cuts)
	listener, err := new(net.ListenConfig).Listen(tb.Context(), "tcp", "127.0.0.1:0")
	require.NoError(tb, err)
	u.Host = listener.Addr().String()
	w.url = u.String()
	ctx, cancel := context.WithCancel(context.WithoutCancel(tb.Context()))
	var open sync.WaitGroup
	open.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			open.Go(func() { w.carry(ctx, conn) })
		}
	})
	tb.Cleanup(func() {
		cancel()
		_ = listener.Close()
		open.Wait()
	})
	return w
}

func (w *dbProxy) carry(ctx context.Context, client net.Conn) {
	server, err := new(net.Dialer).DialContext(ctx, "tcp", w.target)
	if err != nil {
		_ = client.Close()
		return
	}
	hangUp := func() {
		_ = client.Close()
		_ = server.Close()
	}
	defer hangUp()
	stop := context.AfterFunc(ctx, hangUp)
	defer stop()
	var swallow atomic.Bool
	var back sync.WaitGroup
	back.Go(func() {
		defer hangUp()
		buffer := make([]byte, 64<<10)
		for {
			n, err := server.Read(buffer)
			if err != nil || swallow.Load() { // the database has answered the commit
				return
			}
			if _, err := client.Write(buffer[:n]); err != nil {
				return
			}
		}
	})
	defer back.Wait()
	defer hangUp()
	w.forward(client, server, &swallow)
}

// forward passes on what the client says.
func (w *dbProxy) forward(client, server net.Conn, swallow *atomic.Bool) {
	marked, buffer := false, make([]byte, 1<<20)
	var commits dbtest.Commits
	for {
		n, err := client.Read(buffer)
		if err != nil || w.down.Load() {
			return
		}
		said := buffer[:n]
		commit := commits.In(said)
		marked = marked || bytes.Contains(said, w.mark)
		if marked && commit && w.cuts.Add(-1) >= 0 {
			w.down.Store(w.lasting.Load())
			w.made.Add(1)
			if !w.persist {
				return
			}
			swallow.Store(true)
			_, _ = server.Write(said)
			_, _ = client.Read(buffer) // until the other side hangs up
			return
		}
		marked = marked && !commit
		if _, err := server.Write(said); err != nil {
			return
		}
	}
}

func TestE2ELostCommitStillSendsOnceAndRecordsTheOutcome(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name  string
		event approvals.EventType
		shape func(*jobstest.Shape)
	}{
		{"claim", approvals.EventClaimed, inTwoSteps},
		{"begin", approvals.EventExecuting, inTwoSteps},
		{"claim and begin", approvals.EventExecuting, func(*jobstest.Shape) {}},
		{"finish", approvals.EventSucceeded, func(*jobstest.Shape) {}},
		{"delivery", approvals.EventCallbackDelivered, func(*jobstest.Shape) {}},
	} {
		for _, persist := range []bool{false, true} {
			name := test.name + ", not persisted"
			if persist {
				name = test.name + ", yet persisted"
			}
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				w := setup(t, test.shape)
				proxy := newDBProxy(t, w.URL, string(test.event), persist, 2)
				pool := dbtest.PoolOf(t, proxy.url)
				w.Run(jobstest.Sweeping, func(c *jobs.Config) { c.Pool, c.Store = pool, dbtest.Store(t, pool, w.Outbox) })
				id := w.approved(jobstest.Call{}).ID
				w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
				require.NotZero(t, proxy.made.Load(), "the connection was cut")
				require.Equal(t, 1, w.Upstream.CallsOf(id))
				requireSameMessage(t, w.Receiver.Requests())
				events := w.RequireWhole(id)
				require.Equal(t, 1, jobstest.Count(events, approvals.EventExecuting))
				require.Equal(t, 1, jobstest.Count(events, approvals.EventSucceeded))
				require.Equal(t, 1, jobstest.Count(events, approvals.EventCallbackDelivered))
			})
		}
	}
}

func TestE2EOneCallPerTicketWhileSessionsAreTerminated(t *testing.T) {
	t.Parallel()
	w := setup(t)
	pool := dbtest.PoolOf(t, w.URL)
	w.Upstream.Answers(func(http.ResponseWriter, *http.Request) {
		timer := time.NewTimer(30 * time.Millisecond) // so that many are in flight at a time
		<-timer.C
	})
	var ids []string
	for range 40 {
		ids = append(ids, w.Submit(jobstest.Call{Method: http.MethodGet}).ID)
	}
	w.Run(jobstest.Sweeping, func(c *jobs.Config) { c.Pool, c.Store, c.Executions = pool, dbtest.Store(t, pool, w.Outbox), 4 })
	conn := jobstest.Superuser(t, w.URL)
	for seen := -1; seen < len(ids); {
		before := seen
		dbtest.Eventually(t, "a few more tickets are done", func() bool { // new connections are expensive
			seen = max(seen, w.surely(`SELECT count(*) FROM tickets WHERE finished_at IS NOT NULL`))
			return seen > before+3 || seen == len(ids)
		})
		_, err := conn.Exec(t.Context(), `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
			WHERE datname = current_database() AND pid <> pg_backend_pid()`)
		require.NoError(t, err)
	}
	for _, id := range ids {
		dbtest.Eventually(t, id+" is delivered", func() bool {
			x, err := w.Store.Ticket(t.Context(), tickets.Ref{ID: id})
			return err == nil && x.State == approvals.Succeeded && x.CallbackState == approvals.CallbackDelivered
		})
		require.Equal(t, 1, w.Upstream.CallsOf(id))
		require.Equal(t, 1, jobstest.Count(w.RequireWhole(id), approvals.EventExecuting))
	}
}

// surely reads a number, and retries while the database is unavailable.
func (w *world) surely(query string) (n int) {
	w.TB.Helper()
	dbtest.Eventually(w.TB, query, func() bool { return w.Pool.QueryRow(w.TB.Context(), query).Scan(&n) == nil })
	return n
}

func TestE2ERetriedCallCommitsANewIntentDespiteLostCommits(t *testing.T) {
	t.Parallel()
	for name, persist := range map[string]bool{"not persisted": false, "yet persisted": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t, func(s *jobstest.Shape) { s.Idempotent = true })
			id := w.claimedByTheDead(true) // in doubt: executing already
			proxy := newDBProxy(t, w.URL, string(approvals.EventExecuting), persist, 1)
			pool := dbtest.PoolOf(t, proxy.url)
			w.Run(jobstest.Sweeping, shortLease, func(c *jobs.Config) { c.Pool, c.Store = pool, dbtest.Store(t, pool, w.Outbox) })
			w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
			require.NotZero(t, proxy.made.Load(), "the connection was cut")
			require.Equal(t, 1, w.Upstream.CallsOf(id))
			require.Equal(t, 2, jobstest.Count(w.RequireWhole(id), approvals.EventExecuting), "the dead worker's and one for the call that was made")
		})
	}
}
