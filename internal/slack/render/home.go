package render

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
)

// CallbackHome is the callback id of the Home tab.
const CallbackHome = "cs.home"

// The maximum number of requests in each section of the Home tab.
const (
	MaxHomeWaiting  = 20
	MaxHomeAsked    = 10
	MaxHomeRequests = 10
)

// homeRequests is the block id of the section with the reader's own requests.
const homeRequests = "r"

// HomeTab is the content of one person's Home tab.
type HomeTab struct {
	// Waiting holds the requests that need their decision, Asked those with their open question, and Requests those
	// made for them. Items beyond [MaxHomeWaiting], [MaxHomeAsked] and [MaxHomeRequests] are counted but not shown.
	Waiting, Asked, Requests []HomeItem
	// More counts further requests that are not in the lists.
	More HomeMore
	// OlderRequests means that Requests leaves out older ones, which were not counted.
	OlderRequests bool
	// Notice is plain text shown at the top, such as why an unknown user sees nothing. If it is set and the lists are
	// empty, the sections are omitted.
	Notice string
	// Forms are the forms that the person may use.
	Forms []FormLink
	// Now is when it is rendered.
	Now time.Time
}

// HomeMore counts requests that are left out of a [HomeTab].
type HomeMore struct{ Waiting, Asked, Requests int }

// HomeItem is one request in a list.
type HomeItem struct {
	View View
	// Handle is the value of the Review button; see [ValidHandle]. Zero: no button.
	Handle string
	// Permalink leads to its card. Zero: no link.
	Permalink string
	// Note is a short remark in plain text. Zero: none.
	Note string
	// Own means that the reader is its requester, who can withdraw it.
	Own bool
}

// Home renders a Home tab, within the limits of Block Kit for any input.
func Home(h HomeTab) slackgo.HomeTabViewRequest {
	var blocks []slackgo.Block
	if h.Notice != "" {
		blocks = append(blocks, newSection("notice", plainText(describe.ShortText(h.Notice, 2900))))
	}
	if len(h.Forms) > 0 {
		blocks = append(append(blocks, header("New request")), formButtons(h.Forms, maxListedForms)...)
	}
	if h.Notice == "" || len(h.Waiting)+len(h.Asked)+len(h.Requests) > 0 {
		blocks = append(blocks, h.part("w", "Waiting for you", "No requests are waiting for you. Requests that you can approve or deny appear here.", h.Waiting, h.More.Waiting, MaxHomeWaiting)...)
		blocks = append(blocks, h.part("a", "You asked", "You have no open questions. When you click Ask for details on a card, the request appears here until your question is answered.", h.Asked, h.More.Asked, MaxHomeAsked)...)
		blocks = append(blocks, h.part(homeRequests, "Your requests", "You have no requests. Calls made on your behalf, or by a caller you own, appear here.", h.Requests, h.More.Requests, MaxHomeRequests)...)
		if h.OlderRequests {
			blocks = append(blocks, contextLine(homeRequests+":older", "Further requests are not listed."))
		}
	}
	blocks = append(blocks, contextLine("foot", "Updated "+stamp(h.Now, "{date_short_pretty} {time_secs}", "2006-01-02 15:04:05 UTC")+
		" · Type `/approvals help` for commands."))
	return slackgo.HomeTabViewRequest{Type: slackgo.VTHomeTab, CallbackID: CallbackHome, Blocks: slackgo.Blocks{BlockSet: blocks}}
}

// part renders one section of the Home tab. id prefixes its block ids.
func (h HomeTab) part(id, title, empty string, items []HomeItem, more, most int) []slackgo.Block {
	all := len(items) + max(more, 0)
	items = items[:min(len(items), most)]
	blocks := []slackgo.Block{slackgo.NewHeaderBlock(plainText(fmt.Sprintf("%s (%s)", title, plural.Number(all))), slackgo.HeaderBlockOptionBlockID(id))}
	if all == 0 {
		return append(blocks, contextLine(id+":none", empty))
	}
	for i, item := range items {
		shown := item.blocks(fmt.Sprintf("%s:%d", id, i), h.Now)
		if id != homeRequests { // a view has no room for more rows of buttons
			shown = shown[:2]
		}
		blocks = append(blocks, shown...)
	}
	if left := all - len(items); left > 0 {
		blocks = append(blocks, contextLine(id+":more", "…and "+plural.Number(left)+" more."))
	}
	return blocks
}

// blocks renders the request line, a summary below it, and the buttons that the reader has.
func (i HomeItem) blocks(id string, now time.Time) []slackgo.Block {
	v := i.View
	v.Now = now
	if i.Permalink != "" {
		v.Permalink = i.Permalink
	}
	facts := newSection(id, ours(v.summary(i.Note)))
	if ValidHandle(i.Handle) {
		review := slackgo.NewButtonBlockElement(ActionView, i.Handle, plainText("Review"))
		review.AccessibilityLabel = describe.ShortASCII("Review "+v.Ticket.Call.Method+" "+v.Ticket.Call.Path, 75)
		facts.Accessory = slackgo.NewAccessory(review)
	}
	blocks := []slackgo.Block{rich(id+":req", append(v.titled(preformatted(SubjectOf(v).Line(roomItem))), v.gist()...)...), facts}
	hasNoCard := v.Ticket.UsesGrant() && v.account().Stoppable
	mayWithdraw := i.Own && (v.Ticket.State.Open() || v.account().Stoppable)
	mayTakeBack := v.offersStop() && v.Ticket.ApprovedBy(v.Reader, v.Directory)
	if (hasNoCard || mayWithdraw || mayTakeBack) && ValidHandle(v.Handle) {
		blocks = append(blocks, slackgo.NewActionBlock(id+":"+blockStop, append(v.changeButton(), v.stopButton())...))
	}
	return blocks
}

// gist quotes the start of the justification, because many requests have the same URL.
func (v View) gist() []slackgo.RichTextElement {
	first, _, more := strings.Cut(strings.TrimSpace(v.Ticket.Justification), "\n")
	if first = describe.ShortLine(strings.TrimSpace(first), roomGist); first == "" {
		return nil
	}
	if more && !strings.HasSuffix(first, "…") {
		first += " …"
	}
	return []slackgo.RichTextElement{quote(first)}
}

// summary describes a request in two lines: its state, and its caller and links.
func (v View) summary(note string) string {
	t := v.Ticket
	text := "*" + mrkdwn(v.title(), roomName) + "* · " + mrkdwn(cmp.Or(t.Call.Upstream, "a run"), roomName) + " · rule " + code(t.Plan.Rule, roomName)
	if t.State.Open() {
		if _, ok := v.stage(); ok {
			text += " · " + v.place()
		}
		text += " · expires " + date(t.ExpiresAt)
	} else if t.State.Final() {
		text += " · closed " + date(t.FinishedAt)
	}
	if !t.NotBefore.IsZero() {
		text += " · scheduled for " + date(t.NotBefore)
	}
	text += "\n" + v.requestedBy() + " · " + v.ticketLink() + " · fingerprint " + v.fingerprint()
	if link := v.permalink("Open in its channel"); link != "" {
		text += " · " + link
	}
	if note != "" {
		text += " · " + mrkdwn(note, roomReason)
	}
	return text
}
