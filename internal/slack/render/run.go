package render

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/text/duration"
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

// RunTerms says what approving a run allows, and whether Countersign can enforce that.
func RunTerms(s approvals.RunScope) (heading, text string) {
	if len(s.Covers) == 0 {
		return "Not enforced", "Countersign cannot enforce this run. The command has its own credentials, and the caller reports the outcome. " +
			"It is approved to start once, for up to " + duration.AllUnits(s.MaxDuration) + "."
	}
	return "Enforced", fmt.Sprintf("Up to %s within %s, sent without further approval, if they match:",
		plural.Count(s.MaxCalls, "call", "calls"), duration.AllUnits(s.MaxDuration))
}

// runTitle replaces a card title that speaks of a call.
func (v View) runTitle(title string) string {
	switch t := v.Ticket; {
	case t.Running(v.Now):
		return "Running"
	case t.State == approvals.Executing:
		return "Stopping"
	case t.State == approvals.Succeeded:
		return "Finished"
	}
	return title
}

// runLead returns the first lines of a run's card.
func (v View) runLead() []slackgo.RichTextElement {
	heading, text := RunTerms(*v.Ticket.Plan.Run)
	return []slackgo.RichTextElement{slackgo.NewRichTextSection(bold(heading+": "), literal(text))}
}

// beginRun is [View.begin] for a run. The writer has no call, so it adds no headers and no body.
func (v View) beginRun(room int) *callWriter {
	e := &callWriter{screen: screen{room: room, ordered: true}, run: true}
	_, e.clear = ShownRun(v.Ticket)
	for i, cover := range v.Ticket.Plan.Run.Covers {
		e.put(strings.Repeat("\n", min(i, 1)))
		e.write(cover.String(), oneLine)
	}
	if len(v.Ticket.Plan.Run.Covers) == 0 {
		e.put("No call through Countersign is covered.")
	}
	if e.line = e.out.String(); e.full {
		e.line += "…"
	}
	return e
}

// RunStatement is what the requester says about a run. It is redacted, but not escaped.
type RunStatement struct {
	// Command is quoted as for a shell, and a script in it keeps its lines. Files has a line for each file, with its hash.
	Command, Files, Show string
}

// ShownRun returns a run's statement. complete is false if the values that the run redacts could not be located.
func ShownRun(t approvals.Ticket) (s RunStatement, complete bool) {
	text, complete := display.Mask(t).BodyText()
	var body struct {
		Command, Files json.RawMessage
		Show           string
	}
	if len(text) == 0 || json.Unmarshal(text, &body) != nil {
		return s, complete && len(text) == 0
	}
	s.Show = body.Show
	var words []string
	if json.Unmarshal(body.Command, &words) != nil {
		words = []string{display.Marker}
	}
	for i, word := range words {
		words[i] = shellQuote(word)
	}
	s.Command = strings.Join(words, " ")
	var files []approvals.RunFile
	if body.Files != nil && json.Unmarshal(body.Files, &files) != nil {
		s.Files = display.Marker
		return s, complete
	}
	list := make([]string, len(files))
	for i, f := range files {
		list[i] = "SHA-256 " + f.SHA256 + "  " + shellQuoteInLine(f.Name)
	}
	s.Files = strings.Join(list, "\n")
	return s, complete
}

// runWritings returns the requester's texts about a run. The text of --show has no room on a card.
func (v View) runWritings() []writing {
	if !v.isRun() {
		return nil
	}
	s, _ := ShownRun(v.Ticket)
	return []writing{
		{heading: "Command (stated by the requester): ", text: s.Command, room: roomCommand, keep: lines, code: true},
		{heading: "Files (stated by the requester): ", text: s.Files, room: roomFiles, keep: lines, code: true},
		{heading: "Attached text (from the requester): ", text: s.Show, keep: lines, code: true},
	}
}

// runConsequence says what approving a run does.
const runConsequence = "The command starts once, after the last approval."

