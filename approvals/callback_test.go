package approvals_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestTextResponseStaysText(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"text/plain", `1.10`, `"1.10"`},
		{"text/plain", `4812e05`, `"4812e05"`},
		{"text/html", `1234567890123456789`, `"1234567890123456789"`},
		{"text/plain", ` {"a":1}`, ` {"a":1}`},
		{"text/plain", `[1]`, `[1]`},
		{"application/vnd.api+JSON", `1.10`, `1.10`},
	} {
		r := approvals.Result{Headers: []approvals.Header{{Name: "Content-Type", Value: c[0]}}, Body: []byte(c[1])}
		require.Equal(t, c[2], string(r.Render().Body))
	}
}
