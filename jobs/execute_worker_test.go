package jobs_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/internal/dial"
	"countersign/jobs"
	"countersign/jobs/upstream/credexec"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

// keep writes a file for a configuration to name.
func keep(tb testing.TB, content string) (path string) {
	tb.Helper()
	path = filepath.Join(tb.TempDir(), "kept")
	require.NoError(tb, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func TestCredentialProgramRunsForTheCallAndIsCached(t *testing.T) {
	t.Parallel()
	file := keep(t, "first\n")
	w := setup(t, func(s *jobstest.Shape) {
		s.Credential = "exec:/bin/cat " + file
		s.Swap = append(s.Swap, "value: \"exec:", "prefix: \"Bearer \", cache: 1m, value: \"exec:")
	})
	var clock atomic.Int64
	credentials, err := credexec.New(credexec.Config{Now: func() time.Time { return time.Unix(clock.Load(), 0) }})
	require.NoError(t, err)
	w.Run(func(c *jobs.Config) { c.Credentials = credentials })
	calls := func() {
		w.AwaitState(w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID, approvals.Succeeded)
	}
	calls()
	require.NoError(t, os.WriteFile(file, []byte("second\n"), 0o600))
	calls()
	clock.Add(30)
	w.Upstream.Status(http.StatusUnauthorized)
	w.AwaitState(w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID, approvals.Failed)
	w.Upstream.Status(http.StatusOK)
	calls()
	require.Equal(t, []string{"Bearer first", "Bearer first", "Bearer first", "Bearer second"}, w.Upstream.Authorizations(),
		"it is read again when it was refused")
}

func TestE2ECallWithoutItsCredentialIsNotMade(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) { s.Credential = "exec:/bin/false" })
	w.Run()
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	x := w.AwaitTold(id, approvals.Failed, approvals.CallbackDelivered)
	require.Equal(t, "credential_unavailable", x.Problem.Code)
	require.Empty(t, w.Upstream.Requests())
	w.RequireEvents(id, approvals.EventCreated, approvals.EventApproved, approvals.EventExecuting,
		approvals.EventFailed, approvals.EventCallbackDelivered)
}

func TestE2EProgramIsNotRunUntilThereIsACallToMake(t *testing.T) {
	t.Parallel()
	mark := filepath.Join(t.TempDir(), "it-ran")
	w := setup(t, func(s *jobstest.Shape) { s.Credential = "exec:/usr/bin/touch " + mark })
	require.NoError(t, jobs.CheckUpstreams(w.Config.Load()))
	w.Run()
	id := w.Submit(jobstest.Call{Quiet: true}).ID
	w.Decide(id, "ana", approvals.Deny)
	w.AwaitState(id, approvals.Denied)
	settle.Wait(w.TB, w.URL)
	require.NoFileExists(t, mark)
	w.approved(jobstest.Call{Quiet: true})
	dbtest.Eventually(t, "the program has run", func() bool {
		_, err := os.Stat(mark)
		return err == nil
	})
}

func TestRuleDefinesSuccess(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) {
		s.Swap = append(s.Swap, "methods: [GET]}, action: allow}", "methods: [GET]}, action: allow, success: [404, 2xx]}")
	})
	w.Run()
	w.Upstream.Status(http.StatusNotFound)
	w.AwaitState(w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID, approvals.Succeeded)
	w.AwaitState(w.approved(jobstest.Call{Quiet: true}).ID, approvals.Failed)
	w.Upstream.Status(http.StatusConflict)
	w.AwaitState(w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID, approvals.Failed)
}

func TestE2EEveryAttemptCarriesTheKeyThatTheCallerChose(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) { s.Idempotent, s.Timeout = true, 300*time.Millisecond })
	w.Upstream.Hangs()
	w.Run()
	id := w.approved(jobstest.Call{Header: approvals.Header{Name: "Idempotency-Key", Value: "of-the-caller"}}).ID
	jobstest.Receive(t, "the first try", w.Upstream.Got)
	w.Upstream.Status(http.StatusOK)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	calls := w.Upstream.Requests()
	require.Len(t, calls, 2)
	for _, c := range calls {
		require.Equal(t, []string{"of-the-caller"}, c.Header.Values("Idempotency-Key"))
	}
}

