package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/call/checks"
	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
)

// Size limits of a review.
const (
	// MaxReviewPages is how many pages a review has at most.
	MaxReviewPages = 400
	// pageBytes bounds the text on one page, and chunkUnits the text in one block.
	pageBytes  = 9000
	chunkUnits = 2400
)

// ReviewOffer says what can be done from a review besides reading it.
type ReviewOffer int

const (
	// ReviewOnly offers nothing.
	ReviewOnly ReviewOffer = iota
	// ReviewApprove offers to approve, on the last page.
	ReviewApprove
)

// Review is the full view of a request, split into pages. It has the same redactions as the card. Its content depends
// only on the ticket, the confirmation mode and the fingerprint, not on the viewer or the time.
type Review struct {
	view     View
	pages    []reviewPage
	account  []string
	obstacle string
}

// reviewPage holds one page, and the offset of its first byte within the whole text.
type reviewPage struct {
	parts []passage
	from  int
}

// NewReview lays out the whole request of a view.
func NewReview(v View) Review {
	v = v.inFull()
	subject := v.Subject
	call := subject.Exact(MaxReviewPages * pageBytes)
	r := Review{view: v, account: call.Account, obstacle: v.obstacle()}
	passages, exact := v.previewPassages(), passage{text: call.Text}
	if text, ok := subject.LaidOut(call.Text, 2*pageBytes); ok {
		passages = append(passages, passage{heading: "Laid out for reading: ", text: text})
		exact.heading = "Exactly as it is sent: "
	}
	passages = slices.Concat(passages, []passage{exact}, v.withoutDirectory().passages())
	cut := !call.Complete
	r.pages = paginate(passages)
	if len(r.pages) > MaxReviewPages {
		r.pages, cut = r.pages[:MaxReviewPages], true
	}
	switch {
	case r.obstacle != "":
	case cut:
		r.obstacle = "it is longer than the " + plural.Number(MaxReviewPages) + " pages that can be shown here"
	case checks.ConfirmMode(v.Confirm) == approvals.ConfirmCode && v.Fingerprint == "":
		r.obstacle = "its rule requires a fingerprint check, and no fingerprint is available"
	}
	return r
}

// Pages returns the number of pages, from 1 to [MaxReviewPages].
func (r Review) Pages() int { return len(r.pages) }

// Obstacle returns why the request cannot be approved in Slack, or "" if it can. The text completes "cannot be approved
// from here: …".
func (r Review) Obstacle() string { return r.obstacle }

// JSON returns the blocks of all pages as they are sent to Slack. It omits the parts that depend on the viewer: the
// buttons, the inputs and the effect of approving.
func (r Review) JSON() []byte {
	pages := make([][]slackgo.Block, 0, len(r.pages))
	for i := range r.pages {
		pages = append(pages, r.content(i))
	}
	return encode(map[string]any{"pages": pages})
}

// Hash is the SHA-256 of [Review.JSON], in hex.
func (r Review) Hash() string { return hashOf(r.JSON()) }

// Modal renders a page, counted from 1 and clamped to the last. Its buttons carry handle, which must satisfy
// [ValidReview]; otherwise there are no buttons and no offer. Approval is offered only on the last page, and never if
// there is an [Review.Obstacle]. Each page begins with the warnings.
func (r Review) Modal(handle string, page int, offer ReviewOffer) slackgo.ModalViewRequest {
	at := min(max(page, 1), len(r.pages)) - 1
	if r.obstacle != "" || !ValidReview(handle) || !r.view.Ticket.State.Open() {
		offer = ReviewOnly
	}
	last := at == len(r.pages)-1
	r.view = r.view.withItems(r.view.items())
	blocks := slices.Concat(r.view.warningBlocks(r.view.items().BesideCall()), r.content(at), r.view.otherBlocks())
	m := slackgo.ModalViewRequest{
		Type: slackgo.VTModal, CallbackID: CallbackView, Title: plainText("Full request"), Close: plainText("Close"),
		Blocks: slackgo.Blocks{BlockSet: append(blocks, section(blockOutcome, r.says(offer, last)))},
	}
	if ValidReview(handle) {
		handle = r.view.carried(handle)
		m.PrivateMetadata = pointer{handle}.encode()
		if buttons := r.buttons(handle, at); buttons != nil {
			m.Blocks.BlockSet = append(m.Blocks.BlockSet, buttons)
		}
	}
	if offer == ReviewApprove && last {
		m.CallbackID, m.Submit = CallbackApprove, plainText("Approve")
		m.Blocks.BlockSet = append(m.Blocks.BlockSet, r.inputs()...)
	}
	return m
}

