package directory_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/sessions"
	"countersign/jobs/directory"
	"countersign/policy"
)

func inConsole(name string) approvals.Actor {
	return approvals.Actor{Kind: approvals.ActorPerson, Name: name, Via: "console"}
}

func TestUnlinkedAccountIsNotEnrolledAsASecondPerson(t *testing.T) {
	t.Parallel()
	for _, by := range []string{"eve", "dora"} { // an operator's removal also frees the account
		t.Run(by, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			enrolling := strings.Replace(text("", "  - {name: eve, email: eve@example.com}"), "S0ONCALL}", "S0ONCALL, enroll: true}", 1)
			w.config.Store(parse(t, enrolling))
			click := func(s *directory.Source) *policy.Config { return fresh(t, s, []string{"U0ANA", "U0FAY"}, nil) }
			s := w.source()
			require.Equal(t, []string{"ana", "slack:U0FAY"}, oncall(click(s)))

			require.NoError(t, w.store.OfferSlackLink(t.Context(), sessions.SlackAccount{User: "U0FAY", Team: "T0EMULATOR"}, make([]byte, 32), time.Hour))
			link, err := w.store.LinkSlack(t.Context(), make([]byte, 32), "eve", "eve@example.com", inConsole("eve"))
			require.NoError(t, err)
			require.Equal(t, []string{"ana", "slack:U0FAY"}, oncall(click(s)), "an unconfirmed claim takes no one's vote")
			require.NoError(t, w.store.ConfirmSlackLink(t.Context(), link.ID, inConsole("dora")))
			require.Equal(t, []string{"ana", "eve"}, oncall(click(s)))
			require.NoError(t, w.store.EndSlackLink(t.Context(), link.ID, inConsole(by)))

			for _, c := range []*policy.Config{click(s), click(w.source())} {
				require.Equal(t, []string{"ana"}, oncall(c))
				require.Contains(t, c.EnrollRefusal("U0FAY"), "was linked to eve")
				requester, _ := policy.PersonOf(c.Directory(), "slack:U0FAY")
				require.Equal(t, "eve", requester)
			}
			w.config.Store(parse(t, strings.Replace(enrolling, "people:\n", "people:\n  - {name: fay, slack: U0FAY}\n", 1)))
			require.Equal(t, []string{"ana", "fay"}, oncall(click(s)), "the configuration corrects a mistaken link")
		})
	}
}

func TestRevokedPasskeyIsKnownBeforeACallIsSent(t *testing.T) {
	t.Parallel()
	w := setup(t)
	key, err := w.store.AddPasskey(t.Context(), sessions.Passkey{Person: "bo", Label: "key", CredentialID: []byte("1"), Credential: []byte(`{}`)}, inConsole("bo"))
	require.NoError(t, err)
	require.NoError(t, w.store.ConfirmPasskey(t.Context(), key.ID, inConsole("dora")))
	withoutSlack := func(c *directory.Config) {
		c.Client, c.OnCall = nil, func(context.Context, string) ([]string, error) { return nil, nil }
	}
	sending, idle := w.source(withoutSlack), w.source(withoutSlack)
	w.run(idle)
	before := sending.Policy()

	require.NoError(t, w.store.RevokePasskey(t.Context(), key.ID, inConsole("dora")))
	_, err = sending.FreshFor(t.Context(), approvals.Ticket{Decisions: []approvals.Decision{{Person: "bo", Assertion: &approvals.Assertion{}}}})
	require.NoError(t, err)
	require.Equal(t, map[string]bool{"1": true}, sending.Policy().Directory().RevokedPasskeys)
	require.NotSame(t, before, sending.Policy(), "open tickets and grants are checked again")
	dbtest.Eventually(w.t, "an idle process learns it too", func() bool { return idle.Policy().Directory().RevokedPasskeys["1"] })
}
