package describe

import (
	"slices"
	"strings"
	"time"
	"unicode"

	"countersign/approvals"
	"countersign/internal/call/display"
)

// Ownerless is the warning for a caller whose owners are all inactive.
const Ownerless = "All owners of this caller are inactive. Find out who makes its calls now."

// Unattended is the warning for [approvals.Attendance.Unattended].
const Unattended = "The approvers that this request needs are not at work before its deadline. It expires unless they decide outside their hours."

// Truncated is the warning for a success whose response was cut, and TruncatedMark is its short form.
const (
	Truncated     = "The response was truncated: it was cut at the size limit, or broke off."
	TruncatedMark = "response truncated"
)

// Warnings tells the approvers of an open ticket what is wrong around its call, or returns "". dir comes from
// [approvals.Directory.At], and rejecting says since when some upstreams reject their credential. The text is not escaped.
func Warnings(t approvals.Ticket, dir approvals.Directory, rejecting map[string]time.Time) string {
	text := rejection(t, rejecting)
	if IsOwnerless(t, dir) {
		text += " " + Ownerless
	}
	if t.Attendance(dir).Unattended {
		text += " " + Unattended
	}
	return strings.TrimSpace(text)
}

// IsOwnerless reports whether a ticket gets the warning [Ownerless].
func IsOwnerless(t approvals.Ticket, dir approvals.Directory) bool {
	return t.State.Open() && dir.Ownerless(t.Caller) && !t.Plan.Personal()
}

func rejection(t approvals.Ticket, rejecting map[string]time.Time) string {
	upstreams := []string{t.Call.Upstream}
	if t.Plan.Run != nil {
		for _, cover := range t.Plan.Run.Covers {
			upstreams = append(upstreams, cover.Upstreams...)
		}
	}
	i := slices.IndexFunc(upstreams, func(name string) bool { return !rejecting[name].IsZero() })
	if i < 0 || !t.State.Open() {
		return ""
	}
	seen := rejecting[upstreams[i]].UTC().Format("2006-01-02 15:04 UTC")
	return ShortLine(upstreams[i], 60) + " rejected Countersign's credential on " + seen + ". No recovery has been seen since."
}

// CallWarnings returns the card's warnings about the call itself as plain sentences, which are not escaped.
func CallWarnings(t approvals.Ticket) (out []string) {
	if b := t.Plan.OverBudget; b != nil {
		out = append(out, "This call would exceed the budget of rule "+b.Rule+".")
	}
	if p := t.ShownPreview(); p != nil && p.Error != "" && !t.CreatesObject() {
		out = append(out, "The preview failed ("+p.Error+").")
	}
	if display.Mask(t).SharedNames() > 0 {
		out = append(out, "A name is in both the query and the body, and the upstream may use either value.")
	}
	if HasGap(t) {
		out = append(out, "This request contains a long run of whitespace. Read what is before and after it.")
	}
	if what := Disclosure(t); what != "" {
		out = append(out, HeadingDisclosure+what+".")
	}
	return out
}

const (
	// lineWidth is roughly the width of a line in Slack. maxGap is the run of whitespace that triggers a warning.
	lineWidth = 80
	maxGap    = 5 * lineWidth
)

// HasGap reports whether text follows so much whitespace that an approver might not scroll to it.
func HasGap(t approvals.Ticket) bool {
	body, _ := display.Mask(t).BodyText()
	for _, text := range []string{string(body), t.Justification} {
		width := 0
		for _, r := range strings.ReplaceAll(text, `\u3000`, "\u3000") {
			switch {
			case r == '\n':
				width += lineWidth
			case unicode.IsSpace(r):
				width++
			case width >= maxGap:
				return true
			default:
				width = 0
			}
		}
	}
	return false
}
