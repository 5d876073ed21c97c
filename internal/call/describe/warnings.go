package describe

import (
	"slices"
	"strings"

	"countersign/approvals"
)

// Ownerless is the warning for a caller whose owners are all inactive.
const Ownerless = "All owners of this caller are inactive. Find out who makes its calls now."

// Unattended is the warning for [approvals.Attendance.Unattended].
const Unattended = "The approvers that this request needs are not at work before its deadline. It expires unless they decide outside their hours."

// Warnings tells the approvers of an open ticket what is wrong around its call, or returns "". dir comes from
// [approvals.Directory.At], and rejecting lists the upstreams that reject their credential. The text is not escaped.
func Warnings(t approvals.Ticket, dir approvals.Directory, rejecting []string) string {
	text := rejection(t, rejecting)
	if t.State.Open() && dir.Ownerless(t.Caller) && !t.Plan.Personal() {
		text += " " + Ownerless
	}
	if t.Attendance(dir).Unattended {
		text += " " + Unattended
	}
	return strings.TrimSpace(text)
}

func rejection(t approvals.Ticket, rejecting []string) string {
	upstreams := []string{t.Call.Upstream}
	if t.Plan.Run != nil {
		for _, cover := range t.Plan.Run.Covers {
			upstreams = append(upstreams, cover.Upstreams...)
		}
	}
	i := slices.IndexFunc(upstreams, func(name string) bool { return slices.Contains(rejecting, name) })
	if i < 0 || !t.State.Open() {
		return ""
	}
	text := ShortLine(upstreams[i], 60) + " rejects Countersign's credential. Until an operator replaces it, "
	if t.Plan.Run != nil {
		return text + "the run's calls to it cannot succeed."
	}
	return text + "this call cannot succeed, even if it is approved."
}
