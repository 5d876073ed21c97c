package sdktest_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

// upstreamID is the id in every response of the upstream.
const upstreamID = "from-the-upstream"

// received is a request as the upstream read it.
type received struct {
	target string
	header http.Header
	body   string
}

// upstream stands in for every API. It drops the connection after it has read a request with "lost" in its path.
type upstream struct {
	*httptest.Server
	mu       sync.Mutex
	requests []received
}

func startUpstream(tb testing.TB) *upstream {
	tb.Helper()
	u := &upstream{}
	u.Server = httptest.NewServer(u)
	tb.Cleanup(u.Close)
	return u
}

func (u *upstream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	u.mu.Lock()
	u.requests = append(u.requests, received{target: r.RequestURI, header: r.Header, body: string(body)})
	u.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Amz-Version-Id", upstreamID)
	switch {
	case strings.Contains(r.URL.Path, "lost"):
		panic(http.ErrAbortHandler)
	case r.URL.Query().Get("page") == "2":
		_, _ = io.WriteString(w, `[{"id":"second"}]`)
	case strings.Contains(r.URL.Path, "pages"):
		w.Header().Set("Link", fmt.Sprintf(`<%s%s?page=2>; rel="next"`, u.URL, r.URL.EscapedPath()))
		_, _ = io.WriteString(w, `[{"id":"first"}]`)
	case r.Method != http.MethodPut: // S3 responds to an upload with headers only
		_, _ = io.WriteString(w, `{"id":"`+upstreamID+`"}`)
	}
}

// receivedFor returns the requests that have a name in their target.
func (u *upstream) receivedFor(name string) (out []received) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, r := range u.requests {
		if strings.Contains(r.target, name) {
			out = append(out, r)
		}
	}
	return out
}