// WithDenial returns a view whose review can deny the request, and ask for details.
func WithDenial(v View) View {
	v.mayDeny = true
	return v
}

// content returns the blocks that show the request on one page. Their hash is stored when a review opens, so a change
// in wording invalidates open reviews.
func (r Review) content(at int) []slackgo.Block {
	p := r.pages[at]
	var blocks []slackgo.Block
	if len(r.pages) > 1 {
		blocks = append(blocks, contextLine("page", "Page "+plural.Number(at+1)+" of "+plural.Number(len(r.pages))))
	}
	if at == 0 {
		blocks = append(blocks, section(blockWho, r.view.withoutDirectory().requestedBy()+" · rule "+
			code(r.view.Ticket.Plan.Rule, roomName)+" · "+r.view.ticketLink()))
		if summary := r.view.titled(r.view.summaryFields()...); summary != nil {
			blocks = append(blocks, rich(blockSummary, summary...))
		}
	}
	for i, part := range p.parts {
		for j, chunk := range part.chunks() {
			blocks = append(blocks, rich(fmt.Sprintf("p:%d:%d", i, j), chunk...))
		}
	}
	remarks := append([]string{"fingerprint " + r.view.fingerprint()}, r.account...)
	return append(append(blocks, contextLine(blockHash, strings.Join(remarks, " · "))), r.grantContent(at)...)
}

// says explains what the user can do on a page.
func (r Review) says(offer ReviewOffer, last bool) string {
	v := r.view
	unsent := "Nothing has been sent. "
	if v.items().Graves() != 0 { // it would seem to contradict the warning
		unsent = ""
	}
	switch {
	case !v.Ticket.State.Open():
		return "This request is no longer open for decisions."
	case r.obstacle != "" && v.mayDeny:
		return "*This request cannot be approved from here:* " + r.obstacle + ". You can deny it" + v.orPage() + "."
	case r.obstacle != "":
		return "*This request cannot be approved from here:* " + r.obstacle + ". You can deny it on its card" + v.orPage() + "."
	case offer == ReviewOnly:
		return strings.TrimSpace("This is the whole request. " + unsent)
	case !last:
		return unsent + "Read every page. You can approve on the last one."
	default:
		return unsent + strings.TrimSpace(v.consequence()+" "+v.onRepeat()) + v.wanted()
	}
}

// buttons returns the buttons that turn the page, deny and ask, or nil.
func (r Review) buttons(handle string, at int) slackgo.Block {
	var buttons []slackgo.BlockElement
	if at > 0 {
		buttons = append(buttons, slackgo.NewButtonBlockElement(ActionPrev, handle, plainText("← Previous page")))
	}
	if at < len(r.pages)-1 {
		buttons = append(buttons, slackgo.NewButtonBlockElement(ActionNext, handle, plainText("Next page →")).WithStyle(slackgo.StylePrimary))
	}
	if r.view.mayDeny {
		buttons = append(buttons, slackgo.NewButtonBlockElement(ActionDeny, handle, plainText("Deny…")).WithStyle(slackgo.StyleDanger))
	}
	if r.view.mayDeny && r.view.takesQuestion() {
		buttons = append(buttons, slackgo.NewButtonBlockElement(ActionAsk, handle, plainText("Ask for details…")))
	}
	if len(buttons) == 0 {
		return nil
	}
	return slackgo.NewActionBlock(blockActions, buttons...)
}

