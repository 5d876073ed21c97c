package api_test

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/policy"
)

const presetConfiguration = `
callers:
  - {name: payroll, key_sha256: KEY_HASH, owners: [ana], upstreams: [generic, stripe, github, gitlab, openai, anthropic, aws, kubernetes, narrow, vault, small]}
  - {name: other, key_sha256: OTHER_HASH, owners: [ana], upstreams: [stripe], limits: {submit: 1/h}}
people: [{name: ana, email: ana@example.com}, {name: bo, email: bo@example.com}]
upstreams:
  - {name: generic, preset: generic, base_url: "UPSTREAM/graphql", hold: 0s}
  - {name: stripe, preset: stripe, base_url: "UPSTREAM", hold: 0s, hosts: [stripe.example.com]}
  - {name: github, preset: github, base_url: "UPSTREAM", hold: 0s, hosts: ["stripe.example.com:8443"]}
  - {name: gitlab, preset: gitlab, base_url: "UPSTREAM", hold: 0s}
  - {name: openai, preset: openai, base_url: "UPSTREAM", hold: 0s}
  - {name: anthropic, preset: anthropic, base_url: "UPSTREAM", hold: 0s}
  - {name: aws, preset: aws, base_url: "UPSTREAM", hold: 0s}
  - {name: vault, preset: generic, base_url: "UPSTREAM", key_from: [x-vault-token], error_format: vault, max_body: 3MiB}
  - {name: small, base_url: "UPSTREAM", max_body: 1KiB}
  - {name: kubernetes, preset: kubernetes, base_url: "UPSTREAM", hold: 0s}
  - {name: narrow, preset: anthropic, base_url: "UPSTREAM", request_headers: [accept], paths: []}
rules:
  - {name: closed, match: {path: /closed}, action: deny, reason: not today}
  - {name: ask, match: {path: /ask}, stages: [{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]}
  - {name: rest, match: {}, action: allow}
`

func setupPresets(t *testing.T) *frontWorld {
	t.Helper()
	key, hash, err := policy.NewKey()
	require.NoError(t, err)
	other, otherHash, err := policy.NewKey()
	require.NoError(t, err)
	w := &frontWorld{got: make(chan arrived, 100), answers: make(chan http.HandlerFunc, 100)}
	upstream := httptest.NewServer(http.HandlerFunc(w.answer))
	t.Cleanup(upstream.Close)
	config := parseConfig(t, strings.NewReplacer("KEY_HASH", hash, "OTHER_HASH", otherHash, "UPSTREAM", upstream.URL).Replace(presetConfiguration))
	w.bundle = (&holdWorld{pool: dbtest.Pool(t)}).startProcess(t, config).bundle
	w.upstream, w.key, w.other = upstream.URL, key, other
	return w
}

// sendLines writes a request exactly as given. It adds a Host header if there is none.
func (w *frontWorld) sendLines(t *testing.T, method, target string, lines ...string) reply {
	t.Helper()
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", strings.TrimPrefix(w.url, "http://"))
	require.NoError(t, err)
	defer conn.Close() //nolint:errcheck // read to the end
	head := strings.Join(append(lines, ""), "\r\n")
	if !strings.Contains(head, "Host: ") {
		head += "Host: countersign.example.com\r\n"
	}
	_, err = fmt.Fprintf(conn, "%s %s HTTP/1.1\r\n%s\r\n", method, target, head)
	require.NoError(t, err)
	res, err := http.ReadResponse(bufio.NewReader(conn), &http.Request{Method: method})
	require.NoError(t, err)
	defer res.Body.Close() //nolint:errcheck // read to the end
	return reply{status: res.StatusCode, header: res.Header, raw: readAll(t, res.Body)}
}

// keyLine returns the header in which a preset's usual SDK sends a key.
func keyLine(preset, key string) string {
	switch preset {
	case "github":
		return "Authorization: token " + key
	case "gitlab":
		return "PRIVATE-TOKEN: " + key
	case "anthropic":
		return "X-Api-Key: " + key
	case "aws":
		return "Authorization: AWS4-HMAC-SHA256 Credential=" + key + "/20260101/eu-west-1/s3/aws4_request, SignedHeaders=host, Signature=00"
	case "generic":
		return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(key+":"))
	}
	return "Authorization: Bearer " + key
}

// errorShapes match the body of an error in each preset's format.
var errorShapes = map[string]string{
	"generic":    `"code":"\w+"`,
	"stripe":     `^\{"error":\{"code":"countersign_\w+","message":"Countersign: .+","type":"\w+"\}\}$`,
	"github":     `^\{"code":"countersign_\w+","message":"Countersign: .+","status":"\d+"\}$`,
	"gitlab":     `^\{"message":"Countersign: .+"\}$`,
	"openai":     `^\{"error":\{"code":"countersign_\w+","message":"Countersign: .+","param":null,"type":"\w+"\}\}$`,
	"anthropic":  `^\{"error":\{"message":"Countersign: .+","type":"\w+"\},"request_id":"\w+","type":"error"\}$`,
	"aws":        `<Error><Code>\w+</Code><Message>Countersign: .+</Message>`,
	"kubernetes": `^\{"apiVersion":"v1","code":\d+,"kind":"Status","message":"Countersign: .+","metadata":\{\},"reason":"\w+","status":"Failure"\}$`,
}

