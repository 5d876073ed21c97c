package proxy_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api/proxy"
	"countersign/approvals"
	"countersign/internal/call/callcheck"
)

func TestAReplacedHeaderIsDroppedEvenIfARuleReadsIt(t *testing.T) {
	t.Parallel()
	filter := proxy.HeaderFilter{Allowed: callcheck.Allowlist{Replaced: []string{"X-Mode"}}, ReadByRules: []string{"x-mode"}}
	got := filter.Apply(&http.Request{Header: http.Header{"X-Mode": {"test"}}})
	require.Equal(t, proxy.Filtered{Dropped: []approvals.Header{{Name: "X-Mode", Value: "test"}}}, got)
}
