package render_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	slackgo "github.com/slack-go/slack"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/mcp/toolcall"
	"countersign/internal/slack/render"
)

// inOrder returns the text of blocks as it is read.
func inOrder(t *testing.T, blocks []slackgo.Block) string {
	t.Helper()
	paragraphs, err := describe.Transcript(render.Message{Blocks: blocks}.JSON())
	require.NoError(t, err)
	return strings.Join(paragraphs, "\n")
}

func withAccept(value string) func(*approvals.Submission, *approvals.Plan) {
	return func(s *approvals.Submission, _ *approvals.Plan) {
		s.Call.Headers = []approvals.Header{{Name: "Accept", Value: value}, {Name: "Content-Type", Value: "application/json"}}
	}
}

func TestRoutineDetailsAreOnlyInTheFullView(t *testing.T) {
	t.Parallel()
	for _, v := range []render.View{refundView(t, "{"+refundFields+"}", withAccept("*/*")), pendingView(t, withAccept("*/*"))} {
		card, full := inOrder(t, render.Card(v).Blocks), string(render.NewReview(v).JSON())
		for _, detail := range []string{v.Fingerprint, "Accept: */*", v.Ticket.Callback.URL} {
			require.NotContains(t, card, detail)
			require.Contains(t, full, detail)
		}
		for _, needed := range []string{v.Ticket.Call.Path, "Customer asked for erasure", "payroll-bot", "waiting for"} {
			require.Contains(t, card, needed)
		}
	}
	require.Contains(t, inOrder(t, render.Card(refundView(t, "{}", withAccept("text/csv"))).Blocks), "Accept: text/csv")
}

func TestCardSaysThatAnAgentMadeTheCall(t *testing.T) {
	t.Parallel()
	v := pendingView(t, nil)
	require.NotContains(t, inOrder(t, render.Card(v).Blocks), "agent")
	v.Ticket.Metadata = toolcall.AgentMetadata()
	require.Contains(t, inOrder(t, render.Card(v).Blocks), "*payroll-bot* (an AI agent)")
	require.Contains(t, string(render.NewRow(v).Message().JSON()), "by an AI agent")
}

func TestPreviewCardShowsEachValueOnceAndKeepsIt(t *testing.T) {
	t.Parallel()
	withPreview := func(v render.View) render.View {
		v.Ticket.Plan.Preview = &approvals.PreviewRequest{Path: "/customers/42"}
		v.Ticket.Preview = &approvals.Preview{Compared: true, Changes: []approvals.FieldChange{
			{Name: "plan", Old: `"starter"`, New: `"<gold>"`}, {Name: "note", Old: `"a"`, New: `"was cu…`},
		}}
		v.Ticket = v.Ticket.ForApprovers()
		return v
	}
	v := pendingView(t, withBody(`{"plan":"\u003cgold\u003e","note":"was cut short","seats":5}`))
	card := inOrder(t, render.Card(withPreview(v)).Blocks)
	require.Equal(t, 1, strings.Count(card, "gold"))
	require.Contains(t, card, `note: "was cut short"`)
	require.Contains(t, card, "seats: 5", "it does not change, but it is sent")

	closed := inOrder(t, render.Card(withPreview(viewOf(approved(t, v.Ticket, "bo", "chen"), 0))).Blocks)
	require.Contains(t, closed, `plan: "starter" → "<gold>"`)
	require.Contains(t, closed, "Customer asked for erasure")
}

func TestSimilarDialogLeadsWithTheScope(t *testing.T) {
	t.Parallel()
	v := refundView(t, "{"+refundFields+"}", nil)
	v.GrantOffer = &approvals.GrantOffer{MaxDuration: 30 * time.Minute, MaxCalls: 5}
	v.Ticket.Plan.Grants, v.Matches = v.GrantOffer, "POST or PUT /refunds/{id}"
	v.Pinned = []approvals.PinnedValue{{Field: "body.customer", Value: `"cus_7"`}, {Field: "query.n", Value: "3", AtMost: true}}
	m := render.SimilarModal(render.NewReview(v), reviewHandle, 1, render.ReviewApprove)
	require.NoError(t, render.LintModal(m))
	require.Equal(t, "Approve similar calls", m.Title.Text)
	require.Equal(t, `Similar calls: POST or PUT /refunds/{id} on billing-admin, from payroll-bot, under rule delete-customer
Only if: customer is "cus_7"
and: n in the query is at most 3
May differ: any id in the path, any amount, any charge, and any other value`, inOrder(t, m.Blocks.BlockSet[:1]))
	choice := m.Blocks.BlockSet[1].(*slackgo.InputBlock).Element.(*slackgo.RadioButtonsBlockElement)
	require.Equal(t, "600/5", choice.InitialOption.Value)
	require.Len(t, choice.Options, 2)
	require.Equal(t, 1, strings.Count(inOrder(t, m.Blocks.BlockSet), `"charge"`), "the request is printed once")
}

func TestListHasOneLineARow(t *testing.T) {
	t.Parallel()
	for name, titled := range map[string]bool{"with a summary": true, "without one": false} {
		var rows []render.Row
		for i := range 30 {
			rows = append(rows, render.NewRow(refundView(t, fmt.Sprintf(`{"n":%d}`, i), func(s *approvals.Submission, _ *approvals.Plan) {
				if !titled {
					s.Summary = nil
				}
			})))
		}
		m := render.List(pendingView(t, nil), render.ActionApproveBatch, rows, len(rows))
		require.NoError(t, render.LintModal(m), name)
		require.Len(t, m.Blocks.BlockSet, 30+4, name)
		require.Contains(t, inOrder(t, m.Blocks.BlockSet), "why: “Customer asked for erasure”", name)
		require.Contains(t, pretty(t, m), " · n: 29", name)
		require.NotContains(t, pretty(t, render.ClearedList(pendingView(t, nil), render.ActionApproveBatch, rows, len(rows), "1")), "initial_options")
	}
}