func TestE2EPresets(t *testing.T) { //nolint:tparallel // the subtests share one upstream
	t.Parallel()
	w := setupPresets(t)
	bearer := "Authorization: Bearer " + w.key

	t.Run("TakeTheKeyWhereTheSDKPutsIt", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		for preset := range errorShapes {
			requireTheirs(t, w.sendLines(t, "GET", "/proxy/"+preset+"/a", keyLine(preset, w.key)))
			got := w.arrival(t)
			require.NotContains(t, fmt.Sprint(got), w.key, preset)
			require.NotContains(t, got.header, "Authorization", preset)
		}
	})

	t.Run("RefuseAKeyElsewhere", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		require.Equal(t, http.StatusUnauthorized, w.sendLines(t, "GET", "/v1/tickets", "X-Api-Key: "+w.key).status)
		require.Equal(t, http.StatusUnauthorized, w.sendLines(t, "GET", "/proxy/anthropic/a", bearer, "X-Api-Key: "+w.other).status)
		require.Contains(t, string(w.sendLines(t, "GET", "/proxy/gitlab/a?private_token="+w.key, bearer).raw), "contains your Countersign key")
		w.requireNoCall(t)
	})

	t.Run("WriteEveryErrorInTheirFormat", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		for preset, shape := range errorShapes {
			key, at := keyLine(preset, w.key), "/proxy/"+preset
			waiting := http.StatusFailedDependency
			if preset == "github" {
				waiting = http.StatusBadRequest
			}
			for status, r := range map[int]reply{
				http.StatusBadRequest:            w.sendLines(t, "GET", at+"/a", key, "Countersign-Typo: 1"),
				http.StatusForbidden:             w.sendLines(t, "GET", at+"/closed", key),
				http.StatusMethodNotAllowed:      w.sendLines(t, "TRACE", at+"/a", key),
				http.StatusRequestEntityTooLarge: w.sendLines(t, "PUT", at+"/a", key, "Content-Length: 2000000", "Expect: 100-continue"),
				http.StatusUnprocessableEntity:   w.sendLines(t, "GET", at+"/a/../b", key),
				waiting:                          w.sendLines(t, "POST", at+"/ask", key),
			} {
				require.Equal(t, status, r.status, "%s: %s", preset, r.raw)
				require.Regexp(t, shape, string(r.raw), preset)
				require.Empty(t, r.header.Get("Retry-After"))
				require.NotEqual(t, "true", r.header.Get("Stripe-Should-Retry")+r.header.Get("X-Should-Retry"))
			}
			r := w.sendLines(t, "GET", at+"/a", keyLine(preset, "wrong"))
			require.Contains(t, []int{http.StatusUnauthorized, http.StatusTooManyRequests}, r.status)
			require.Regexp(t, shape, string(r.raw), preset)
		}
		w.requireNoCall(t)
	})

	t.Run("AskForARetryAfterARateLimit", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		w.sendLines(t, "GET", "/proxy/stripe/closed", keyLine("stripe", w.other))
		r := w.sendLines(t, "GET", "/proxy/stripe/closed", keyLine("stripe", w.other))
		require.Equal(t, http.StatusTooManyRequests, r.status)
		require.Equal(t, "true", r.header.Get("Stripe-Should-Retry"))
		require.NotEmpty(t, r.header.Get("Retry-After"))
	})

	t.Run("PutTheMessageOfAHeadErrorInAHeader", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		message, err := url.PathUnescape(w.sendLines(t, "HEAD", "/proxy/aws/closed", keyLine("aws", w.key)).header.Get("Countersign-Message"))
		require.NoError(t, err)
		require.Contains(t, message, "not today")
	})

	t.Run("SendPathsAsWritten", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		for target, want := range map[string]string{
			"/proxy/generic": "/graphql", "/proxy/generic?a=1": "/graphql?a=1", "/proxy/generic/": "/graphql/", "/proxy/github": "/",
			"/proxy/generic/a%2fb//c|d;e=f?": "/graphql/a%2fb//c|d;e=f",
		} {
			id := requireTheirs(t, w.sendLines(t, "GET", target, bearer))
			require.Equal(t, want, w.arrival(t).target)
			w.until(t, id, approvals.Succeeded)
		}
		require.Equal(t, http.StatusUnprocessableEntity, w.sendLines(t, "GET", "/proxy/narrow/a%2Fb", bearer).status)
	})

	t.Run("ForwardMeaningAndDropNoise", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		requireTheirs(t, w.sendLines(t, "GET", "/proxy/aws/a", keyLine("aws", w.key), "X-Amz-Acl: private", "X-Amz-Date: 1", "X-Amz-Security-Token: t"))
		got := w.arrival(t).header
		require.Equal(t, "private", got.Get("X-Amz-Acl"))
		require.Empty(t, got.Get("X-Amz-Date")+got.Get("X-Amz-Security-Token"))

		r := w.sendLines(t, "GET", "/proxy/narrow/a", bearer, "Anthropic-Beta: files")
		require.Contains(t, string(r.raw), "request_headers: [preset, anthropic-beta]")
		w.requireNoCall(t)
	})

	t.Run("RouteByHost", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		w.answers <- func(rw http.ResponseWriter, _ *http.Request) {
			rw.Header().Set("Link", "<"+w.upstream+`/a%2Fb?page=2>; rel="next"`)
			_, _ = io.WriteString(rw, "[]")
		}
		r := w.sendLines(t, "GET", "/v1/tickets", bearer, "Host: Stripe.example.com:8080")
		require.Equal(t, "/v1/tickets", w.arrival(t).target)
		require.Equal(t, `<https://Stripe.example.com:8080/a%2Fb?page=2>; rel="next"`, r.header.Get("Link"), "the scheme of the public URL")

		w.sendLines(t, "HEAD", "/healthz", bearer, "Host: stripe.example.com")
		require.Equal(t, "HEAD", w.arrival(t).method)

		r = w.sendLines(t, "GET", "/closed", bearer, "Host: stripe.example.com:8443")
		require.Regexp(t, errorShapes["github"], string(r.raw), "an entry with the port wins")
		require.Empty(t, r.header.Get("Link"))
	})
}
