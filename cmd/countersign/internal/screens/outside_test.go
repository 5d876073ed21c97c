package screens

import (
	"encoding/json"
	"fmt"
	"io"
	"mime/quotedprintable"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/emersion/go-smtp"
	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/service"
)

// outside is the upstream, the callback receiver and the mail server. Each keeps what it gets, by the history's name.
type outside struct {
	upstream, receiver, smtp string

	lock      sync.Mutex
	calls     map[string][]string // the targets and bodies
	callbacks map[string][]callback
	mails     []receivedMail

	callbackBodies lockedBuffer

	// sites are further addresses of the upstream.
	sitesMu sync.Mutex
	sites   []string
	newSite func() string
}

type callback struct {
	facts
	Error problem `json:"error"`
}

type problem struct {
	Detail string `json:"detail"`
}

type receivedMail struct{ to, subject, body string }

func (o *outside) start(t *testing.T) {
	t.Helper()
	o.calls, o.callbacks = map[string][]string{}, map[string][]callback{}
	upstream, receiver := httptest.NewServer(http.HandlerFunc(o.serveCall)), httptest.NewServer(http.HandlerFunc(o.serveCallback))
	t.Cleanup(upstream.Close)
	t.Cleanup(receiver.Close)
	o.newSite = func() string {
		site := httptest.NewServer(http.HandlerFunc(o.serveCall))
		t.Cleanup(site.Close)
		return site.URL
	}
	listener, err := service.Listen(t.Context(), "127.0.0.1:0", "")
	require.NoError(t, err)
	server := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return &mailSession{outside: o}, nil }))
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	o.upstream, o.receiver, o.smtp = upstream.URL, receiver.URL, listener.Addr().String()
}

// serveCall responds as the call's body asks.
func (o *outside) serveCall(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	name := path.Base(r.URL.Path)
	o.lock.Lock()
	o.calls[name] = append(o.calls[name], r.Host+r.RequestURI+" "+string(body))
	o.lock.Unlock()
	var status int
	_, _ = fmt.Sscanf(string(body), `{"respond":"status-%d`, &status)
	switch {
	case status != 0:
		w.Header().Set("Retry-After", "600")
		w.WriteHeader(status)
	case strings.Contains(string(body), respondNever):
		panic(http.ErrAbortHandler)
	case strings.Contains(string(body), respondBadGateway):
		w.WriteHeader(http.StatusBadGateway)
	case strings.Contains(string(body), respondError):
		w.WriteHeader(http.StatusUnprocessableEntity)
	}
}

func (o *outside) serveCallback(w http.ResponseWriter, r *http.Request) {
	var event struct {
		Data callback `json:"data"`
	}
	if json.NewDecoder(io.TeeReader(r.Body, &o.callbackBodies)).Decode(&event) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	name := path.Base(r.URL.Path)
	o.lock.Lock()
	defer o.lock.Unlock()
	o.callbacks[name] = append(o.callbacks[name], event.Data)
}

// received returns what has arrived for a history.
func (o *outside) received(name string) (calls []string, callbacks []callback, mails []receivedMail) {
	o.lock.Lock()
	defer o.lock.Unlock()
	for _, m := range o.mails {
		if strings.Contains(m.subject, name) {
			mails = append(mails, m)
		}
	}
	return slices.Clone(o.calls[name]), slices.Clone(o.callbacks[name]), mails
}

type mailSession struct {
	outside *outside
	to      string
}

func (*mailSession) Reset()                               {}
func (*mailSession) Logout() error                        { return nil }
func (*mailSession) Mail(string, *smtp.MailOptions) error { return nil }

func (s *mailSession) Rcpt(to string, _ *smtp.RcptOptions) error {
	s.to = strings.TrimSuffix(to, "@example.com")
	return nil
}

func (s *mailSession) Data(r io.Reader) error {
	m, err := mail.ReadMessage(r)
	if err != nil {
		return err
	}
	body, err := io.ReadAll(quotedprintable.NewReader(m.Body))
	s.outside.lock.Lock()
	defer s.outside.lock.Unlock()
	s.outside.mails = append(s.outside.mails, receivedMail{to: s.to, subject: m.Header.Get("Subject"), body: string(body)})
	return err
}
