package render_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/slack/render"
)

var (
	deployCovers = []approvals.RunCover{
		{Rule: "writes", Upstreams: []string{"cluster"}, Methods: []string{"POST", "PUT"}, Path: "/api/{rest...}"},
		{Rule: "uploads", Upstreams: []string{"s3"}, When: "size(body) < 10"},
	}
	deployRequest = approvals.RunRequest{Command: []string{"./deploy.sh", "--note", "a <!channel> b", "it's"}}
	runCaller     = approvals.Actor{Kind: approvals.ActorCaller, Name: "payroll-bot"}
	runStart      = start.Add(17 * time.Minute)
)

func runTicket(t *testing.T, r approvals.RunRequest, covers []approvals.RunCover, redact ...string) approvals.Ticket {
	t.Helper()
	s, p := submission(), plan()
	s.Call, s.Callback, s.OnBehalfOf, s.Justification = r.Call("deploy"), nil, "", "release 4.2"
	p.Rule, p.Redact = "deploy", redact
	p.Run = &approvals.RunScope{Name: "deploy", Covers: covers, MaxDuration: 30 * time.Minute, MaxCalls: 200 * min(len(covers), 1), Digest: "d"}
	tr, err := approvals.Submit(s, p, directory(), start)
	return next(t, tr, err)
}

func startedRun(t *testing.T) approvals.Ticket {
	t.Helper()
	ticket := approved(t, runTicket(t, deployRequest, deployCovers), "bo", "chen")
	tr, err := ticket.StartRun(runCaller, approvals.RunStart{Nonce: "n", Command: deployRequest.Command}, directory(), ticket.Plan, runStart)
	return next(t, tr, err)
}

func runView(ticket approvals.Ticket) render.View {
	v := viewOf(ticket, 0)
	v.Now = runStart
	return v
}

// runText returns a valid message as JSON, in which its texts are in reading order.
func runText(t *testing.T, m render.Message) string {
	t.Helper()
	require.NoError(t, render.Lint(m))
	return strings.NewReplacer(`\u003c`, "<", `\u003e`, ">", `\"`, `"`).Replace(pretty(t, m.Blocks))
}

func requireInOrder(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		require.Contains(t, text, part)
		_, text, _ = strings.Cut(text, part)
	}
}

func TestRunCardLeadsWithWhatIsEnforced(t *testing.T) {
	t.Parallel()
	v := runView(runTicket(t, deployRequest, deployCovers))
	card := render.Card(v)
	requireInOrder(t, runText(t, card), "Approval needed: Run deploy", "Enforced: ", "Up to 200 calls within 30 min",
		"POST, PUT on cluster, path /api/{rest...}", "any method on s3, any path, when size(body) < 10",
		"Command (stated by the requester)", `./deploy.sh --note 'a <!channel> b' "it's"`, "release 4.2")
	require.NotContains(t, strings.Join(textsOf(t, card.Blocks).mrkdwn, ""), "<!channel>")
	require.NotContains(t, runText(t, card), "call is sent")
	require.True(t, render.Offers(v, render.ActionApprove))
}

func TestPlainRunSaysThatItIsNotEnforced(t *testing.T) {
	t.Parallel()
	hash := strings.Repeat("ab", 32)
	request := approvals.RunRequest{Command: []string{"terraform", "apply"}, Files: []approvals.RunFile{{Name: "plan.out", SHA256: hash}}, Show: "- aws_db.main"}
	v := runView(runTicket(t, request, nil))
	card := runText(t, render.Card(v))
	requireInOrder(t, card, "Countersign cannot enforce this run", "the caller reports the outcome", "terraform apply", hash+"  plan.out", "in the full view")
	require.NotContains(t, card, "aws_db")
	require.True(t, render.NeedsReview(v))
	review := render.NewReview(v)
	require.Empty(t, review.Obstacle())
	requireInOrder(t, string(review.JSON()), "Countersign cannot enforce this run", "terraform apply", hash, "- aws_db.main")
}

func TestRunThatDoesNotFitNeedsTheFullView(t *testing.T) {
	t.Parallel()
	var covers []approvals.RunCover
	for i := range 20 {
		covers = append(covers, approvals.RunCover{Rule: fmt.Sprint("r", i), Upstreams: []string{"s3"}, When: strings.Repeat("true && ", 100) + fmt.Sprint("last", i)})
	}
	for last, ticket := range map[string]approvals.Ticket{
		"last19": runTicket(t, deployRequest, covers),
		"--last": runTicket(t, approvals.RunRequest{Command: []string{"sh", strings.Repeat("x", 5000), "--last"}}, deployCovers),
	} {
		v := runView(ticket)
		require.NotContains(t, runText(t, render.Card(v)), last)
		require.False(t, render.Offers(v, render.ActionApprove))
		require.Contains(t, string(render.NewReview(v).JSON()), last)
	}
}

func TestRunRedactsWhatItsConfigurationNames(t *testing.T) {
	t.Parallel()
	v := runView(runTicket(t, approvals.RunRequest{Command: []string{"login", "s3cr3t"}, Show: "s3cr3t"}, nil, "body.command", "body.show"))
	for _, shown := range []string{runText(t, render.Card(v)), string(render.NewReview(v).JSON()), fmt.Sprint(sheetOf(v))} {
		require.Contains(t, shown, "[redacted]")
		require.NotContains(t, shown, "s3cr3t")
	}
	require.Empty(t, render.NewReview(v).Obstacle())
}

