package render

import (
	"fmt"
	"slices"
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
)

// MaxListing is how many requests a listing shows at most; with long names fewer fit.
const MaxListing = 15

// maxListingBytes bounds a listing's JSON. Slack silently drops Socket Mode responses of 20 KB or more.
const maxListingBytes = 19_000

// Listing renders a list of requests as the reply to a command. title must be trusted text. Items beyond [MaxListing]
// are counted but not shown.
func Listing(title string, items []HomeItem, now time.Time) Message {
	return listing(fmt.Sprintf("%s: %s", title, plural.Count(requestsIn(items), "request", "requests")), items, now)
}

// FirstOfMany is [Listing] for the beginning of a list whose length is not known.
func FirstOfMany(title string, items []HomeItem, now time.Time) Message {
	m := listing(title, items, now)
	m.Blocks = slices.DeleteFunc(m.Blocks, func(b slackgo.Block) bool { return b.ID() == "more" || b.ID() == "none" })
	m.Blocks = append(m.Blocks, contextLine("more", thereAreMore))
	return m
}

// Single renders one request as the reply to a command.
func Single(item HomeItem, now time.Time) Message {
	m := listing("Request "+item.View.Ticket.ID, []HomeItem{item}, now)
	v := masked(item.View)
	m.Blocks = append(m.Blocks, contextLine(blockHash, "Rule "+code(v.Ticket.Plan.Rule, roomName)+factSeparator+code(v.Line(roomItem), 2*roomItem)))
	return m
}

func listing(text string, items []HomeItem, now time.Time) Message {
	m := Message{Text: mrkdwn(text, 300), Blocks: []slackgo.Block{
		header(describe.ShortLine(text, maxHeaderText)),
	}}
	if len(items) == 0 {
		m.Blocks = append(m.Blocks, contextLine("none", "No requests found. Type `/approvals help` for other commands."))
		return m
	}
	shown, size, l := 0, 0, linter{ids: map[string]bool{}}
	for _, item := range items[:min(len(items), MaxListing)] {
		blocks := item.blocks(fmt.Sprintf("i:%d", shown), now)
		if shown > 0 {
			blocks = slices.Insert(blocks, 0, slackgo.Block(slackgo.NewDividerBlock()))
		}
		l.blocks(blocks)
		if size += len(encode(blocks)); l.text > roomListing || len(m.Blocks)+len(blocks) >= maxBlocks || size > maxListingBytes {
			break
		}
		m.Blocks = append(m.Blocks, blocks...)
		shown++
	}
	if left := requestsIn(items[shown:]); left > 0 {
		m.Blocks = append(m.Blocks, contextLine("more", "…and "+plural.Number(left)+" more. "+inConsole))
	}
	return m
}

// Help renders what /approvals can do.
func Help() Message {
	return Message{Text: "What /approvals can do", Blocks: []slackgo.Block{
		header("What /approvals can do"),
		section("help", "`/approvals` lists the requests waiting for your decision.\n"+
			"`/approvals new` lists the forms with which you can ask for a call, and `/approvals new NAME` opens one.\n"+
			"`/approvals mine` lists your requests and their status.\n"+
			"`/approvals show tkt_…` shows one request.\n"+
			"`/approvals away` enters or ends your absence, during which your delegate decides.\n"+
			"`/approvals login` gives you a link that logs you in to the console.\n"+
			"`/approvals link` links your Slack account to Countersign, or shows the current link.\n"+
			"`/approvals help` shows this help.\n\n"+
			"Only you see the replies. To approve or deny a request, use its card or click *Review*."),
	}}
}

// LinkOffer renders the one-time link with which a user links their Slack account. address must be trusted: it is not
// escaped.
func LinkOffer(address string) Message {
	const text = "Log in to Countersign to link this Slack account."
	return Message{Text: text, Blocks: []slackgo.Block{
		section("said", text+"\n*<"+address+"|Open the link>*"),
		contextLine("terms", "The link works once and expires in ten minutes. Do not share it: this Slack account is linked to the person who opens it."),
	}}
}
