package cli

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	mailer "countersign/jobs/mail"
	"countersign/policy"
)

// mailServer is an SMTP server that needs a login and keeps what it accepts.
type mailServer struct {
	address, ca string
	mu          sync.Mutex
	mails       []receivedMail
	codes       map[string]int // the error code for a recipient
	attempts    map[string]int
}

type receivedMail struct {
	to, subject, body string
	header            mail.Header
}

// newMailServer starts a server. mode is a value of smtp.tls.
func newMailServer(t *testing.T, mode string) *mailServer {
	t.Helper()
	donor := httptest.NewTLSServer(http.NotFoundHandler()) // only for its certificate
	donor.Close()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := &mailServer{address: l.Addr().String(), codes: map[string]int{}, attempts: map[string]int{}}
	s.ca = write(t, "ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: donor.Certificate().Raw})))
	server := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return &mailSession{server: s}, nil }))
	secure := &tls.Config{Certificates: donor.TLS.Certificates, MinVersion: tls.VersionTLS12}
	switch mode {
	case "starttls":
		server.TLSConfig = secure
	case "implicit":
		l = tls.NewListener(l, secure)
	default:
		server.AllowInsecureAuth = true
	}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	return s
}

// section returns the smtp section for this server. more holds further fields.
func (s *mailServer) section(t *testing.T, more string) string {
	t.Helper()
	return fmt.Sprintf("smtp: {address: %q, from: \"Countersign <gate@example.com>\", username: gate, password: \"file:%s\", %s}\n",
		s.address, write(t, "password", "secret"), more)
}

func (s *mailServer) refuse(to string, code int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.codes[to] = code
}

func (s *mailServer) tried(to string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.attempts[to]
}

// about returns the mails about a ticket whose recipient and subject start as given.
func (s *mailServer) about(id, to, subject string) (out []receivedMail) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.mails {
		if strings.Contains(m.body, id) && strings.HasPrefix(m.to, to) && strings.HasPrefix(m.subject, subject) {
			out = append(out, m)
		}
	}
	return out
}

func (s *mailServer) await(t *testing.T, id, to, subject string) receivedMail {
	t.Helper()
	require.Eventually(t, func() bool { return len(s.about(id, to, subject)) > 0 }, startLimit, 20*time.Millisecond, "%s to %s", subject, to)
	return s.about(id, to, subject)[0]
}

type mailSession struct {
	server *mailServer
	user   string
	to     string
}

func (*mailSession) Reset()                   {}
func (*mailSession) Logout() error            { return nil }
func (*mailSession) AuthMechanisms() []string { return []string{sasl.Plain} }

func (s *mailSession) Auth(string) (sasl.Server, error) {
	return sasl.NewPlainServer(func(_, user, password string) error {
		if user != "gate" || password != "secret" {
			return smtp.ErrAuthFailed
		}
		s.user = user
		return nil
	}), nil
}

func (s *mailSession) Mail(string, *smtp.MailOptions) error {
	if s.user == "" {
		return smtp.ErrAuthRequired
	}
	return nil
}

func (s *mailSession) Rcpt(to string, _ *smtp.RcptOptions) error {
	s.server.mu.Lock()
	defer s.server.mu.Unlock()
	s.to = to
	s.server.attempts[to]++
	if code := s.server.codes[to]; code != 0 {
		return &smtp.SMTPError{Code: code, Message: "refused"}
	}
	return nil
}

func (s *mailSession) Data(r io.Reader) error {
	m, err := mail.ReadMessage(r)
	if err != nil {
		return err
	}
	body, err := io.ReadAll(quotedprintable.NewReader(m.Body))
	if err != nil {
		return err
	}
	subject, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
	s.server.mu.Lock()
	defer s.server.mu.Unlock()
	s.server.mails = append(s.server.mails, receivedMail{to: s.to, subject: subject, body: string(body), header: m.Header})
	return err
}

// serveWithMail starts a service whose people have addresses. It has no slack section if h.slack is nil.
func serveWithMail(t *testing.T, h *hot, section string) {
	t.Helper()
	h.database = dbtest.Database(t)
	h.policy.upstream, h.calls = recorder(t, http.StatusOK)
	h.policy.origin, h.callbacks = recorder(t, http.StatusNoContent)
	text := regexp.MustCompile(`name: (\w+), slack:`).ReplaceAllString(h.policy.yaml(), "name: $1, email: $1@example.com, slack:")
	if h.slack == nil {
		text = regexp.MustCompile(`(?s)\nslack:.*?\ncallers:`).ReplaceAllString(text, "\ncallers:")
	}
	h.path = write(t, "countersign.yaml", text+section)
	h.served = serve(t, h.database, h.path)
}

