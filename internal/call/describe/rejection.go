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
	const statusUnauthorized = 401
	text := ShortLine(upstreams[i], 60) + " rejects Countersign's credential (401). Until an operator replaces it, "
	switch {
	case t.Plan.Run != nil:
		return text + "the run's calls to it cannot succeed."
	case t.Plan.RetriesOn(statusUnauthorized):
		return text + "an approved call waits, and can expire."
	}
	return text + "an approved call fails, and must be submitted again."
}
