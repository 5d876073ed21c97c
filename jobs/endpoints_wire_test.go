package jobs_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/client"
	"countersign/db/callbacks"
	"countersign/db/dbtest"
	"countersign/internal/call/callcheck"
	"countersign/internal/egress"
	"countersign/internal/egress/egresstest"
	"countersign/jobs"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

// by has a runner post callbacks under another policy.
func (w *world) by(p egress.Policy) func(*jobs.Config) {
	return func(c *jobs.Config) {
		w.TB.Helper()
		var err error
		c.Deliverer, err = egress.NewDeliverer(egress.DelivererConfig{Policy: p, Version: "test", Timeout: 2 * time.Second, Now: jobstest.WallClock})
		require.NoError(w.TB, err)
		w.TB.Cleanup(c.Deliverer.Close)
	}
}

func TestE2EEndpointSignatureAndTLSFollowItsConfiguration(t *testing.T) {
	t.Parallel()
	certificate, key, ours := identity(t)
	receiver := jobstest.Serve(t)
	private := httptest.NewUnstartedServer(http.HandlerFunc(receiver.Handle))
	private.TLS = &tls.Config{ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ours, MinVersion: tls.VersionTLS12}
	private.StartTLS()
	t.Cleanup(private.Close)
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: private.Certificate().Raw})
	text := "whsk_" + base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("k"), 32))

	w := setup(t)
	w.Reload(func(s *jobstest.Shape) {
		s.Swap = append(s.Swap, "\negress:", "\nsigning: {keys: [\"file:"+keep(t, text)+"\"]}\negress:")
	})
	w.origins(fmt.Sprintf(`{origin: %q, signature: ed25519, ca: "file:%s", certificate: {certificate: "file:%s", key: "file:%s"}}`,
		private.URL, keep(t, string(authority)), keep(t, certificate), keep(t, key)), fmt.Sprintf("%q", w.Receiver.URL()))
	w.Run()
	told, plain := w.Submit(jobstest.Call{Method: http.MethodGet, Tell: private.URL}).ID, w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitTold(told, approvals.Succeeded, approvals.CallbackDelivered)
	w.AwaitTold(plain, approvals.Succeeded, approvals.CallbackDelivered)

	signer, err := egress.ParseSigningKey(text)
	require.NoError(t, err)
	require.Len(t, receiver.Requests(), 1)
	r := receiver.Requests()[0]
	requireSigned(t, r) // by the secret as well
	public := []egress.PublicKey{signer.PublicKey()}
	require.NoError(t, egress.VerifyEd25519(public, r.Header, []byte(r.Body), jobstest.WallClock(), 5*time.Minute))
	require.Error(t, egress.VerifyEd25519(public, r.Header, []byte(r.Body+" "), jobstest.WallClock(), 5*time.Minute))
	require.NotContains(t, w.Receiver.Requests()[0].Header.Get("Webhook-Signature"), "v1a,", "who did not ask for it")
	w.RequireWhole(told)

	w.Shape.Swap = nil
	w.origins(fmt.Sprintf(`{origin: %q, ca: "file:%s"}`, private.URL, keep(t, string(authority)))) // without our certificate
	refused := w.Submit(jobstest.Call{Method: http.MethodGet, Tell: private.URL}).ID
	w.AwaitTold(refused, approvals.Succeeded, approvals.CallbackExhausted)
	require.Len(t, receiver.Requests(), 1)
}

