//nolint:staticcheck // AWS has deprecated its error parsers, but they are still the only ones that can be called alone
package preset_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws/protocol/ec2query"
	"github.com/aws/aws-sdk-go-v2/aws/protocol/restjson"
	awsxml "github.com/aws/aws-sdk-go-v2/aws/protocol/xml"
	"github.com/aws/smithy-go/encoding/cbor"
	"github.com/stretchr/testify/require"

	"countersign/internal/call/preset"
)

const message = `denied: <"é"> & more`

func awsError(t *testing.T, service string, e preset.Error, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
	r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=csk_1/20260101/eu-west-1/"+service+"/aws4_request, SignedHeaders=host, Signature=00")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1]) //nolint:gosec // names and values come in pairs
	}
	w := httptest.NewRecorder()
	w.Body.Write(preset.Render("aws", w.Header(), e, r))
	return w
}

// The decoders are those of the AWS SDK for Go.
func TestAWSErrorsFitTheProtocolOfTheRequest(t *testing.T) {
	t.Parallel()
	denied := preset.Error{Status: http.StatusForbidden, Code: "denied", Message: message, RequestID: "r1"}
	want := awsxml.ErrorComponents{Code: "CountersignDenied", Message: message, RequestID: "r1"}
	const form = "application/x-www-form-urlencoded"

	s3, err := awsxml.GetErrorResponseComponents(awsError(t, "s3", denied, "Content-Type", form).Body, true)
	require.NoError(t, err)
	require.Equal(t, want, s3)

	iam, err := awsxml.GetErrorResponseComponents(awsError(t, "iam", denied, "Content-Type", form).Body, false)
	require.NoError(t, err)
	require.Equal(t, want, iam)

	ec2, err := ec2query.GetErrorResponseComponents(awsError(t, "ec2", denied, "Content-Type", form).Body)
	require.NoError(t, err)
	require.Equal(t, want, awsxml.ErrorComponents(ec2))

	code, text, err := restjson.GetErrorInfo(json.NewDecoder(awsError(t, "dynamodb", denied, "X-Amz-Target", "DeleteTable").Body))
	require.NoError(t, err)
	require.Equal(t, []string{want.Code, message}, []string{code, text})

	value, err := cbor.Decode(awsError(t, "monitoring", denied, "Smithy-Protocol", "rpc-v2-cbor").Body.Bytes())
	require.NoError(t, err)
	require.Equal(t, cbor.Map{"__type": cbor.String(want.Code), "message": cbor.String(message)}, value)
}

func TestAWSRateLimitHasACodeThatSDKsRetry(t *testing.T) {
	t.Parallel()
	limited := preset.Error{Status: http.StatusTooManyRequests, Code: "quota_exceeded", Retry: true}
	require.Contains(t, awsError(t, "s3", limited).Body.String(), "<Code>SlowDown</Code>")
	require.Equal(t, "Throttling", awsError(t, "lambda", limited).Header().Get("X-Amzn-Errortype"))
}

func TestGitGetsErrorsInItsOwnProtocol(t *testing.T) {
	t.Parallel()
	const push, fetch = "application/x-git-receive-pack-request", "application/x-git-upload-pack-request"
	for name, c := range map[string]struct {
		method, target, contentType string
		status, wantStatus          int
		want                        string
	}{
		"discovery":      {"GET", "/a.git/info/refs?service=git-receive-pack", "", 403, 403, "no [2J\n"},
		"push":           {"POST", "/a.git/git-receive-pack", push, 403, 200, "000b\x03no [2J"},
		"fetch":          {"POST", "/a.git/git-upload-pack", fetch, 403, 200, "000eERR no [2J"},
		"sign-in":        {"POST", "/a.git/git-receive-pack", push, 401, 401, "no [2J\n"},
		"another client": {"POST", "/a.git/git-receive-pack", "application/json", 403, 403, ""},
		"another path":   {"POST", "/uploads", push, 403, 403, ""},
	} {
		r := httptest.NewRequestWithContext(t.Context(), c.method, c.target, nil)
		r.Header.Set("Content-Type", c.contentType)
		status, body := preset.RenderGit(http.Header{}, preset.Error{Status: c.status, Message: "no\x1b[2J"}, r)
		require.Equal(t, []any{c.wantStatus, c.want}, []any{status, string(body)}, name)
	}
}
