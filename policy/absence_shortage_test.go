package policy_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

func twoApprovers(t *testing.T, pairs ...string) *policy.Config {
	t.Helper()
	text := strings.NewReplacer(pairs...).Replace(`
slack: {app_id: A0APP0001, bot_token: env:X, signing_secrets: [env:X], team_ids: [T0TEAM001], channel: C0X}
people: [{name: ana, slack: U0ANA0001}, {name: bo, slack: U0BO00001}, {name: chen, slack: U0CHEN001}, {name: dev, slack: U0DEV0001}]
callers: [{name: bot, key_sha256: env:X, upstreams: [billing], owners: [ana]}]
upstreams: [{name: billing, base_url: "https://billing.internal"}]
delegates: {bo: dev}
rules:
  - {name: both, match: {path: /a}, stages: [{name: s, need: [{from: [bo, chen], approvals: 2}]}]}
  - {name: either, match: {path: /b}, stages: [{name: s, need: [{from: [bo, chen], approvals: 1}]}]}
`)
	c, err := policy.Parse("test.yaml", []byte(text), func(string) string { return strings.Repeat("ab", 32) })
	require.NoError(t, err)
	return c
}

func TestAdviceNamesTheRuleThatAnAbsenceLeavesShort(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		from, to string
		short    bool
	}{
		"OutsideDelegate":     {"bo: dev", "bo: dev", false},
		"DelegateApprovesToo": {"bo: dev", "bo: chen", true},
		"DelegateIsAnOwner":   {"bo: dev", "U0BO00001: ana", true},
		"ConfiguredAbsence":   {"name: bo,", "name: bo, away: {from: 2999-01-01, until: 2999-02-01},", true},
		"PastAbsence":         {"name: bo,", "name: bo, away: {until: 2001-02-01},", false},
	} {
		config := twoApprovers(t, c.from, c.to)
		advice := fmt.Sprint(config.Advice())
		require.Equal(t, c.short, strings.Contains(advice, "while bo is away, too few approvers are left for rule both,"), "%s: %s", name, advice)
		require.NotContains(t, advice, "rule either", name)
		require.NotContains(t, fmt.Sprint(config.Warnings()), "is away", "--strict must accept the file")
	}
}

func TestAbsenceIsShortOnlyWhileTheDelegateIsAwayToo(t *testing.T) {
	t.Parallel()
	config := twoApprovers(t, "name: dev", "name: dev, away: {from: 2027-07-10, until: 2027-07-20}")
	july := func(day int) time.Time { return time.Date(2027, 7, day, 0, 0, 0, 0, time.UTC) }
	require.Empty(t, config.ShortWhileAway("bo", approvals.Absence{From: july(1), Until: july(10)}))
	require.Equal(t, []string{"rule both"}, config.ShortWhileAway("bo", approvals.Absence{From: july(1), Until: july(15)}))
}
