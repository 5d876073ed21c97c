package render

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/internal/call/briefing"
	"countersign/internal/call/checks"
	"countersign/internal/call/describe"
	"countersign/internal/call/display"
	"countersign/internal/mcp/toolcall"
)

// Row is one ticket in a list from which several are decided at once. It shows what the ticket's card would show.
type Row struct {
	// Title is the summary's title, or else the method and the path. It is escaped, and is not markup.
	Title string
	// Approvable is false if the request must be approved by itself: the row does not show all of it, or its rule or a
	// warning calls for the full view.
	Approvable bool

	view  View
	shown exhibit
	// facts are short, escaped texts. detail is what does not fit on a line.
	facts  []string
	detail []slackgo.RichTextElement
	// notice is mrkdwn, or "".
	notice string
	// beside are the items that detail and notice lack. They are not part of the row's proof, because they change while a
	// list is open.
	beside briefing.Briefing
}

// NewRow lays out v.Ticket for a list. The result does not depend on the progress of the ticket, so it can be compared
// with the row that an approver saw.
func NewRow(v View) Row {
	v.Reader = ""
	v = v.inFull()
	if display.HasSensitiveBody(v.Ticket) { // a list records no view
		v = masked(v)
	}
	v = v.withObstacle().withStory()
	items := v.items()
	v = v.withItems(items)
	inProof := v.withItems(items.Without(briefing.Asked, briefing.Answer))
	shown, notes := inProof.face()
	if short, ok := v.inFields(); shown.Complete && ok && short.Complete {
		shown = short
	}
	r := Row{view: v, shown: shown, Title: v.shortTitle()}
	r.Approvable = shown.Complete && !items.Has(briefing.Whitespace) && items.Graves() == 0 && checks.ApprovableInList(v.Subject)
	r.beside = slices.DeleteFunc(items.BesideCall().Without(inNotices...), func(item briefing.Item) bool {
		closedQuestion := item.Kind == briefing.Asked || item.Kind == briefing.Answer
		return item.Kind.Remark() && item.Quote != "" && !closedQuestion // the notes have it
	})
	if inProof.noted().cut || r.besideRemarks().cut {
		r.Approvable = false
	}
	r.notice = v.notices(shown, "Open it")
	for _, f := range v.Ticket.ShownSummary().Fields {
		r.facts = append(r.facts, describe.ShortLine(f.Label, roomFieldLabel)+": "+orDash(describe.ShortInOrder(f.Value, roomField)))
	}
	r.addCall()
	r.addContext()
	if shown.Complete { // otherwise the full view is needed anyway, so the row stays short
		preview, _ := v.cardPreview()
		r.detail = slices.Concat(r.detail, preview, notes)
	}
	return r
}

// addCall adds the fields, the request line and the headers. The upstream's name stands for its base URL.
func (r *Row) addCall() {
	v, call := r.view, r.shown.Call
	switch {
	case !r.shown.Complete:
		call = []string{v.Line(roomItem)}
	case call == nil:
		r.detail, r.facts = append(r.detail, preformatted(r.shown.Text)), append(r.facts, r.shown.Account...)
		return
	case r.shown.Text != "":
		r.facts = append(r.facts, strings.Split(r.shown.Text, "\n")...)
	}
	line := call[0]
	if base, ok := v.Base(); ok && toolcall.Name(v.Ticket.Call) == "" {
		line = strings.Replace(line, " "+base, " ", 1)
	}
	if line != r.Title {
		r.facts = append(r.facts, line)
	}
	r.facts = append(append(r.facts, "on "+describe.ShortLine(v.Ticket.Call.Upstream, roomName)), call[1:]...)
	if r.shown.Complete {
		r.facts = append(r.facts, r.shown.Account...)
	}
}

// addContext adds who asks, for when and why.
func (r *Row) addContext() {
	t := r.view.Ticket
	if toolcall.ByAgent(t) {
		r.facts = append(r.facts, "by an AI agent")
	}
	if !t.NotBefore.IsZero() {
		r.facts = append(r.facts, "not sent before "+t.NotBefore.UTC().Format("2006-01-02 15:04 UTC"))
	}
	if t.OnBehalfOf != "" {
		r.facts = append(r.facts, "on behalf of “"+describe.ShortInOrder(r.view.Directory.DisplayName(t.OnBehalfOf), roomOnBehalf)+"”")
	}
	if proof := describe.Proof(t.Plan); proof != "" {
		r.facts = append(r.facts, proof)
	}
	if what := describe.Disclosure(t); what != "" {
		r.facts = append(r.facts, "the requester may get "+what)
	}
	switch why := describe.ShortInOrder(t.Justification, roomItem); {
	case why == "":
	case !r.shown.Complete, !strings.Contains(t.Justification, "\n") && describe.Units(describe.DataLine(t.Justification)) <= roomItem:
		r.facts = append(r.facts, "why: “"+why+"”")
	default:
		r.detail = append(r.detail, label(describe.HeadingWhy), quote(describe.ShortText(t.Justification, roomJustification)))
	}
}

// Preselected reports whether the row's checkbox starts selected in a list that approves.
func (r Row) Preselected() bool { return !r.view.items().NeedsOwnTick() }

// Beside returns the items of a row's briefing that its lines and its notice lack.
func Beside(r Row) briefing.Briefing { return r.beside }

