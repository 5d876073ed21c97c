package upstream

import (
	"countersign/approvals"
	"countersign/internal/mcp/toolcall"
	"countersign/policy"
)

// OutlastsOutage is [approvals.Ticket.OutlastsOutage] with what only the configuration and the server know. A ticket takes
// every POST under a budget for a write, but a GraphQL query or a read-only tool fails at once, as a GET does.
func (s *Sender) OutlastsOutage(config *policy.Config, t approvals.Ticket) bool {
	onlyByBudget := t.Plan.Action == approvals.ActionAllow && t.Plan.Budget != nil
	if onlyByBudget && s.Reads(config, t) {
		return false
	}
	return t.OutlastsOutage()
}

// Reads reports whether a ticket's call is known to change nothing. For a tool, it trusts the last list of its server.
func (s *Sender) Reads(config *policy.Config, t approvals.Ticket) bool {
	u, _ := config.Upstream(t.Call.Upstream)
	if u.Protocol != policy.ProtocolMCP {
		return config.Reads(t.Call)
	}
	catalog := s.mcp.Server(u.Digest, t.Caller).Latest()
	return catalog != nil && toolcall.Reads(catalog.Tools, t.Call.Path)
}
