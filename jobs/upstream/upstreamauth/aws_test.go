package upstreamauth_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/egress"
	"countersign/jobs/upstream/upstreamauth"
)

const awsKeys = `aws: {region: us-east-1, service: s3, access_key_id: AKIAIOSFODNN7EXAMPLE, secret_access_key: env:KEY` //nolint:gosec // not a real credential

// The requests and signatures are the examples in Amazon's S3 API reference. They are signed, not sent.
func TestAWSSignatureMatchesPublishedExamples(t *testing.T) {
	t.Parallel()
	source := upstreamauth.New(nil, func() time.Time { return time.Date(2013, 5, 24, 0, 0, 0, 0, time.UTC) })
	const base = "https://examplebucket.s3.amazonaws.com"
	auth, _ := source.Cached(load(t, base, awsKeys+"}", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"))
	for _, tt := range []struct {
		method, target, body, want string
		header                     http.Header
	}{
		{"GET", "/test.txt", "", "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41", http.Header{"Range": {"bytes=0-9"}}},
		{"GET", "/?lifecycle", "", "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543", http.Header{}},
		{"GET", "/?prefix=J&max-keys=2", "", "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7", http.Header{}},
		{
			"PUT", "/test$file.text", "Welcome to Amazon S3.", "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd",
			http.Header{"Date": {"Fri, 24 May 2013 00:00:00 GMT"}, "X-Amz-Storage-Class": {"REDUCED_REDUNDANCY"}},
		},
	} {
		req := httptest.NewRequestWithContext(t.Context(), tt.method, base+tt.target, nil)
		req.Header = tt.header
		_, err := auth.Authenticate(req, []byte(tt.body))
		require.NoError(t, err)
		require.Contains(t, req.Header.Get("Authorization"), "Signature="+tt.want, tt.target)
		require.Equal(t, tt.target, req.URL.RequestURI(), "the approved path and query are sent")
	}
}

func TestAWSSignsTheFinalRequest(t *testing.T) {
	t.Parallel()
	g := newGate(t, awsKeys+"}", secret)
	outcome := g.do(egress.Request{Method: http.MethodPut, Path: "/a", Body: []byte("x"), IdempotencyKey: "k", Receipt: func() string { return "r" }})
	signed, signature, _ := strings.Cut(g.upstream.last().Header.Get("Authorization"), ", Signature=")
	require.Contains(t, signed, "content-length;countersign-receipt;host;idempotency-key;x-amz-content-sha256;x-amz-date")
	require.NotContains(t, string(outcome.Body), signature)
}

func TestAWSChunkedBodies(t *testing.T) {
	t.Parallel()
	g := newGate(t, awsKeys+"}", secret)
	put := func(body string) egress.Outcome {
		headers := []egress.Header{{Name: "Content-Encoding", Value: "aws-chunked"}}
		return g.do(egress.Request{Method: http.MethodPut, Path: "/a", Headers: headers, Body: []byte(body)})
	}
	require.NoError(t, put("1\r\nx\r\n0\r\n\r\n").Err)
	require.Equal(t, "STREAMING-UNSIGNED-PAYLOAD-TRAILER", g.upstream.last().Header.Get("X-Amz-Content-Sha256"))
	require.ErrorContains(t, put("1;chunk-signature=00\r\nx\r\n").Err, "turn off chunked payload signing")
	require.Len(t, g.upstream.requests(), 1)
}

func TestS3ObjectKeepsItsEncodingAndLength(t *testing.T) {
	t.Parallel()
	var object bytes.Buffer
	require.NoError(t, gzip.NewWriter(&object).Close())
	store := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		w.Header().Set("Content-Length", strconv.Itoa(object.Len()))
		w.Header().Set("Etag", `"1"`)
		_, _ = w.Write(object.Bytes())
	})
	g := newGate(t, awsKeys+"}", secret)
	g.config = load(t, store.URL, awsKeys+"}", secret)
	var length int64
	outcome := g.do(egress.Request{Method: http.MethodGet, Path: "/a", Answer: func(_ int, _ []egress.Header, n int64) io.Writer {
		length = n
		return io.Discard
	}})
	require.NoError(t, outcome.Stream.Wait())
	require.Equal(t, object.Bytes(), outcome.Body)
	require.EqualValues(t, object.Len(), length)
}

