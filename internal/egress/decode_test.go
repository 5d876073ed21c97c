package egress_test

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"countersign/internal/egress"
)

type flushWriter interface {
	io.WriteCloser
	Flush() error
}

func compressor(t *testing.T, format string, w io.Writer) flushWriter {
	t.Helper()
	switch format {
	case "gzip":
		return gzip.NewWriter(w)
	case "deflate":
		return zlib.NewWriter(w)
	case "br":
		return brotli.NewWriter(w)
	case "zstd":
		out, err := zstd.NewWriter(w)
		require.NoError(t, err)
		return out
	}
	out, err := flate.NewWriter(w, flate.DefaultCompression)
	require.NoError(t, err)
	return out
}

func compress(t *testing.T, text string, formats ...string) string {
	t.Helper()
	for _, format := range formats {
		var b bytes.Buffer
		w := compressor(t, format, &b)
		_, err := io.WriteString(w, text)
		require.NoError(t, err)
		require.NoError(t, w.Close())
		text = b.String()
	}
	return text
}

// fetchEncoded calls an upstream with credentials that responds with this Content-Encoding and body.
func fetchEncoded(t *testing.T, coding, body string, request egress.Request) egress.Outcome {
	t.Helper()
	server := serveRaw(t, answer(fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Encoding: %s\r\nContent-Length: %d\r\n\r\n%s", coding, len(body), body)))
	upstream := egress.Upstream{BaseURL: server.url(""), Credentials: canaryCredentials(), MaxResponseBytes: 4096}
	return newExecutor(t, egress.Policy{}).Do(t.Context(), upstream, request, nil)
}

func TestEncodedResponseIsDecodedAndScrubbed(t *testing.T) {
	t.Parallel()
	plain := `{"name":"Jörg","token":"` + canary + `"}`
	for name, c := range map[string]struct{ coding, body string }{
		"gzip":              {"gzip", compress(t, plain, "gzip")},
		"x-gzip":            {"X-GZIP", compress(t, plain, "gzip")},
		"gzip in two parts": {"gzip", compress(t, plain[:30], "gzip") + compress(t, plain[30:], "gzip")},
		"gzip with padding": {"gzip", compress(t, plain, "gzip") + "\r\n"},
		"deflate":           {"deflate", compress(t, plain, "deflate")},
		"raw deflate":       {"deflate", compress(t, plain, "raw")},
		"br":                {"br", compress(t, plain, "br")},
		"zstd":              {"zstd", compress(t, plain, "zstd")},
		"stacked":           {"gzip, identity, br", compress(t, plain, "gzip", "br")},
		"stacked in lines":  {"zstd\r\nContent-Encoding: gzip", compress(t, plain, "zstd", "gzip")},
		"label repeated":    {"gzip, gzip", compress(t, plain, "gzip")},
		"charset":           {"UTF-8", plain},
		"charset and gzip":  {"UTF-8, gzip", compress(t, plain, "gzip")},
		"plain as gzip":     {"gzip", plain},
		"plain as deflate":  {"deflate", plain},
		"plain as br":       {"br", plain},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, request := newSink(), get("/")
			request.Answer = s.answer
			outcome := fetchEncoded(t, c.coding, c.body, request)
			require.NoError(t, outcome.Err)
			want := `{"name":"Jörg","token":"[redacted]"}`
			require.Equal(t, want, string(outcome.Body))
			require.True(t, outcome.Scrubbed)
			require.Empty(t, outcome.Headers, "Content-Encoding is removed")
			require.Equal(t, egress.ContentDigest([]byte(plain)), outcome.Digest)
			require.NoError(t, outcome.Stream.Wait())
			require.Equal(t, want, s.text(), "streamed")
		})
	}
}

func TestBogusEncodingKeepsABinaryBody(t *testing.T) {
	t.Parallel()
	outcome := fetchEncoded(t, "binary", "\x89PNG\x00\x01", get("/"))
	require.NoError(t, outcome.Err)
	require.Equal(t, "\x89PNG\x00\x01", string(outcome.Body))
}