// identity returns a key and a self-signed certificate, in PEM.
func identity(tb testing.TB) (certificate, key string, pool *x509.CertPool) {
	tb.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(tb, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: jobstest.WallClock().Add(time.Hour), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	require.NoError(tb, err)
	encoded, err := x509.MarshalPKCS8PrivateKey(private)
	require.NoError(tb, err)
	parsed, err := x509.ParseCertificate(der)
	require.NoError(tb, err)
	pool = x509.NewCertPool()
	pool.AddCert(parsed)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encoded})), pool
}

func TestE2EUpstreamWithAPrivateCAGetsTheClientCertificate(t *testing.T) {
	t.Parallel()
	certificate, key, ours := identity(t)
	private := httptest.NewUnstartedServer(http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(rw, "hello") }))
	private.TLS = &tls.Config{ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ours, MinVersion: tls.VersionTLS12}
	private.StartTLS()
	t.Cleanup(private.Close)
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: private.Certificate().Raw})

	w := setup(t, func(s *jobstest.Shape) { s.Upstream = private.URL })
	w.Run()
	stranger := w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID
	x := w.Await(stranger, "final", func(x approvals.Ticket) bool { return x.State.Final() })
	require.Equal(t, approvals.Failed, x.State, "an authority that nobody knows is not trusted")

	w.Reload(bounded("ca: \"file:" + keep(t, string(authority)) + "\", certificate: {certificate: \"file:" + keep(t, certificate) +
		"\", key: \"file:" + keep(t, key) + "\"}"))
	require.NoError(t, jobs.CheckUpstreams(w.Config.Load()))
	id := w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID
	w.AwaitState(id, approvals.Succeeded)
	require.Equal(t, "hello", string(w.result(id).Body))
}

// proxy is a forward proxy that records its tunnels and their credentials.
func proxy(tb testing.TB) (url string, connected *atomic.Int64, shown *atomic.Value) {
	tb.Helper()
	connected, shown = &atomic.Int64{}, &atomic.Value{}
	s := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		shown.Store(r.Header.Get("Proxy-Authorization"))
		there, err := dial.New(nil).DialContext(context.WithoutCancel(r.Context()), "tcp", r.Host)
		if r.Method != http.MethodConnect || err != nil {
			rw.WriteHeader(http.StatusBadGateway)
			return
		}
		connected.Add(1)
		here, buffered, err := http.NewResponseController(rw).Hijack()
		if err != nil {
			return
		}
		_, _ = io.WriteString(here, "HTTP/1.1 200 OK\r\n\r\n")
		go func() {
			defer there.Close() //nolint:errcheck // a test's
			_, _ = io.Copy(there, buffered)
		}()
		defer here.Close() //nolint:errcheck // a test's
		_, _ = io.Copy(here, there)
	}))
	tb.Cleanup(s.Close)
	return s.URL, connected, shown
}

func TestUpstreamIsReachedThroughItsProxy(t *testing.T) {
	t.Parallel()
	url, connected, shown := proxy(t)
	w := setup(t, bounded("proxy: \""+url+"\", proxy_authorization: \"file:"+keep(t, "Basic b3BlbjpzZXNhbWU=")+"\""))
	w.Run()
	w.AwaitState(w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID, approvals.Succeeded)
	require.EqualValues(t, 1, connected.Load())
	require.Equal(t, "Basic b3BlbjpzZXNhbWU=", shown.Load())
	require.Len(t, w.Upstream.Requests(), 1)
	require.Empty(t, w.Upstream.Requests()[0].Header.Get("Proxy-Authorization"), "only the proxy is told")
}

// One commit writes one event, the intent.
func TestReadyCallCommitsClaimAndIntentTogether(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		shape   func(*jobstest.Shape)
		commits int
	}{"at hand": {func(*jobstest.Shape) {}, 1}, "printed by a program": {inTwoSteps, 2}, "with a lane": {bounded("concurrency: 1"), 1}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t, test.shape)
			id := w.approved(jobstest.Call{}).ID
			w.Run()
			w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
			require.Equal(t, 1, w.Upstream.CallsOf(id))
			require.Equal(t, test.commits, w.Number(`SELECT count(*) FROM audit_events WHERE ticket_id = $1 AND type IN ('ticket.claimed', 'ticket.executing')`, id))
		})
	}
}
