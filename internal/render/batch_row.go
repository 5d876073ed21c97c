package render

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
)

// Row is one ticket in a list from which several are decided at once. It shows what the ticket's card would show.
type Row struct {
	// Title is the summary's title, or else the method and the path. It is escaped, and is not markup.
	Title string
	// Approvable is false if the request must be approved by itself: the row does not show all of it, or its rule or a
	// warning calls for the full view.
	Approvable bool

	view   View
	shown  exhibit
	detail []slackgo.RichTextElement
	// notice is mrkdwn, or "".
	notice string
}

// NewRow lays out v.Ticket for a list. The result does not depend on the progress of the ticket, so it can be compared
// with the row that an approver saw.
func NewRow(v View) Row {
	v.Reader = ""
	shown, notes := v.face()
	stage, _ := v.stage()
	c := v.Ticket.Call
	r := Row{view: v, shown: shown, Title: cmp.Or(v.summaryTitle(roomTitle), shorten(c.Method, 10, asciiLine)+" "+shortPath(c.Path, roomTitlePath))}
	r.Approvable = v.asking() && shown.complete && !v.wantsReview() && stage.Assurance == approvals.AssuranceNone &&
		v.warnOfGap() == "" && !v.Ticket.MayHaveBeenMade(v.SetBack)
	r.notice = strings.ReplaceAll(v.notices(shown), "Click Review…", "Open it")
	if !shown.complete { // the full view is needed anyway, so the row stays short
		r.detail = append(v.summaryFields(), preformatted(v.line(roomItem)))
		return r
	}
	for _, b := range v.layOut(shown, notes) {
		if text, ok := b.(*slackgo.RichTextBlock); ok {
			r.detail = append(r.detail, text.Elements...)
		}
	}
	r.detail = append(r.detail, slackgo.NewRichTextSection(literal(r.smallPrint())))
	return r
}

// Preselected reports whether the row's checkbox starts selected. A row whose summary failed does not, because the
// list's total leaves it out.
func (r Row) Preselected() bool { return r.view.Ticket.ShownSummary().Error == "" }

// smallPrint returns what a card has in small print about the request itself.
func (r Row) smallPrint() string {
	v, t := r.view, r.view.Ticket
	parts := slices.Concat(v.smallCall(r.shown), r.shown.account)
	if v.behalf() != "" {
		parts = append(parts, "on behalf of "+shorten(t.OnBehalfOf, roomName, oneLine))
	}
	if !t.NotBefore.IsZero() {
		parts = append(parts, "not sent before "+t.NotBefore.UTC().Format("2006-01-02 15:04 UTC"))
	}
	return strings.Join(append(parts, "fingerprint "+v.shownFingerprint()), " · ")
}

// Message returns the row's content, to store as the evidence of what an approver saw.
func (r Row) Message() Message {
	m := Message{Text: r.Title, Blocks: []slackgo.Block{newSection(blockHeader, plainText(r.Title)), rich(blockRequest, r.detail...)}}
	if r.notice != "" {
		m.Blocks = append(m.Blocks, section(blockOutcome, r.notice))
	}
	return m
}

// Lines returns the text below the title, and the notice, for a web page.
func (r Row) Lines() (lines []string, notice string) {
	lines, _ = Transcript(Message{Blocks: []slackgo.Block{rich(blockRequest, r.detail...)}}.JSON()) // our own JSON always parses
	return lines, noticeMarkup.Replace(withoutMarkup(slackgo.MarkdownType, r.notice))
}

var noticeMarkup = strings.NewReplacer(":warning: ", "", "*", "", "`", "")

// Proof binds a checkbox to the ticket, its digest, the stage and the content of the row. Only a holder of the ticket's
// key can compute it.
func (r Row) Proof() string {
	t := r.view.Ticket
	subject := strings.Join([]string{"row", t.ID, t.Digest, strconv.Itoa(r.view.Stage), r.Message().Hash()}, "/")
	return t.Call.Key.Commit(approvals.CommitButton, []byte(subject))[:32]
}

// Decide returns the transition for one ticket of a list. r must be laid out from the locked ticket, and proof is the
// value of the checkbox that the approver selected. Repeating a decision changes nothing, so a list can be retried.
func (r Row) Decide(actor approvals.Actor, d approvals.Decision, proof string) (approvals.Transition, error) {
	v := r.view
	tr, err := v.Ticket.Decide(actor, d, v.Directory, v.Now)
	why := &approvals.Error{Code: approvals.CodeDigestMismatch}
	switch {
	case err != nil && slices.ContainsFunc(v.Ticket.Decisions, func(made approvals.Decision) bool {
		return made.Person == d.Person && made.Stage == d.Stage && made.Verdict == d.Verdict
	}):
		return approvals.Transition{}, nil
	case err != nil:
		return tr, err
	case proof != r.Proof():
		why.Message = "the request or its display changed after the list was opened"
	case d.Verdict != approvals.Deny && (d.Verdict != approvals.Approve || !r.Approvable):
		why.Message = "this request cannot be approved from a list"
	default:
		return tr, nil
	}
	return v.Ticket.Refuse(actor, string(d.Verdict), why, v.Now)
}
