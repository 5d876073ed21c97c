package render

import (
	"slices"
	"strings"
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/call/describe"
)

// finishedBlocks returns the blocks of a card whose ticket has ended. The card stays in its channel for good, so it has
// two lines: what happened to which call, and who decided. A reason or a next step stands between them. The ticket's page
// has the rest.
func (v View) finishedBlocks() []slackgo.Block {
	v.brief = true
	request := []slackgo.RichTextElement{v.finishedTitle()}
	var small []string
	untitledPush := v.pushedRefs() != nil && v.summaryTitle(roomTitle) == "" // only its refs say what it does
	if !v.hasPage() || untitledPush {
		var shown exhibit
		shown, small = v.closedCall()
		request = slices.Concat(request, arranged(v.summaryFields(), shown, nil))
	}
	reasons := v.reasons()
	news, decided := v.finishedWords()
	if news == "" {
		request, reasons = append(request, reasons...), nil
	}
	blocks := []slackgo.Block{rich(blockRequest, request...)}
	if len(small) > 0 {
		blocks = append(blocks, smallPrint(blockCall, plainText, small))
	}
	if news != "" {
		blocks = append(blocks, section(blockOutcome, news))
	}
	if len(reasons) > 0 {
		blocks = append(blocks, rich(blockNotes, reasons...))
	}
	blocks = slices.Concat(blocks, v.grantBlocks(), []slackgo.Block{contextLine(blockHash, v.finishedFacts(decided))})
	if v.hasPage() {
		return blocks
	}
	return v.withChanges(blocks)
}

// hasPage reports whether the ticket's ID links to the console.
func (v View) hasPage() bool { return v.pageOf(v.Ticket.ID) != "" }

// signs has the character for each emoji of [View.sign], because rich text shows a code as it is.
var signs = map[string]string{
	":white_check_mark:": "✅", ":warning:": "⚠️", ":no_entry:": "⛔", ":hourglass:": "⌛", ":leftwards_arrow_with_hook:": "↩️", ":x:": "❌",
}

// finishedTitle is the first line of a finished card. The summary's first field tells calls with one title apart.
func (v View) finishedTitle() slackgo.RichTextElement {
	line := slackgo.NewRichTextSection(literal(signs[v.sign()]+" "), bold(v.headline()))
	if fields := describe.LeadFields(v.Ticket); len(fields) > 0 && v.hasPage() && !v.untitled {
		line.Elements = append(line.Elements, literal(factSeparator+describe.ShortInOrder(fields[0].Label+": "+fields[0].Value, roomName)))
	}
	return line
}

// finishedWords returns what a reader must notice, which can be "", and who decided.
func (v View) finishedWords() (news, decided string) {
	t, a := v.Ticket, v.story()
	stopped := v.stopped()
	needsNextStep := a.Send != approvals.SendStateNotSent || v.upstreamChanged() || v.whyStopped() != ""
	switch {
	case v.isRun() && t.Grant != nil:
		news, decided = sentences(v.runProgress(), v.finding(), v.awaitedResolution()), v.approved()
	case stopped != "" && needsNextStep:
		news = sentences(v.finding(), stopped)
	case stopped != "":
		decided = stopped
	case story.Succeeded(t) && t.Result != nil && !a.Accepted && !story.Truncated(t):
		news, decided = v.finding(), v.approved()
	default:
		news, decided = sentences(v.finding(), v.result()), v.approved()
	}
	if a.BreakGlass != nil {
		news, decided = sentences(news, decided), ""
	}
	return strings.TrimSpace(sentences(news, v.callback())), strings.TrimSuffix(strings.TrimSpace(decided), ".")
}

// reasons quotes why the ticket was denied or has ended otherwise, and why the glass was broken.
func (v View) reasons() []slackgo.RichTextElement {
	n := &noting{room: roomNotes, most: roomItem, inline: true}
	if !v.hasPage() {
		n.most = roomNotes / 2
	}
	a := v.story()
	if v.Ticket.State == approvals.Denied && a.End.Reason != "" {
		n.out = append(n.out, slackgo.NewRichTextSection(literal("“"+describe.ShortInOrder(a.End.Reason, n.most)+"”")))
	}
	if a.BreakGlass != nil {
		n.add(label("Why it could not wait: "), a.BreakGlass.Comment)
	}
	v.noteEnding(n)
	return n.out
}

// finishedFacts is the last line of a finished card.
func (v View) finishedFacts(decided string) string {
	requester := v.requestedBy()
	if decided != "" {
		requester = decided + factSeparator + "for " + v.requester()
	}
	if story.CallbackOf(v.Ticket) == approvals.CallbackPending && !v.Ticket.CallbackRepeated {
		requester += factSeparator + "callback not delivered yet"
	}
	ended := clock(v.Ticket.FinishedAt)
	if v.Ticket.FinishedAt.Sub(v.Ticket.CreatedAt) > 6*time.Hour { // the message's own day may be another one
		ended = date(v.Ticket.FinishedAt)
	}
	return requester + factSeparator + ended + factSeparator + v.ticketLink() + v.references()
}
