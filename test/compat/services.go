package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"sync"

	"countersign/client"
)

const previewETag = `"v1"`

// upstream is the privileged API. It records the bodies that arrive with its credentials.
type upstream struct {
	*httptest.Server
	mu     sync.Mutex
	bodies map[string][]string // by the last segment of the path
}

func newUpstream() *upstream {
	u := &upstream{bodies: map[string][]string{}}
	u.Server = httptest.NewServer(u)
	return u
}

func (u *upstream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") != upstreamToken {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	name := path.Base(r.URL.Path)
	body, _ := io.ReadAll(r.Body)
	u.mu.Lock()
	u.bodies[name] = append(u.bodies[name], string(body))
	u.mu.Unlock()
	switch name {
	case "binary":
		w.Write([]byte{0, 0xff, 0xfe, 1})
	case "failed":
		http.Error(w, "out of order", http.StatusInternalServerError)
	case "unknown":
		panic(http.ErrAbortHandler) // closes the connection without a response
	case "previewed":
		w.Header().Set("ETag", previewETag)
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, `{"amount": 700, "note": "grüße"}`)
	case "preview":
		if r.Header.Get("If-Match") != previewETag {
			w.WriteHeader(http.StatusPreconditionRequired)
		}
	default:
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, upstreamResponse(name))
	}
}

func upstreamResponse(name string) string { return `{"name": "` + name + `", "note": "grüße"}` }

func (u *upstream) received(name string) []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.bodies[name]
}

// receiver takes signed callbacks. While it is down, it responds with 503.
type receiver struct {
	*httptest.Server
	mu   sync.Mutex
	down bool
	// rejected and accepted hold the webhook-id of the latest callback, by the last segment of the path.
	rejected, accepted map[string]string
}

func newReceiver(secret string) (*receiver, error) {
	verify, err := client.VerifyCallback(client.CallbackConfig{Secrets: []client.Secret{client.Secret(secret)}, Caller: "payroll-bot"})
	if err != nil {
		return nil, err
	}
	r := &receiver{rejected: map[string]string{}, accepted: map[string]string{}}
	r.Server = httptest.NewServer(verify(r))
	return r, nil
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	name := path.Base(req.URL.Path)
	record := r.accepted
	if r.down {
		record = r.rejected
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	record[name] = req.Header.Get("Webhook-Id")
}

func (r *receiver) setDown(down bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.down = down
}

func (r *receiver) webhookIDs(name string) (rejected, accepted string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rejected[name], r.accepted[name]
}
