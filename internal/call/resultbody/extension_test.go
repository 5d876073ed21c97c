package resultbody_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/resultbody"
)

func TestExtensionNamesWhatTheFileHolds(t *testing.T) {
	t.Parallel()
	const binary = "\x1f\x8b\x08\x00"
	for _, c := range []struct{ media, encoding, body, want string }{
		{"text/csv", "gzip", binary, ".csv.gz"},
		{"text/csv", "gzip", "a,b", ".csv"},
		{"text/html", "GZIP, br", binary, ".gz.br"},
		{"application/vnd.openxmlformats-officedocument.wordprocessingml.document", "", binary, ".docx"},
		{"text/plain; charset=latin1", "identity", "M\xfcller", ".txt"},
		{"image/svg+xml", "", "<svg/>", ".txt"},
		{"application/vnd.ms-excel", "", binary, ".bin"},
		{"", "", "{}", ".json"},
	} {
		headers := []approvals.Header{{Name: "Content-Encoding", Value: c.encoding}, {Name: "Content-Type", Value: c.media}}
		require.Equal(t, c.want, resultbody.Extension(approvals.Result{Headers: headers, Body: []byte(c.body)}), c)
	}
}
