package render

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
)

const (
	blockRun = "run"
	// Size limits on a card, in UTF-16 units.
	roomCommand, roomFiles = 1200, 800
	// maxRunCalls bounds the lines of a run's list of calls.
	maxRunCalls = 10
)

// isRun reports whether the ticket asks to run a command. A run is shown as a call is, with the covered calls in place
// of the request line, and the command among the requester's texts.
func (v View) isRun() bool { return v.Ticket.Plan.Run != nil }

// WithRunFailures returns the view of a run with the counts of its calls that did not succeed, by state.
func WithRunFailures(v View, counts map[approvals.State]int) View {
	v.runFailures = describe.RunFailures(counts)
	return v
}

// runLead returns the first lines of a run's card.
func (v View) runLead() []slackgo.RichTextElement {
	heading, text := describe.RunTerms(*v.Ticket.Plan.Run)
	return []slackgo.RichTextElement{slackgo.NewRichTextSection(bold(heading+": "), literal(text))}
}

// runConsequence says what approving a run does.
const runConsequence = "The command starts once, after the last approval."

// runProgress describes a started run in mrkdwn. It leaves the reason for its end to [View.runReason].
func (v View) runProgress() string {
	t := v.Ticket
	if t.Running(v.Now) {
		return strings.TrimSpace("The command is running, until " + date(t.Grant.ExpiresAt) + " at the latest. " + v.runCount())
	}
	if t.Grant.Ended != nil {
		grant, end := *t.Grant, *t.Grant.Ended
		end.Reason = ""
		grant.Ended = &end
		t.Grant = &grant
	}
	return strings.TrimSpace(v.mentioning(mrkdwn(describe.RunEnding(t, v.Now), 2*roomReason)) + " " + v.runCount())
}

// runCount says how many calls the run has used, and how many did not succeed.
func (v View) runCount() string {
	if v.runFailures == "" {
		return describe.RunCount(v.Ticket)
	}
	return strings.TrimSpace("*" + v.runFailures + "* " + describe.RunCount(v.Ticket))
}

// runReason quotes why a run was stopped or became invalid. A person may have written it, so it is never mrkdwn.
func (v View) runReason() []slackgo.RichTextElement {
	g := v.Ticket.Grant
	if g == nil || g.Ended == nil || g.Ended.Reason == "" {
		return nil
	}
	return textStyle{quoted: true}.elements("Reason: ", describe.ShortText(g.Ended.Reason, 2*roomReason))
}

// runBlocks returns the reason for a run's end and the command for a closed card, and the button that stops a running run.
func (v View) runBlocks() (out []slackgo.Block) {
	elements := v.runReason()
	onItsPage := v.brief && v.hasPage()
	if run, _ := describe.ShownRun(v.Ticket); run.Command != "" && !onItsPage {
		elements = append(elements, label(describe.HeadingCommand), preformatted(describe.ShortText(run.Command, roomCommand)))
	}
	if elements != nil {
		out = append(out, rich(blockRun, elements...))
	}
	if !v.Ticket.Running(v.Now) || !ValidHandle(v.Handle) {
		return out
	}
	stop := slackgo.NewButtonBlockElement(ActionRevoke, v.carried(v.Handle), plainText("Stop")).WithStyle(slackgo.StyleDanger)
	return append(out, slackgo.NewActionBlock(blockActions, stop))
}

// RunEnded renders the end of a run for the thread of its card. calls are the tickets that it covered, oldest first.
func RunEnded(v View, calls []approvals.Ticket) Message {
	list := v.runReason()
	if len(calls) > 0 {
		list = append(list, preformatted(runCallLines(calls)))
	}
	icon, heading := ":checkered_flag: ", "Run ended"
	if v.runFailures != "" {
		icon, heading = ":warning: ", "Run ended, but not all calls succeeded"
	}
	return v.threadMessage(blockRun, icon+v.runProgress(), heading, list...)
}

// runCallLines lists calls, first those that did not succeed or whose response was cut. Equal lines are counted.
func runCallLines(calls []approvals.Ticket) string {
	calls = slices.Clone(calls)
	slices.SortStableFunc(calls, func(a, b approvals.Ticket) int { return cmp.Compare(succeeded(a), succeeded(b)) })
	var lines []string
	counts, rest := map[string]int{}, 0
	for _, t := range calls {
		line := describe.ShortASCII(describe.Verb(t.Call), 10) + " " + describe.ShortLine(t.Call.Upstream, 30) + " " + describe.Object(t.Call, roomGist) + " → " + callResult(t)
		switch {
		case counts[line] > 0:
			counts[line]++
		case len(lines) < maxRunCalls:
			lines, counts[line] = append(lines, line), 1
		default:
			rest++
		}
	}
	for i, line := range lines {
		if n := counts[line]; n > 1 {
			lines[i] += " (" + plural.Number(n) + " times)"
		}
	}
	if rest > 0 {
		lines = append(lines, "… and "+plural.Count(rest, "more call", "more calls"))
	}
	return strings.Join(lines, "\n")
}

func succeeded(t approvals.Ticket) int {
	if story.Succeeded(t) && !story.Truncated(t) {
		return 1
	}
	return 0
}

func callResult(t approvals.Ticket) string {
	switch {
	case t.Finding != nil:
		return story.StatusOf(t, t.FinishedAt, time.Time{}).Text // a finding has settled any doubt from a restore
	case t.Result == nil || t.Result.Status == 0:
	case story.Truncated(t):
		return fmt.Sprintf("%d, %s", t.Result.Status, describe.TruncatedMark)
	case t.MayHaveTakenEffect():
		return fmt.Sprintf("%d, may have taken effect", t.Result.Status)
	case t.State == approvals.Failed && t.Result.Status < http.StatusMultipleChoices:
		return fmt.Sprintf("%d, failed", t.Result.Status)
	default:
		return strconv.Itoa(t.Result.Status)
	}
	return strings.ReplaceAll(string(t.State), "_", " ")
}
