package audit

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

// Parsers disagree about which of two duplicate keys counts.
func TestColumnWithDuplicateKeyDoesNotMatch(t *testing.T) {
	t.Parallel()
	r := Record{Data: json.RawMessage(`{"comment":"ok","problem":{"code":"a"},"reason":"too late"}`)}
	row := BundleEvent{At: BundleTime(r.At), Prev: r.Prev[:]}
	for column, differs := range map[string]string{
		`{"reason": "too late", "problem": {"code": "a"}, "comment": "ok"}`:                       "",
		`{"reason":"forged","comment":"ok","problem":{"code":"a"},"reason":"too late"}`:           "data",
		`{"comment":"ok","problem":{"code":"forged","code":"a"},"reason":"too late"}`:             "data",
		`{"comment":"ok","problem":{"code":"a"},"reason":"too late","re\u0061son":"too late"}`:    "data",
		`{"comment":"ok","problem":{"code":"a"},"reason":"too late"} {"reason":"something else"}`: "data",
	} {
		row.Data = json.RawMessage(column)
		require.Equal(t, differs, r.differingColumn(row), column)
	}
}