func TestRunCardFollowsTheRun(t *testing.T) {
	t.Parallel()
	denied := decided(t, runTicket(t, deployRequest, nil), "bo", approvals.Deny, "no")
	require.Contains(t, runText(t, render.OutcomeNotice(runView(denied))), "The command was not started.")

	ticket := startedRun(t)
	ticket.Grant.Used = 12
	card := render.Card(runView(ticket))
	requireInOrder(t, runText(t, card), "Running: Run deploy", "12 of 200 calls used", "./deploy.sh", "Stop")
	require.Equal(t, []string{render.ActionRevoke}, buttons(card))
	require.NotContains(t, runText(t, card), `"confirm"`, "Stop is one click")

	tr, err := ticket.EndGrant(approvals.Actor{Kind: approvals.ActorPerson, Name: "bo"}, approvals.GrantEnd{State: approvals.GrantRevoked, By: "bo", Reason: "<!here>"}, directory(), runStart)
	ticket = next(t, tr, err)
	card = render.Card(runView(ticket))
	requireInOrder(t, runText(t, card), "Stopping: Run deploy", "No exit status was reported yet", "stopped by bo")
	require.NotContains(t, strings.Join(textsOf(t, card.Blocks).mrkdwn, ""), "<!here>")
	require.Empty(t, buttons(card))

	tr, err = ticket.FinishRun(runCaller, 143, 0, runStart)
	requireInOrder(t, runText(t, render.Card(runView(next(t, tr, err)))), "Failed: Run deploy", "exit status 143", "stopped by bo")
}

func TestRunEndedListsFailuresFirst(t *testing.T) {
	t.Parallel()
	tr, err := startedRun(t).FinishRun(runCaller, 0, 0, runStart)
	var calls []approvals.Ticket
	for i := range 30 {
		calls = append(calls, approvals.Ticket{
			State: approvals.Succeeded, Call: approvals.Call{Upstream: "s3", Method: "PUT", Path: fmt.Sprint("/docs/", max(i, 2))},
			Result: &approvals.ResultSummary{Status: 200},
		})
	}
	calls[29].State, calls[29].Result = approvals.OutcomeUnknown, nil
	requireInOrder(t, runText(t, render.RunEnded(runView(next(t, tr, err)), calls)), "The caller reports exit status 0.",
		"PUT s3 /docs/29 → outcome unknown", "PUT s3 /docs/2 → 200 (3 times)", "… and 18 more calls")
}

func TestRunShowsItsCommandAsAShellWouldReadIt(t *testing.T) {
	t.Parallel()
	const script = "for n in 1 2; do\n  curl -d \"{\\\"n\\\":$n}\" \\\n    $URL; done"
	for word, want := range map[string]string{
		script:                "'" + script + "'",
		"":                    "''",
		"it's":                `"it's"`,
		`echo 'a' "$B"`:       `'echo '\''a'\'' "$B"'`,
		"a\r\nb":              `$'a\r\nb'`,
		"true\n\n \n\nrm 'x'": `$'true\n\n \n\nrm \'x\''`,
	} {
		shown, _ := describe.ShownRun(runTicket(t, approvals.RunRequest{Command: []string{"sh", "-c", word}}, nil))
		require.Equal(t, "sh -c "+want, shown.Command)
	}
	card := render.Card(runView(runTicket(t, approvals.RunRequest{Command: []string{"sh", "-c", script}}, nil)))
	paragraphs, err := describe.Transcript(card.JSON())
	require.NoError(t, err)
	require.Contains(t, paragraphs, "sh -c '"+script+"'")

	shown, _ := describe.ShownRun(runTicket(t, approvals.RunRequest{Command: []string{"ls"}, Files: []approvals.RunFile{{Name: "a\nb", SHA256: "00"}}}, nil))
	require.Equal(t, `SHA-256 00  $'a\nb'`, shown.Files)
}

func TestRunWithVeryManyWordsGetsItsCard(t *testing.T) {
	t.Parallel()
	const words = 50_000
	ticket := runTicket(t, approvals.RunRequest{Command: slices.Repeat([]string{"a"}, words)}, deployCovers)
	shown, _ := describe.ShownRun(ticket)
	require.Len(t, shown.Command, 2*words-1)
	require.Contains(t, runText(t, render.Card(runView(ticket))), "too long to show here")
}

func TestRunsStopReasonStaysText(t *testing.T) {
	t.Parallel()
	const reason = "x *b* _y_ `z`"
	tr, err := startedRun(t).EndGrant(approvals.Actor{Kind: approvals.ActorPerson, Name: "bo"},
		approvals.GrantEnd{State: approvals.GrantRevoked, By: "bo", Reason: reason}, directory(), runStart)
	v := runView(next(t, tr, err))
	for _, m := range []render.Message{render.Card(v), render.RunEnded(v, nil)} {
		requireInOrder(t, runText(t, m), "stopped by bo", reason)
		require.NotContains(t, strings.Join(textsOf(t, m.Blocks).mrkdwn, ""), "*b*")
	}
}