// awsServices is a mock of STS, IMDSv2 and the container credentials service.
func awsServices(t *testing.T) *mock {
	t.Helper()
	keys := func(name string) http.HandlerFunc {
		return respond(http.StatusOK, fmt.Sprintf(
			`{"Code": "Success", "AccessKeyId": "%s", "SecretAccessKey": "%[1]s-secret", "Token": "%[1]s-session", "Expiration": "2100-01-01T00:00:00Z"}`, name))
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /", func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, `<%sResponse><%[1]sResult><Credentials><AccessKeyId>ROLE</AccessKeyId><SecretAccessKey>ROLE-secret</SecretAccessKey>
<SessionToken>ROLE-session</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></%[1]sResult></%[1]sResponse>`, r.FormValue("Action"))
	})
	mux.HandleFunc("PUT /latest/api/token", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "300")
		_, _ = io.WriteString(w, "imds-token")
	})
	mux.Handle("GET /latest/meta-data/iam/security-credentials/{$}", respond(http.StatusOK, "machine"))
	mux.Handle("GET /latest/meta-data/iam/security-credentials/machine", keys("INSTANCE"))
	mux.Handle("GET /v1/credentials", keys("CONTAINER"))
	return serve(t, mux.ServeHTTP)
}

const (
	awsRole     = `role: "arn:aws:iam::1:role/a", sts_url: "URL"`
	awsMetadata = `metadata_url: "URL"`
)

func awsAuth(service *mock, fields string) string {
	return "aws: {region: eu-west-1, service: sqs, " + strings.ReplaceAll(fields, "URL", service.URL) + "}"
}

func TestAWSKeySources(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ fields, keys, inLastRequest string }{
		{awsRole + ", access_key_id: AKID, secret_access_key: env:SECRET, external_id: ext", "ROLE", "ExternalId=ext&RoleArn=arn%3Aaws%3Aiam%3A%3A1%3Arole%2Fa"},
		{awsRole + ", web_identity_token: env:KEY", "ROLE", "WebIdentityToken=identity"},
		{awsRole + ", " + awsMetadata, "ROLE", "Credential=INSTANCE/"},
		{awsMetadata, "INSTANCE", "imds-token"},
		{awsMetadata + ", container_path: /v1/credentials, container_token: env:KEY", "CONTAINER", "Authorization:[identity]"},
	} {
		service := awsServices(t)
		g := newGate(t, awsAuth(service, tt.fields), "identity")
		got := g.get("/a", tt.keys+"-session")
		require.Regexp(t, "Credential="+tt.keys+`/\d+/eu-west-1/sqs/`, got.Header.Get("Authorization"))
		require.Equal(t, tt.keys+"-session", got.Header.Get("X-Amz-Security-Token"))
		require.Contains(t, fmt.Sprint(service.last().Header, service.last().body), tt.inLastRequest)
		requests := len(service.requests())
		g.get("/a")
		require.Len(t, service.requests(), requests, "the keys are cached")
	}
}

func TestAWSDoesNotRetryOrFallBack(t *testing.T) { //nolint:paralleltest // it sets environment variables
	other := awsServices(t)
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "ENV", "AWS_SECRET_ACCESS_KEY": "env-secret", "AWS_ENDPOINT_URL": other.URL,
		"AWS_EC2_METADATA_SERVICE_ENDPOINT": other.URL, "AWS_CONTAINER_CREDENTIALS_FULL_URI": other.URL + "/v1/credentials",
	} {
		t.Setenv(name, value)
	}
	for _, fields := range []string{awsRole + ", web_identity_token: env:SECRET", awsMetadata, awsMetadata + ", container_path: /v1/credentials"} {
		service := serve(t, respond(http.StatusServiceUnavailable, ""))
		_, err := newGate(t, awsAuth(service, fields), "").signIn()
		require.ErrorContains(t, err, "get a token")
		require.Len(t, service.requests(), 1, fields)
	}
	require.Empty(t, other.requests())
}