// besideElements lays out the items of [Beside], except for the warnings that all rows share.
func (r Row) besideElements(shared briefing.Briefing) []slackgo.RichTextElement {
	v := r.view
	warnings, rest := r.beside.Split(briefing.Kind.Warning)
	warnings = slices.DeleteFunc(warnings, func(item briefing.Item) bool { return hasItem(shared, item) })
	_, others := rest.Split(briefing.Kind.Remark)
	return slices.Concat(v.plainWarnings(warnings), v.lists(others, maxCardChanges, roomCardObject), r.besideRemarks().out)
}

// besideRemarks quotes the remarks among the items of [Beside].
func (r Row) besideRemarks() *noting {
	remarks, _ := r.beside.Split(briefing.Kind.Remark)
	n := &noting{room: roomNotes, most: roomNotes / 2, bare: true}
	r.view.noteRemarks(n, remarks)
	return n
}

// sharedWarnings returns the warnings that all of two or more rows have beside their lines.
func sharedWarnings(rows []Row) briefing.Briefing {
	if len(rows) < 2 {
		return nil
	}
	warnings, _ := rows[0].beside.Split(briefing.Kind.Warning)
	return slices.DeleteFunc(warnings, func(item briefing.Item) bool {
		return slices.ContainsFunc(rows, func(r Row) bool { return !hasItem(r.beside, item) })
	})
}

func hasItem(items briefing.Briefing, wanted briefing.Item) bool {
	return slices.ContainsFunc(items, func(item briefing.Item) bool {
		return slices.Equal(item.Words, wanted.Words) && slices.EqualFunc(item.List, wanted.List, slices.Equal)
	})
}

// factSeparator stands between the facts on one line.
const factSeparator = " · "

// SharedFacts returns the facts that all of two or more rows have. A list states them once, above the rows.
func SharedFacts(rows []Row) []string {
	if len(rows) < 2 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(rows[0].facts), func(fact string) bool {
		return slices.ContainsFunc(rows, func(r Row) bool { return !slices.Contains(r.facts, fact) })
	})
}

// OwnFacts returns the other facts of a row as one line, and the paragraphs that do not fit on a line.
func OwnFacts(r Row, shared []string) (line string, paragraphs []string) {
	own := slices.DeleteFunc(slices.Clone(r.facts), func(fact string) bool { return slices.Contains(shared, fact) })
	paragraphs, _ = describe.Transcript(Message{Blocks: []slackgo.Block{rich(blockRequest, r.namedDetail()...)}}.JSON()) // our own JSON always parses
	return strings.Join(own, factSeparator), paragraphs
}

// namedDetail returns the row's detail with names in place of its mentions.
func (r Row) namedDetail() []slackgo.RichTextElement {
	detail := slices.Clone(r.detail)
	for i, e := range detail {
		line, isLine := e.(*slackgo.RichTextSection)
		if !isLine {
			continue
		}
		parts := slices.Clone(line.Elements)
		for j, part := range parts {
			if user, mentions := part.(*slackgo.RichTextSectionUserElement); mentions {
				parts[j] = literal(r.view.nameOf(user.UserID))
			}
		}
		detail[i] = slackgo.NewRichTextSection(parts...)
	}
	return detail
}

// nameOf returns the name of the person with a Slack id, escaped.
func (v View) nameOf(id string) string {
	person, _ := v.Directory.BySlack(id)
	return describe.ShortLine(v.Directory.DisplayName(cmp.Or(person.Name, extid.Person(id))), roomName)
}

// Message returns the row's content, to store as the evidence of what an approver saw.
func (r Row) Message() Message {
	m := Message{Text: r.Title, Blocks: []slackgo.Block{
		newSection(blockHeader, plainText(r.Title)), rich(blockRequest, r.below(strings.Join(r.facts, factSeparator))...),
	}}
	if r.notice != "" {
		m.Blocks = append(m.Blocks, section(blockOutcome, r.notice))
	}
	return m
}

// below returns a line of facts, unless it is empty, and the row's detail.
func (r Row) below(line string) []slackgo.RichTextElement {
	if line == "" {
		return r.detail
	}
	return append([]slackgo.RichTextElement{quote(line)}, r.detail...)
}

// Lines returns the text below the title, and the notice, for a web page.
func (r Row) Lines() (lines []string, notice string) {
	line, lines := OwnFacts(r, nil)
	if line != "" {
		lines = append([]string{line}, lines...)
	}
	notice = mentionPattern.ReplaceAllStringFunc(r.notice, func(mention string) string { return r.view.nameOf(strings.Trim(mention, "<@>")) })
	return lines, noticeMarkup.Replace(describe.WithoutMarkup(notice))
}

var mentionPattern = regexp.MustCompile(`<@[UW][A-Z0-9]+>`)

var noticeMarkup = strings.NewReplacer(":warning: ", "", "*", "", "`", "")

// Proof binds a checkbox to the ticket, its digest, the stage and the content of the row. Only a holder of the ticket's
// key can compute it.
func (r Row) Proof() string {
	t := r.view.Ticket
	subject := strings.Join([]string{"row", t.ID, t.Digest, strconv.Itoa(r.view.Stage), r.Message().Hash()}, "/")
	return t.Call.Key.Commit(approvals.CommitButton, []byte(subject))[:32]
}

// ShownRow returns what a row shows, for the decision on its ticket.
func ShownRow(r Row) checks.Row {
	return checks.Row{Proof: r.Proof(), Approvable: r.Approvable, Rendering: r.Message().JSON()}
}