func TestACallbackCarriesAsMuchOfTheResultAsItsEndpointWants(t *testing.T) {
	t.Parallel()
	w := setup(t)
	const size = 40 << 10
	w.Upstream.Answers(func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Content-Type", "text/plain")
		_, _ = io.WriteString(rw, strings.Repeat("x", size))
	})
	full, thin := jobstest.Serve(t), jobstest.Serve(t)
	w.origins(fmt.Sprintf("%q", w.Receiver.URL()), fmt.Sprintf("{origin: %q, payload: full}", full.URL()), fmt.Sprintf("{origin: %q, payload: thin}", thin.URL()))
	w.Run()
	for name, c := range map[string]struct {
		to      *jobstest.Server
		plan    func(*approvals.Plan)
		omitted any
	}{
		"auto":            {w.Receiver, nil, "too_large"},
		"full":            {full, nil, nil},
		"thin":            {thin, nil, "thin"},
		"full, sensitive": {full, func(p *approvals.Plan) { p.Sensitive = true }, "sensitive"},
	} {
		id := w.Submit(jobstest.Call{Method: http.MethodGet, Tell: c.to.URL(), Plan: c.plan}).ID
		w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
		all := c.to.Requests()
		r := all[len(all)-1]
		requireSigned(t, r)
		var body struct {
			Data struct {
				TicketID string         `json:"ticket_id"`
				Result   map[string]any `json:"result"`
				Omitted  any            `json:"result_omitted"`
				Links    struct{ Result string }
			}
		}
		require.NoError(t, json.Unmarshal([]byte(r.Body), &body), name)
		require.Equal(t, id, body.Data.TicketID, name)
		require.Equal(t, c.omitted, body.Data.Omitted, name)
		require.NotEmpty(t, body.Data.Links.Result, name)
		require.Equal(t, c.omitted == nil, body.Data.Result != nil, name)
		require.Equal(t, c.omitted == nil, strings.Contains(r.Body, strings.Repeat("x", size)), name)
		d := w.delivery(id)
		require.Equal(t, string(d.Payload), r.Body, name)
	}
}

func TestE2EANameThatCannotBeResolvedIsTriedBySchedule(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.origins(`"https://receiver.invalid"`)
	nowhere := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("no resolver")
	}}
	w.Run(w.by(egress.Policy{Resolver: nowhere}))
	id := w.Submit(jobstest.Call{Method: http.MethodGet, Tell: "https://receiver.invalid"}).ID
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackExhausted)
	require.Len(t, w.attempts(id), 4)
	a := w.attempt(id, 1)
	require.Equal(t, []any{egress.ErrorDNS, "the name could not be resolved", 0}, []any{a.Class, a.Error, a.Status})
	require.Empty(t, a.Address)
}

func TestBlockedDestinationFailsAtOnceWithoutAffectingHealth(t *testing.T) {
	t.Parallel()
	w := setup(t)
	log := &logbook{}
	w.Run(w.by(egress.Policy{AllowHTTP: true}), func(c *jobs.Config) { c.Logger = log.logger() }) // not loopback, as it was at the start
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackExhausted)
	require.Len(t, w.attempts(id), 1)
	a := w.attempt(id, 1)
	require.Equal(t, []any{egress.ErrorBlocked, "destination is not allowed"}, []any{a.Class, a.Error})
	require.Empty(t, a.Address, "no address is said")
	require.Zero(t, w.endpoint(w.Receiver.URL()).Failures, "nothing was sent there")
	require.Empty(t, w.Receiver.Requests())
	dbtest.Eventually(t, "the dead letter is in the log", func() bool {
		return strings.Contains(log.text(), `"msg":"callback failed permanently; redeliver it once the endpoint works"`)
	})
	require.Equal(t, 1, strings.Count(log.text(), "callback failed permanently; redeliver it once the endpoint works"))
	require.Contains(t, log.text(), w.delivery(id).MessageID)
}

