package api_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAbsoluteURLIsRoutedByItsHost(t *testing.T) {
	t.Parallel()
	w := setupPresets(t)
	for target, want := range map[string]string{
		"http://stripe.example.com/v1/tickets": "/v1/tickets", "https://stripe.example.com?a=/b": "/?a=/b", "http://stripe.example.com": "/",
	} {
		requireTheirs(t, w.sendLines(t, "GET", target, keyLine("stripe", w.key)))
		require.Equal(t, want, w.arrival(t).target)
	}
	w.sendLines(t, "GET", "http:/v1/tickets", keyLine("stripe", w.key), "Host: stripe.example.com")
	require.Equal(t, "/v1/tickets", w.arrival(t).target)
}

func TestKeyCannotLeaveThroughARedirect(t *testing.T) {
	t.Parallel()
	w := setupPresets(t)
	const elsewhere = "https://storage.example.net/artifact?signature=1"
	for name, request := range map[string][]string{
		"streamed": {"/a"}, "stored": {"/b", "Idempotency-Key: once"},
	} {
		w.redirects(t, http.StatusFound, elsewhere)
		for range len(request) { // the repeat gets the stored response
			r := w.sendLines(t, "GET", "/proxy/gitlab"+request[0], append(request[1:], keyLine("gitlab", w.key))...)
			require.Equal(t, http.StatusFailedDependency, r.status, "%s: %s", name, r.raw)
			require.Empty(t, r.header.Get("Location"), name)
			require.Equal(t, elsewhere, r.header.Get("Countersign-Location"), name)
			require.Contains(t, string(r.raw), "key in Private-Token", name)
		}
	}

	w.redirects(t, http.StatusFound, elsewhere)
	require.Equal(t, elsewhere, w.sendLines(t, "GET", "/proxy/gitlab/a", "Authorization: Bearer "+w.key).header.Get("Location"))
	w.redirects(t, http.StatusFound, "THEIRS/moved")
	require.Equal(t, "/proxy/gitlab/moved", w.sendLines(t, "GET", "/proxy/gitlab/a", keyLine("gitlab", w.key)).header.Get("Location"))
}

func TestE2ESignedHeaderIsForwardedIgnoredOrRefused(t *testing.T) {
	t.Parallel()
	w := setupPresets(t)
	signing := func(names string) string { return strings.Replace(keyLine("aws", w.key), "=host", "=host;"+names, 1) }
	requireTheirs(t, w.sendLines(t, "GET", "/proxy/aws/a", signing("latest-version-number;x-amz-date"),
		"Latest-Version-Number: 7", "X-Amz-Date: 1", "X-Amzn-Client-Token: c", "X-Amz-Meta-Cache-Key: k", "Unsigned: 1"))
	got := w.arrival(t).header
	require.Equal(t, []string{"7", "c", "k"}, []string{got.Get("Latest-Version-Number"), got.Get("X-Amzn-Client-Token"), got.Get("X-Amz-Meta-Cache-Key")})

	r := w.sendLines(t, "GET", "/proxy/aws/a", signing("new-parameter"), "New-Parameter: 1")
	require.Equal(t, http.StatusUnprocessableEntity, r.status)
	require.Contains(t, string(r.raw), "header New-Parameter: may matter")
	w.requireNoCall(t)
}

func TestE2EKeyInAnyHeaderAndErrorsAsAList(t *testing.T) {
	t.Parallel()
	w := setupPresets(t)
	requireTheirs(t, w.sendLines(t, "GET", "/proxy/vault/a", "X-Vault-Token: "+w.key))
	require.NotContains(t, fmt.Sprint(w.arrival(t)), w.key)
	require.Regexp(t, `^\{"errors":\["Countersign: .*not today.*"\]\}$`, string(w.sendLines(t, "GET", "/proxy/vault/closed", "X-Vault-Token: "+w.key).raw))
}

func TestE2EGitIsAlwaysAskedForItsPassword(t *testing.T) {
	t.Parallel()
	w := setupPresets(t)
	for range 15 { // more than the limit on failed sign-ins
		r := w.sendLines(t, "GET", "/proxy/gitlab/a.git/info/refs?service=git-upload-pack")
		require.Equal(t, http.StatusUnauthorized, r.status)
		require.Contains(t, r.header.Values("WWW-Authenticate"), `Basic realm="countersign"`)
	}
}

func TestE2EUpstreamMaxBodyReplacesTheServers(t *testing.T) {
	t.Parallel()
	w := setupPresets(t)
	requireTheirs(t, w.send(t, "PUT", "/proxy/vault/a", strings.Repeat("x", 2<<20), "X-Vault-Token", w.key))
	w.arrival(t)
	for path, limit := range map[string]int{"/proxy/vault/a": 3 << 20, "/proxy/small/a": 1 << 10, "/proxy/stripe/a": 1 << 20} {
		r := w.send(t, "PUT", path, strings.Repeat("x", limit+1), "X-Vault-Token", w.key)
		require.Equal(t, http.StatusRequestEntityTooLarge, r.status, path)
		require.Contains(t, string(r.raw), fmt.Sprintf("limit of %d bytes", limit), path)
	}
	submit := `{"upstream": "small", "method": "PUT", "path": "/a", "body": {"text": "` + strings.Repeat("x", 1<<10) + `"}}`
	r := w.send(t, "POST", "/v1/tickets", submit, "Content-Type", "application/json", "Idempotency-Key", "large")
	require.Contains(t, string(r.raw), "the upstream's max_body")
	w.requireNoCall(t)
}

// nginx and Python's clients write the whole request before they read.
func TestErrorReachesAClientThatIsStillWriting(t *testing.T) {
	t.Parallel()
	w := setupPresets(t)
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", strings.TrimPrefix(w.url, "http://"))
	require.NoError(t, err)
	defer conn.Close() //nolint:errcheck // read to the end
	const size = 20 << 20
	_, err = fmt.Fprintf(conn, "PUT /proxy/aws/a HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", size, make([]byte, size))
	require.NoError(t, err)
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(t, err)
	defer res.Body.Close() //nolint:errcheck // read to the end
	require.Equal(t, http.StatusRequestEntityTooLarge, res.StatusCode)
}

func TestStreamTellsNginxNotToBuffer(t *testing.T) {
	t.Parallel()
	w := setupPresets(t)
	w.answers <- func(rw http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(rw, "data: 1\n\n")
		_ = http.NewResponseController(rw).Flush()
	}
	require.Equal(t, "no", w.sendLines(t, "GET", "/proxy/openai/a", keyLine("openai", w.key)).header.Get("X-Accel-Buffering"))
}