// awaitMailJobs waits until a ticket has had mail jobs, and all its notify and mail jobs have finished.
func (h *hot) awaitMailJobs(t *testing.T, id string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), h.database)
	require.NoError(t, err)
	defer func() { _ = conn.Close(t.Context()) }()
	require.Eventually(t, func() (done bool) {
		err := conn.QueryRow(t.Context(), `SELECT coalesce(bool_and(state = 'completed') AND bool_or(kind = 'mail'), false)
			FROM river_job WHERE kind IN ('notify', 'mail') AND args->>'ticket_id' = $1`, id).Scan(&done)
		return err == nil && done
	}, startLimit, 50*time.Millisecond)
}

func TestE2EMailWithoutSlack(t *testing.T) {
	t.Parallel()
	server := newMailServer(t, "starttls")
	h := &hot{policy: written{
		members: "ana, bo, chen", more: ", remind: {every: 2s}, escalate: [{after: 3s, to: [dev]}]",
		rule: "    summary: {title: 'Refund {{ body.note }}'}\n",
	}}
	serveWithMail(t, h, server.section(t, "tls: starttls, ca: file:"+server.ca))
	id := h.refund(t, map[string]any{"body": map[string]any{"note": "ü\r\nBcc: x@example.com\r\n.\r\n=?utf-8?q?x?= \u202e https://x"}})

	got := server.await(t, id, "bo@", "Approval needed")
	require.Equal(t, `Approval needed: Refund ü␍↵Bcc: x@example.com␍↵.␍↵= ?utf-8?q?x?= \u202e https[:]//x`, got.subject)
	require.Empty(t, got.header.Get("Bcc"))
	require.Regexp(t, "^Refund ü", got.body, "the summary comes first")
	require.Contains(t, got.body, publicURL+"/console/t/"+id+"\r\n")
	require.Equal(t, 1, strings.Count(got.body, "://"), "the console is the only link")
	require.NotContains(t, got.body, "\nBcc")
	server.await(t, id, "chen@", "Reminder")
	server.await(t, id, "dev@", "Escalated")
	require.Empty(t, server.about(id, "ana@", ""), "the requester is not asked")
	require.Len(t, server.about(id, "bo@", "Approval needed"), 1)

	report := command(t, servingEnv(h.database), "doctor", "--config", h.path, "--only", "smtp")
	require.Contains(t, report.stdout.String(), "accepts the connection")
}

func TestE2EMailWaitsForWorkingHours(t *testing.T) {
	t.Parallel()
	server := newMailServer(t, "none")
	h := &hot{policy: written{members: "bo", need: "{from: [security, night], approvals: 1}", more: ", remind: {every: 1s}"}}
	evening := time.Now().UTC().Add(6 * time.Hour) //nolint:forbidigo // the service uses the real clock
	night := fmt.Sprintf(`---
groups: [{name: night, members: [chen], hours: {timezone: UTC, days: [mon, tue, wed, thu, fri, sat, sun], from: %q, to: %q}}]
`, evening.Format("15:04"), evening.Add(8*time.Hour).Format("15:04"))
	serveWithMail(t, h, server.section(t, "")+night)
	id := h.refund(t, nil)
	server.await(t, id, "bo@", "Approval needed")
	require.Eventually(t, func() bool { return len(server.about(id, "bo@", "Reminder")) > 1 }, startLimit, 20*time.Millisecond)
	require.Zero(t, server.tried("chen@example.com"))

	var waiting int
	require.NoError(t, dbtest.PoolOf(t, h.database).QueryRow(t.Context(),
		`SELECT count(*) FROM river_job WHERE kind = 'mail' AND args->>'person' = 'chen' AND state = 'scheduled'`).Scan(&waiting))
	require.Equal(t, 1, waiting, "the request waits for the morning, and the reminders are dropped")
}

