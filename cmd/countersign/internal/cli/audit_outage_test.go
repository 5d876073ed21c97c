package cli

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

func TestE2ETailWaitsForTheServiceButNotForItsKey(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	base, err := url.Parse(o.base)
	require.NoError(t, err)
	var status, requests atomic.Int64
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch requests.Add(1); status.Load() {
		case http.StatusBadGateway:
			if requests.Load()%2 == 0 {
				panic(http.ErrAbortHandler)
			}
			w.WriteHeader(http.StatusBadGateway)
			return
		case http.StatusUnauthorized:
			r.Header.Set("Authorization", "Bearer "+keyOf("unknown"))
		}
		httputil.NewSingleHostReverseProxy(base).ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	env := map[string]string{"COUNTERSIGN_URL": proxy.URL, "COUNTERSIGN_KEY": keyOf("dora")}
	var stdout, stderr buffer
	ended := make(chan int, 1)
	status.Store(http.StatusBadGateway)
	go func() {
		args := []string{"audit", "tail", "--json", "--cursor", filepath.Join(t.TempDir(), "cursor")}
		ended <- Run(t.Context(), "test", args, func(name string) string { return env[name] }, strings.NewReader(""), &stdout, &stderr)
	}()
	dbtest.Eventually(t, "the tail waits", func() bool { return strings.Contains(stderr.String(), "waits for it") })
	id, before := o.open(t, "/meanwhile"), requests.Load()
	dbtest.Eventually(t, "the tail tries again", func() bool { return requests.Load() > before })
	status.Store(0)
	dbtest.Eventually(t, "the tail catches up", func() bool { return strings.Contains(stdout.String(), id) })
	require.Equal(t, 1, strings.Count(stderr.String(), "waits for it"))

	status.Store(http.StatusUnauthorized)
	require.Equal(t, exitNotAllowed, arrival(t, ended, "the end of the tail"))
}
