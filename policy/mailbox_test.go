package policy_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

func TestSecondAddressOfAMailboxIsNotAnotherPerson(t *testing.T) {
	t.Parallel()
	c := enrolledWith(t, enrollingConfig,
		memberWithAddress("U0ANA", "ana@example.com"), memberWithAddress("U1ANA", "ana+x@example.com"),
		memberWithAddress("U0DEE", "Dee+a+b@Example.com"),
		memberWithAddress("U0BO", "bo+x@example.com"), memberWithAddress("U1BO", "bo@example.com"), memberWithAddress("U2BO", "bo+y@example.com"),
		memberWithAddress("U0GUS", "gusg@gmail.com"), memberWithAddress("U1GUS", "gus.g+x@googlemail.com"),
		memberWithAddress("U0DOT", "b.o@example.com"), memberWithAddress("U0ORG", "bo@example.org"),
	)
	require.Equal(t, []string{"ana", "slack:U0DOT", "slack:U0GUS", "slack:U0ORG", "slack:U1BO"}, approvals.Names(c.Directory().Members([]string{"security"})))
	for account, person := range map[string]string{"U1ANA": "ana", "U0DEE": "dee", "U0BO": "slack:U1BO", "U2BO": "slack:U1BO", "U1GUS": "slack:U0GUS"} {
		require.Contains(t, c.EnrollRefusal(account), "as "+person+",")
		_, known := c.Directory().BySlack(account)
		require.False(t, known, "%s cannot decide", account)
	}

	// Before the upgrade, U0BO was a person. A call on its behalf excludes the account that is enrolled now.
	ticket := approvals.Ticket{Caller: "bot", OnBehalfOf: "slack:U0BO", CreatedAt: noon, Call: approvals.Call{Upstream: "billing", Method: "POST", Path: "/x"}}
	require.Contains(t, c.Today(ticket).Excluded, "slack:U1BO")
}

func TestListedPeopleWithOneMailboxAreAWarning(t *testing.T) {
	t.Parallel()
	warnings := func(people string) string {
		c, err := policy.Parse("config.yaml", []byte(strings.Replace(enrollingConfig, "people: [", "people: ["+people+", ", 1)), getenv)
		require.NoError(t, err)
		return c.Warnings().Error()
	}
	require.Contains(t, warnings("{name: dx, email: dee+x@example.com}"), `"dx" and "dee" have the same mailbox`)
	require.NotContains(t, warnings("{name: bo, email: [bo@example.com, bo+x@example.com]}"), "mailbox")
}
