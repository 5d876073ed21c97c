package describe

import (
	"slices"

	"countersign/approvals"
)

// Rejection warns the approvers of an open ticket that an upstream rejects its credential, or returns "". rejecting lists
// all upstreams that do. The text is not escaped.
func Rejection(t approvals.Ticket, rejecting []string) string {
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