func TestEveryEncodingHandlesEmptyLargeAndCutBodies(t *testing.T) {
	t.Parallel()
	for _, coding := range []string{"gzip", "deflate", "br", "zstd"} {
		for _, body := range []string{"", compress(t, "", coding)} {
			outcome := fetchEncoded(t, coding, body, get("/"))
			require.NoError(t, outcome.Err, coding)
			require.Empty(t, outcome.Body, coding)
		}

		large := strings.Repeat("0123456789", 100_000)
		s, request := newSink(), get("/")
		request.Answer = s.answer
		outcome := fetchEncoded(t, coding, compress(t, large, coding), request)
		require.Equal(t, egress.ErrorTooLarge, outcome.ErrorClass, coding)
		require.Equal(t, large[:4096], string(outcome.Body), coding)
		require.NoError(t, outcome.Stream.Wait(), coding)
		require.Len(t, s.text(), len(large), "%s: the stream is not limited", coding)

		whole := compress(t, `{"token":"`+canary+`"}`, coding)
		for n := 1; n < len(whole); n += 3 {
			outcome = fetchEncoded(t, coding, whole[:n], get("/"))
			require.True(t, outcome.Truncated, "%s cut at %d: %q", coding, n, outcome.Body)
			require.NotContains(t, string(outcome.Body), canary[:8], coding)
		}
	}
}

func TestUndecodableResponseIsWithheld(t *testing.T) {
	t.Parallel()
	for coding, body := range map[string]string{
		"compress":                     "\x1f\x9d\x90abc",
		"gzip":                         compress(t, canary, "deflate"),
		"gzip, gzip, gzip, gzip, gzip": compress(t, canary, "gzip", "gzip", "gzip", "gzip", "gzip"),
	} {
		outcome := fetchEncoded(t, coding, body, get("/"))
		require.Equal(t, egress.Answered, outcome.Kind, coding)
		require.Equal(t, egress.ErrorEncoded, outcome.ErrorClass, coding)
		require.True(t, outcome.Truncated, coding)
		require.Empty(t, outcome.Body, coding)
	}
}

type signalWriter chan string

func (s signalWriter) Write(p []byte) (int, error) {
	s <- string(p)
	return len(p), nil
}

func TestCompressedEventIsStreamedBeforeTheResponseEnds(t *testing.T) {
	t.Parallel()
	for _, coding := range []string{"gzip", "deflate", "br", "zstd"} {
		received := make(signalWriter, 16)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Encoding", coding)
			out := compressor(t, coding, w)
			_, _ = io.WriteString(out, "data: 1\n\n")
			_, _ = out.Flush(), http.NewResponseController(w).Flush()
			select {
			case first := <-received:
				_, _ = io.WriteString(out, "echo "+first)
			case <-r.Context().Done():
			}
			_ = out.Close()
		}))
		t.Cleanup(server.Close)
		base, err := url.Parse(server.URL)
		require.NoError(t, err)
		request := get("/")
		request.Answer = func(int, []egress.Header, int64) io.Writer { return received }
		outcome := newExecutor(t, egress.Policy{}).Do(t.Context(), egress.Upstream{BaseURL: base, Credentials: canaryCredentials()}, request, nil)
		require.Equal(t, "data: 1\n\necho data: 1\n\n", string(outcome.Body), coding)
		require.NoError(t, outcome.Stream.Wait(), coding)
	}
}

func TestWildcardKeepsResponseHeaders(t *testing.T) {
	t.Parallel()
	server := serveRaw(t, answer("HTTP/1.1 200 OK\r\nX-Amz-Version-Id: 7\r\nSet-Cookie: a=b\r\nServer: s\r\nContent-Length: 0\r\n\r\n"))
	upstream := egress.Upstream{BaseURL: server.url(""), ResponseHeaders: []string{"x-amz-*", "set-*"}}
	require.Equal(t, []egress.Header{{"X-Amz-Version-Id", "7"}}, newExecutor(t, egress.Policy{}).Do(t.Context(), upstream, get("/"), nil).Headers)
}
