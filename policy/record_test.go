package policy_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRecordTicketKeepsTheDigest(t *testing.T) {
	t.Parallel()
	digest := func(record string) string {
		return parse(t, map[string]string{"rules": "rules:\n  - {name: reads, match: {methods: [GET]}, action: allow" + record + "}\n"}).Digest
	}
	require.Equal(t, digest(""), digest(", record: ticket"))
	require.NotEqual(t, digest(""), digest(", record: access"))
}