func TestE2EProxyFailureDoesNotCountAndIsRetriedLater(t *testing.T) {
	t.Parallel()
	w := setup(t)
	down := &url.URL{Scheme: "http", Host: egresstest.Refusing(t)}
	r := w.Runner(jobstest.Sweeping, w.by(egress.Policy{AllowLoopback: true, AllowHTTP: true, Proxy: down}))
	require.NoError(t, r.Start(t.Context()))
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitState(id, approvals.Succeeded)
	dbtest.Eventually(t, "put off", func() bool {
		d := w.delivery(id)
		return d.ClaimedBy == "" && d.NextAttemptAt.Sub(d.CreatedAt) > 29*time.Second
	})
	conn := jobstest.Superuser(t, w.URL)
	_, err := conn.Exec(t.Context(), `SET session_replication_role = replica`)
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), `UPDATE deliveries SET created_at = now() - interval '1 hour', next_attempt_at = now()`)
	require.NoError(t, err)
	dbtest.Eventually(t, "put off for longer", func() bool {
		d := w.delivery(id)
		return d.ClaimedBy == "" && d.NextAttemptAt.Sub(jobstest.WallClock()) > 4*time.Minute
	})
	require.Equal(t, approvals.CallbackPending, w.Ticket(id).CallbackState)
	settle.Wait(w.TB, w.URL)
	require.Empty(t, w.attempts(id), "it is our fault")
	e := w.endpoint(w.Receiver.URL())
	require.Zero(t, e.Failures)
	require.Zero(t, e.Health.Trips)
	w.Halt(r)

	address, connected, _ := proxy(t)
	up, err := url.Parse(address)
	require.NoError(t, err)
	w.SQL(`UPDATE deliveries SET next_attempt_at = now()`)
	w.Run(jobstest.Sweeping, w.by(egress.Policy{AllowLoopback: true, AllowHTTP: true, Proxy: up}))
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Len(t, w.attempts(id), 1)
	require.EqualValues(t, 1, connected.Load())
}

func TestE2EPendingCallbacksAreSentWhenTheEndpointIsEnabled(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run(func(c *jobs.Config) { c.SweepEvery = time.Hour }) // nobody else finds it
	e := w.endpoint(w.Receiver.URL())
	require.NoError(t, w.Store.DisableEndpoint(t.Context(), e.ID, dora(), "it is being moved"))
	var ids []string
	for range 20 { // more than are woken
		ids = append(ids, w.Submit(jobstest.Call{Method: http.MethodGet}).ID)
	}
	for _, id := range ids {
		w.AwaitState(id, approvals.Succeeded)
	}
	settle.Wait(w.TB, w.URL)
	require.Empty(t, w.Receiver.Requests())
	_, err := w.Store.EnableEndpoint(t.Context(), e.ID, dora())
	require.NoError(t, err)
	for _, id := range ids {
		w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	}
}

func TestE2EDeadLetterAlertsAreRateLimitedAcrossProcesses(t *testing.T) {
	t.Parallel()
	w, space := setup(t), jobstest.NewWorkspace(t)
	w.Reload(func(s *jobstest.Shape) {
		s.Swap = append(s.Swap, "callbacks: {verification", `callbacks: {alert: "#approvals", verification`)
	})
	w.Receiver.Answers(header(http.StatusBadRequest, "Webhook-Delivery", "abort-message"))
	r := w.Runner()
	var ids []string
	giveUp := func() {
		t.Helper()
		ids = append(ids, w.Submit(jobstest.Call{Method: http.MethodGet}).ID)
		w.AwaitTold(ids[len(ids)-1], approvals.Succeeded, approvals.CallbackExhausted)
	}
	// While another process has the lock for alerts, this process exhausts two callbacks and dies.
	require.NoError(t, w.Store.Exclusively(t.Context(), "endpoints", func(ctx context.Context) error {
		require.NoError(t, r.Start(ctx))
		giveUp()
		giveUp()
		w.Halt(r) //nolint:contextcheck // it stops in its own time
		return nil
	}))
	first := w.endpoint(w.Receiver.URL()).DeadLetterAt
	require.False(t, first.IsZero())
	w.Run(w.WithSlack(space.Client()))
	all := space.AwaitTitles("A callback could not be delivered")
	require.Contains(t, all[0].Text, jobstest.CallerName)
	dbtest.Eventually(t, "it is noted that people were told", func() bool { return w.endpoint(w.Receiver.URL()).DeadLetterAt.IsZero() })
	giveUp()
	require.False(t, w.endpoint(w.Receiver.URL()).DeadLetterAt.IsZero())
	untold, err := w.Store.UntoldEndpoints(t.Context(), time.Hour, 10)
	require.NoError(t, err)
	require.Empty(t, untold, "not within the hour")
	require.Equal(t, 1, w.Number(`SELECT count(*) FROM slack_outbox`))
	require.Equal(t, []string{callbacks.EndpointDeadLetter, callbacks.EndpointDeadLetter}, w.endpointEvents(w.endpoint(w.Receiver.URL()).ID))

	// An hour has passed. As in a burst, the third dead letter came in the same second as the first.
	w.SQL(`UPDATE callback_endpoints SET alerted_at = now() - interval '61 minutes', dead_letter_at = $1`, first.Add(time.Microsecond))
	space.AwaitTitles("A callback could not be delivered", "A callback could not be delivered")
}