func TestE2EMailIsRetriedUntilTheTicketCloses(t *testing.T) {
	t.Parallel()
	server := newMailServer(t, "none")
	h := &hot{slack: workspace(t), policy: written{more: ", notify: {email: true}"}}
	h.policy.slack = h.slack.BaseURL()
	serveWithMail(t, h, server.section(t, ""))
	server.refuse("bo@example.com", 451)
	server.refuse("chen@example.com", 550)
	server.refuse("dev@example.com", 451)
	id := h.refund(t, nil)
	require.Eventually(t, func() bool { return server.tried("bo@example.com") > 0 && server.tried("chen@example.com") > 0 }, startLimit, 20*time.Millisecond)
	server.refuse("bo@example.com", 0)
	server.await(t, id, "bo@", "Approval needed: POST billing /refunds")
	server.refuse("chen@example.com", 0) // the operator has fixed the cause of the permanent rejection
	server.await(t, id, "chen@", "Approval needed")

	require.Equal(t, http.StatusOK, h.do(t, http.MethodPost, "/v1/tickets/"+id+"/cancel", []byte(`{"reason":"a mistake"}`)).status)
	h.awaitMailJobs(t, id) // dev is still refused, so that job can only end because the ticket has closed
	require.Len(t, server.about(id, "", ""), 2)
}

func TestE2EABatchIsOneMail(t *testing.T) {
	t.Parallel()
	server := newMailServer(t, "none")
	h := &hot{policy: written{members: "ana, bo", rule: "    batch: true\n    summary: {title: 'Refund {{ money(body.amount, \"EUR\") }}'}\n"}}
	serveWithMail(t, h, server.section(t, ""))
	server.refuse("bo@example.com", 451) // until every call is submitted, however slow this machine is
	var ids []string
	for n := range 12 {
		ids = append(ids, h.refund(t, map[string]any{"body": map[string]any{"amount": 100 * (n + 1)}}))
	}
	pool := dbtest.PoolOf(t, h.database)
	dbtest.Eventually(t, "every call has joined the notice", func() (done bool) {
		err := pool.QueryRow(t.Context(), `SELECT count(DISTINCT args->>'ticket_id') = 12 FROM river_job
			WHERE kind = 'mail' AND args->>'seq' = '1' AND NOT args ? 'person' AND state = 'completed'`).Scan(&done)
		return err == nil && done
	})
	require.Equal(t, http.StatusOK, h.do(t, http.MethodPost, "/v1/tickets/"+ids[0]+"/cancel", []byte(`{"reason":"a mistake"}`)).status)
	server.refuse("bo@example.com", 0)

	require.Eventually(t, func() bool { return len(server.about(ids[1], "bo@", "")) > 0 }, 2*startLimit, 50*time.Millisecond)
	mails := server.about("", "", "")
	require.Len(t, mails, 1)
	require.Equal(t, "Approval needed: 11 calls from bot", mails[0].subject)
	require.Regexp(t, `^11 calls from bot\r\nTotal: [\d,.]+ EUR\r\n- Refund .* \(`+ids[11], mails[0].body)
	require.NotContains(t, mails[0].body, ids[0])
}

func TestE2EMailIsTheFallbackForSlack(t *testing.T) {
	t.Parallel()
	server := newMailServer(t, "implicit")
	h := &hot{slack: workspace(t)}
	h.policy.slack = h.slack.BaseURL()
	serveWithMail(t, h, server.section(t, "fallback_after: 8s, tls: implicit, ca: file:"+server.ca))
	posted := h.refund(t, nil)
	h.asked(t, posted, 1)
	h.slack.SetOutage(true)
	id := h.refund(t, nil)
	require.Contains(t, server.await(t, id, "bo@", "Approval needed").body, "could not be delivered in Slack")
	h.awaitMailJobs(t, posted)
	require.Empty(t, server.about(posted, "", ""))
}

func TestMailRequiresTLS(t *testing.T) {
	t.Parallel()
	load := func(section string) (*policy.Config, error) {
		env := servingEnv("")
		text := written{upstream: "https://billing.example.com", origin: "https://hooks.example.com", slack: "https://slack.example.com"}.yaml()
		return policy.Parse("countersign.yaml", []byte(text+section), func(name string) string { return env[name] })
	}
	for address, want := range map[string]string{"smtp.example.com:587": "starttls", "smtp.example.com:465": "implicit", "127.0.0.1:25": "none"} {
		c, err := load(fmt.Sprintf("smtp: {address: %q, from: gate@example.com}", address))
		require.NoError(t, err)
		require.Equal(t, want, c.SMTP.TLS, address)
	}
	_, err := load((&mailServer{address: "smtp.example.com:25"}).section(t, "tls: none"))
	require.ErrorContains(t, err, "the password would be sent unencrypted")
	for mode, want := range map[string]string{"none": "does not support STARTTLS", "starttls": "certificate"} {
		c, err := load(newMailServer(t, mode).section(t, "tls: starttls"))
		require.NoError(t, err)
		require.ErrorContains(t, mailer.NewSender(nil, time.Now).Check(t.Context(), c, ""), want) //nolint:forbidigo // no token expires in this test
	}
}