func TestRowThatCanBeApprovedHidesNothing(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 900)
	for name, edit := range map[string]func(*approvals.Submission, *approvals.Plan){
		"field":  withBody(`{"a":"` + long + `canary"}`),
		"text":   withBody(long + "canary"),
		"query":  func(s *approvals.Submission, _ *approvals.Plan) { s.Call.Query = long + "canary" },
		"header": withAccept("canary"),
		"why":    func(s *approvals.Submission, _ *approvals.Plan) { s.Justification = long + "canary" },
		"behalf": func(s *approvals.Submission, _ *approvals.Plan) { s.OnBehalfOf = long[:200] + "canary" },
	} {
		first := refundView(t, "{}", nil)
		rows := []render.Row{render.NewRow(first), render.NewRow(refundView(t, "{}", edit))}
		require.True(t, rows[1].Approvable, name)
		m := render.List(first, render.ActionApproveBatch, rows, 2)
		require.NoError(t, render.LintModal(m), name)
		require.Contains(t, pretty(t, m), "canary", name)
	}
}

func TestLettersThatImitateLatinAreSpelledOut(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"cus_\u0430cme": `cus_\u0430cme`, "cus_\u0430\u0441": `cus_\u0430\u0441`, "\u0430\u0440.com": `\u0430\u0440.com`,
		"g\u03bfod": `g\u03bfod`, "g\u0585od": `g\u0585od`, "\uff41cme": `\uff41cme`, "я\u0430b": `я\u0430b`,
	} {
		require.Equal(t, want, describe.Spelled(text))
	}
	for _, text := range []string{"Вера", "МОСКВА", "SMS-сервер", "id_иван", "с Anna и Олей", "5 μm", "Αθήνα", "Müller", `one\nВера`, "ＡＢＣ商事"} {
		require.Equal(t, text, describe.Spelled(text))
	}
	for _, body := range []string{"{\"to\":\"cus_\u0430cme\"}", `{"to":"cus_\u0430cme"}`} {
		require.Contains(t, shownRequest(render.Card(pendingView(t, withBody(body)))), `cus_\u0430cme`)
	}
	titled := refundView(t, "{}", func(s *approvals.Submission, _ *approvals.Plan) { s.Summary.Title = "Pay cus_\u0430cme" })
	require.Contains(t, render.Card(titled).Text, `Pay cus_\u0430cme`)
}

func TestDeniedCardNamesItsDenierOnce(t *testing.T) {
	t.Parallel()
	ticket := decided(t, submitted(t, submission(), plan()), "bo", approvals.Approve, "fine by me")
	ticket = decided(t, ticket, "chen", approvals.Deny, "not before the audit")
	text := runText(t, render.Card(viewOf(ticket, 0)))
	require.Equal(t, 1, strings.Count(text, "U02CHEN"), text)
	requireInOrder(t, text, "“not before the audit”", "Denied by <@U02CHEN>", "<@U02BO> had approved")
}

func TestOpenCardWithoutASummaryHasItsPathOnce(t *testing.T) {
	t.Parallel()
	card := inOrder(t, render.Card(pendingView(t, nil)).Blocks)
	require.Equal(t, 1, strings.Count(card, "/customers/42"), card)
	requireInOrder(t, card, "DELETE billing-admin /customers/42?hard=true", `"gdpr erasure"`, "to https://billing.internal/v1")

	long := "/customers/" + strings.Repeat("4", 100)
	card = inOrder(t, render.Card(pendingView(t, func(s *approvals.Submission, _ *approvals.Plan) { s.Call.Path = long })).Blocks)
	require.Contains(t, card, "DELETE https://billing.internal/v1"+long+"?hard=true", "the headline cannot hold it")
}

func TestFinishedCardHasTwoLinesOrKeepsItsCall(t *testing.T) {
	t.Parallel()
	open := refundView(t, "{"+refundFields+"}", func(s *approvals.Submission, _ *approvals.Plan) { s.Callback = nil })
	v := viewOf(finished(t, executing(t, approved(t, open.Ticket, "bo", "chen")), answered(200, true)), 0)
	lines := strings.Split(inOrder(t, render.Card(v).Blocks), "\n")
	require.Len(t, lines, 2)
	require.Equal(t, "✅ Succeeded: "+refundTitle+" · Charge: ch_1", lines[0])
	require.Contains(t, lines[1], "Approved by <@U02BO> and <@U02CHEN> · for *payroll-bot*")

	v = states(t)["succeeded"]
	require.NotContains(t, inOrder(t, render.Card(v).Blocks), "gdpr erasure")
	v.PublicURL = ""
	require.Contains(t, inOrder(t, render.Card(v).Blocks), "gdpr erasure")
}

func TestCardWaitsForTheRequesterWhileAQuestionIsOpen(t *testing.T) {
	t.Parallel()
	require.Contains(t, inOrder(t, render.Card(states(t)["needs_info"]).Blocks), "waiting for the requester's answer")
}