// runOutcome is [View.happened] for a run that was started.
func (v View) runOutcome() string {
	t := v.Ticket
	var icon string
	switch t.State {
	case approvals.Executing:
		icon = ":hourglass_flowing_sand: "
	case approvals.Succeeded:
		icon = ":white_check_mark: "
	case approvals.OutcomeUnknown:
		icon = ":warning: "
	case approvals.Pending, approvals.NeedsInfo, approvals.Approved, approvals.Failed, approvals.Denied, approvals.Expired, approvals.Cancelled:
		icon = ":x: "
	}
	return icon + v.approved() + " " + v.runProgress()
}

// runProgress describes a started run in mrkdwn. It leaves the reason for its end to [View.runReason].
func (v View) runProgress() string {
	t := v.Ticket
	if t.Running(v.Now) {
		return strings.TrimSpace("The command is running, until " + date(t.Grant.ExpiresAt) + " at the latest. " + RunCount(t))
	}
	if t.Grant.Ended != nil {
		grant, end := *t.Grant, *t.Grant.Ended
		end.Reason = ""
		grant.Ended = &end
		t.Grant = &grant
	}
	return strings.TrimSpace(mentioning(mrkdwn(RunEnding(t, v.Now), 2*roomReason)) + " " + RunCount(t))
}

// runReason quotes why a run was stopped or became invalid. A person may have written it, so it is never mrkdwn.
func (v View) runReason() []slackgo.RichTextElement {
	g := v.Ticket.Grant
	if g == nil || g.Ended == nil || g.Ended.Reason == "" {
		return nil
	}
	return writing{heading: "Reason: ", quoted: true}.elements(shorten(g.Ended.Reason, 2*roomReason, lines))
}

// RunCount says how many calls a started run has made. It is "" for a run that covers none.
func RunCount(t approvals.Ticket) string {
	if len(t.Plan.Run.Covers) == 0 {
		return ""
	}
	return plural.Number(t.Grant.Used) + " of " + plural.Count(t.Plan.Run.MaxCalls, "call", "calls") + " used."
}

// RunEnding gives the exit status of a run that has ended, and what ended it if that was not the exit. It is not escaped.
func RunEnding(t approvals.Ticket, now time.Time) string {
	if t.RunEnd(now) == approvals.RunExited {
		return runExit(t)
	}
	return runExit(t) + " " + capital(t.RunEnded(now)) + "."
}

func runExit(t approvals.Ticket) string {
	switch status := t.Grant.Run.ExitStatus; {
	case status != nil:
		return fmt.Sprintf("The caller reports exit status %d.", *status)
	case t.State.Final():
		return "No exit status was reported."
	}
	return "No exit status was reported yet."
}

// runBlocks returns the reason for a run's end and the command for a closed card, and the button that stops a running run.
func (v View) runBlocks() (out []slackgo.Block) {
	elements := v.runReason()
	if w := v.runWritings()[0]; w.text != "" {
		elements = append(elements, label(w.heading), preformatted(shorten(w.text, w.room, w.keep)))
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
	return v.threadMessage(blockRun, ":checkered_flag: "+v.runProgress(), "Run ended", list...)
}

// runCallLines lists calls, first those that did not succeed. Equal lines are counted.
func runCallLines(calls []approvals.Ticket) string {
	calls = slices.Clone(calls)
	slices.SortStableFunc(calls, func(a, b approvals.Ticket) int { return cmp.Compare(succeeded(a), succeeded(b)) })
	var lines []string
	counts, rest := map[string]int{}, 0
	for _, t := range calls {
		line := shorten(verbOf(t.Call), 10, asciiLine) + " " + shorten(t.Call.Upstream, 30, oneLine) + " " + objectOf(t.Call, roomGist) + " → " + callResult(t)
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
	if t.State == approvals.Succeeded {
		return 1
	}
	return 0
}

func callResult(t approvals.Ticket) string {
	switch {
	case t.Result == nil || t.Result.Status == 0:
	case t.MayHaveTakenEffect():
		return fmt.Sprintf("%d, may have taken effect", t.Result.Status)
	case t.State == approvals.Failed && t.Result.Status < http.StatusMultipleChoices:
		return fmt.Sprintf("%d, failed", t.Result.Status)
	default:
		return strconv.Itoa(t.Result.Status)
	}
	return strings.ReplaceAll(string(t.State), "_", " ")
}