// inputs returns the inputs for an approval. They are all on the last page, because turning a page discards typed text.
func (r Review) inputs() []slackgo.Block {
	v := r.view
	out := append(v.grantInput(true), written(CommentBlock, "Comment (kept in the audit log)", MaxReason,
		checks.CommentRequired(v.Ticket, v.Stage, approvals.Approve)))
	if checks.ConfirmMode(v.Confirm) != approvals.ConfirmCode {
		return out
	}
	digits := slackgo.NewPlainTextInputBlockElement(plainText("0000"), InputAction).WithMinLength(4).WithMaxLength(4)
	return append(out, slackgo.NewInputBlock(CodeBlock, plainText("Last four digits of the fingerprint "+describe.ShortLine(v.shownFingerprint(), 64)), nil, digits))
}

// NeedsReview reports whether the request must be approved from the full view. That is so if [checks.NeedsFullView]
// says so, or the card cannot show the whole request.
func NeedsReview(v View) bool {
	return checks.NeedsFullView(v.Subject) || !ShowsAll(v)
}

// ShowsAll reports whether the card is open for decisions and shows the whole request, apart from redacted values.
func ShowsAll(v View) bool {
	if !v.asking() {
		return false
	}
	shown, _ := v.face()
	return shown.Complete
}

// withoutDirectory keeps the hash of a review from changing with the configuration.
func (v View) withoutDirectory() View {
	v.Directory = approvals.Directory{}
	return v
}

// passages returns the requester's texts in full.
func (v View) passages() (out []passage) {
	for _, w := range v.Writings() {
		if v.inSmallPrint(w) {
			continue
		}
		text, _ := w.Within(MaxReviewPages * pageBytes)
		out = append(out, passage{heading: w.Heading, text: text, quoted: textStyles[w.Heading].quoted})
	}
	return out
}

// passage is an untrusted text below a heading.
type passage struct {
	heading, text string
	quoted        bool
	// midline is true if the text continues the last line of the previous page.
	midline bool
}

// paginate puts passages on pages of at most pageBytes bytes. The texts of all pages, one
// after the other, are those of the passages.
func paginate(passages []passage) []reviewPage {
	var out []reviewPage
	page, at := reviewPage{}, 0
	for _, p := range passages {
		rest, begun := p, false
		for rest.text != "" {
			room := pageBytes - (at - page.from)
			n := cutAt(rest.text, room, room)
			if n == 0 && at > page.from { // not even a character fits
				out = append(out, page)
				page = reviewPage{from: at}
				continue
			}
			n = max(n, 1) // an empty page has room for any character, so it never is 0
			piece := rest
			piece.text, rest.text = rest.text[:n], rest.text[n:]
			at += n
			page.parts = append(page.parts, piece)
			rest.midline = !strings.HasSuffix(piece.text, "\n")
			if !begun && p.heading != "" {
				rest.heading, begun = strings.TrimSuffix(p.heading, ": ")+", continued: ", true
			}
			if rest.text != "" {
				out = append(out, page)
				page = reviewPage{from: at}
			}
		}
	}
	return append(out, page)
}

// chunks are the rich text of a passage, in pieces for one block each.
func (p passage) chunks() (out [][]slackgo.RichTextElement) {
	heading, midline := p.heading, p.midline
	for rest := p.text; rest != ""; {
		n := cmp.Or(cutAt(rest, len(rest), chunkUnits), len(rest))
		var chunk []slackgo.RichTextElement
		if heading != "" {
			chunk = append(chunk, label(heading))
		}
		if midline {
			chunk = append(chunk, label("(the same line goes on)"))
		}
		in := preformatted
		if p.quoted {
			in = quote
		}
		out = append(out, append(chunk, in(rest[:n])))
		heading, midline = "", !strings.HasSuffix(rest[:n], "\n")
		rest = rest[n:]
	}
	return out
}
