package render

import (
	"regexp"
	"slices"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
)

// GlassBroken renders the announcement of a break-glass approval, for a card's thread or another channel. It shows who
// broke the glass, the call, the reason and the number of bypassed approvals, and mentions the bypassed approvers.
func GlassBroken(v View, d approvals.Decision) Message {
	n := v.missing(d)
	request := []slackgo.RichTextElement{preformatted(v.Line(roomLine))}
	if v.untitled {
		request[0] = slackgo.NewRichTextSection(literal("The call is not shown in this channel."))
	}
	if d.Comment != "" {
		request = append(request, label("Reason: "), quote(describe.ShortText(v.secrets().Scrub(d.Comment), roomThread)))
	}
	title := "Glass broken by " + mrkdwn(v.Directory.DisplayName(d.Person), roomName)
	if v.Ticket.OwnBypass(d) {
		title += " on their own call"
	}
	m := Message{
		Text: v.sentenceOf(title) + "; " + bypassed(n),
		Blocks: []slackgo.Block{
			header(v.headlineOf("Glass broken")),
			section("glass", ":rotating_light: "+v.glass(d)),
			rich(blockRequest, request...),
		},
	}
	if who := v.bypassedApprovers(d); len(who) > 0 {
		m.Blocks = append(m.Blocks, section("asked", "Bypassed approvers: "+list(who, " and ")+"."))
	}
	m.Blocks = append(m.Blocks, contextLine("ref", "Ticket "+v.ticketLink()))
	return m
}

// glass says who broke the glass and how many approvals that bypassed.
func (v View) glass(d approvals.Decision) string {
	whose := "this"
	if v.Ticket.OwnBypass(d) {
		whose = "their own"
	}
	return v.person(d.Person) + " approved " + whose + " call alone: " + bypassed(v.missing(d)) + "."
}

func bypassed(n int) string {
	if n == 1 {
		return "1 approval was bypassed"
	}
	return plural.Number(n) + " approvals were bypassed"
}

// missing counts the approvals that were outstanding when the glass was broken, in that stage and later ones.
func (v View) missing(d approvals.Decision) int {
	t := v.Ticket
	if i := slices.IndexFunc(t.Decisions, func(x approvals.Decision) bool {
		return x.Verdict == approvals.GlassBroken && x.At.Equal(d.At) && x.Person == d.Person
	}); i >= 0 {
		t.Decisions = t.Decisions[:i]
	}
	t.State = approvals.Approved // as it was then, also if the ticket has reopened
	return View{Ticket: t}.missingApprovals(d.Stage)
}

// missingApprovals counts the approvals that the ticket lacks from a stage on.
func (v View) missingApprovals(from int) (n int) {
	for i, stage := range v.story().Stages {
		if i >= from {
			n += max(stage.Needed-stage.Have, 0)
		}
	}
	return n
}

// bypassedApprovers mentions the approvers who had not decided when the glass was broken.
func (v View) bypassedApprovers(d approvals.Decision) []string {
	t, asked := v.Ticket, make(map[string]bool)
	barred := t.Barred(v.Directory)
	for _, set := range v.story().Stage(d.Stage).Sets {
		for name := range v.dir().Members(set.From) {
			asked[name] = !barred[name]
		}
	}
	for _, x := range t.Decisions {
		asked[x.Person] = false
	}
	var out []string
	for _, name := range approvals.Names(asked) {
		if asked[name] {
			out = append(out, v.person(name))
		}
	}
	return out
}

// hour returns a "not before" clause if the call is scheduled for later.
func (v View) hour() string {
	if !v.Now.Before(v.Ticket.NotBefore) {
		return ""
	}
	return ", not before " + date(v.Ticket.NotBefore)
}

var channelPattern = regexp.MustCompile(`^[CG][A-Z0-9]{1,30}$`)

// channelMention mentions a configured channel.
func channelMention(channel string) string {
	if channelPattern.MatchString(channel) {
		return "<#" + channel + ">"
	}
	return "*" + mrkdwn(channel, roomName) + "*"
}

// announceChannels lists the channels in which a bypass is announced.
func (v View) announceChannels() (out []string) {
	stage, _ := v.stage()
	if stage.Channel != "" {
		out = append(out, channelMention(stage.Channel))
	}
	for _, channel := range v.Ticket.Plan.BreakGlass.Channels() {
		if channel != stage.Channel {
			out = append(out, channelMention(channel))
		}
	}
	return out
}
