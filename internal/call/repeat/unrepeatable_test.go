package repeat_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/repeat"
)

func TestUnrepeatable(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ method, query, body, want string }{
		{"POST", "uploadId=a", `<CompleteMultipartUpload xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`, "multipart upload"},
		{"PUT", "partNumber=1&uploadId=a", "bytes", "multipart upload"},
		{"POST", "", `{"kind":"Secret","type":"helm.sh/release.v1"}`, "Helm"},
		{"PATCH", "", `{"spec":{"template":{"metadata":{"annotations":{"kubectl.kubernetes.io/restartedAt":"2026-03-02T12:00:00Z"}}}}}`, "rollout restart"},
		{"POST", "uploads", "", ""},
		{"POST", "uploadId=a", `{"title":"another API"}`, ""},
		{"PUT", "", "<CompleteMultipartUpload>", ""},
		{"PATCH", "", `{"spec":{"replicas":2}}`, ""},
	} {
		got := repeat.Unrepeatable(approvals.Call{Method: c.method, Query: c.query, Body: []byte(c.body)})
		require.Contains(t, got, c.want)
		require.Equal(t, c.want == "", got == "", "%+v", c)
	}
}
