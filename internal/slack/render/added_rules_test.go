package render_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
)

func TestCardSaysWhichRuleWasAdded(t *testing.T) {
	t.Parallel()
	p := plan()
	p.Reason = `Rule "refund" was added: it matches /a/*b*/refund, which is how a server may read the path.`
	tr, err := approvals.Submit(submission(), p, directory(), start)
	v := viewOf(next(t, tr, err), 0)
	for _, m := range []render.Message{render.Card(v), render.NewRow(v).Message()} {
		requireInOrder(t, runText(t, m), "More than one rule applies", p.Reason)
		require.NotContains(t, strings.Join(textsOf(t, m.Blocks).mrkdwn, ""), "*b*")
	}
}

func TestARevocationsReasonIsNotFormatted(t *testing.T) {
	t.Parallel()
	ticket := runTicket(t, deployRequest, nil)
	ticket.Plan.Run = nil
	ticket.Grant = &approvals.Grant{ID: ticket.ID, Ended: &approvals.GrantEnd{State: approvals.GrantRevoked, By: "bo", Reason: "x *b* y"}}
	v := viewOf(ticket, 0)
	for _, m := range []render.Message{render.GrantEnded(v), render.AskedAgain(v, "x *b* y")} {
		require.Contains(t, runText(t, m), "`x *b* y`")
	}
}
