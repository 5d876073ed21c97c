package policy_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/policy"
)

func TestAnnounceNeedsARuleThatDecidesAndATicket(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		"stages: [{name: a, need: [{from: [ana], approvals: 1}]}]": "announce applies only to rules with action",
		"continue: true, sensitive: true":                          "announce applies only to rules with action",
		"action: allow, record: access":                            "a rule with record: access opens none",
	} {
		text := formsWith("rules:\n", "rules:\n  - {name: told, match: {methods: [GET]}, announce: '#security', "+fields+"}\n")
		_, err := policy.Parse(inputs+"config.yaml", []byte(text), getenv)
		require.ErrorContains(t, err, want)
	}
}