func TestE2EFailedVerificationLogsItsReason(t *testing.T) {
	t.Parallel()
	w, log := setup(t), &logbook{}
	w.Reload(func(s *jobstest.Shape) { s.Swap = append(s.Swap, "verification: waived, ", "") })
	w.Receiver.Answers(header(http.StatusFound, "Location", "/elsewhere"))
	w.origins(fmt.Sprintf(`{origin: %q, verify: /verify}`, w.Receiver.URL()))
	w.Run(func(c *jobs.Config) { c.Logger = log.logger() })
	dbtest.Eventually(t, "asked in vain", func() bool { return w.endpoint(w.Receiver.URL()).VerifyTries > 0 })
	require.Contains(t, log.text(), `"verified":false,"class":"http_status","reason":"the receiver answered with a redirect, which is not followed","status":302`)
}

func TestE2EReceiverThatIgnoresItsChallengeIsToldSo(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Reload(func(s *jobstest.Shape) { s.Swap = append(s.Swap, "verification: waived, ", "") })
	w.Receiver.Status(http.StatusOK)
	w.origins(fmt.Sprintf(`{origin: %q, verify: /verify}`, w.Receiver.URL()))
	w.Run()
	dbtest.Eventually(t, "asked in vain", func() bool { return w.endpoint(w.Receiver.URL()).VerifyTries > 0 })
	require.Equal(t, callcheck.IgnoredChallenge, w.endpoint(w.Receiver.URL()).VerifyError)
}

func TestAnEndpointMayHaveWholeRequestsSigned(t *testing.T) {
	t.Parallel()
	text := "whsk_" + base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("m"), 32))
	w := setup(t)
	w.Reload(func(s *jobstest.Shape) {
		s.Swap = append(s.Swap, "\negress:", "\nsigning: {keys: [\"file:"+keep(t, text)+"\"]}\negress:")
	})
	w.origins(fmt.Sprintf(`{origin: %q, message_signature: rfc9421}`, w.Receiver.URL()))
	w.Run()
	w.AwaitTold(w.Submit(jobstest.Call{Method: http.MethodGet}).ID, approvals.Succeeded, approvals.CallbackDelivered)
	signer, err := egress.ParseSigningKey(text)
	require.NoError(t, err)
	r := w.Receiver.Requests()[0]
	requireSigned(t, r) // by the secret as well
	require.NotContains(t, r.Header.Get("Webhook-Signature"), "v1a,", "who did not ask for it")
	v, err := client.NewVerifier(client.CallbackConfig{ReceivedAt: w.Receiver.URL(), PublicKeys: []string{signer.PublicKey().String()}, Now: jobstest.WallClock})
	require.NoError(t, err)
	require.NoError(t, v.VerifyRequest(&http.Request{Method: r.Method, RequestURI: r.Path, Header: r.Header}, []byte(r.Body)))
}
