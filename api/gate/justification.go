package gate

import (
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/policy"
)

// Via is the interface through which a submit arrived. Its value tells that client how to give a justification.
type Via string

// The interfaces.
const (
	ViaREST  Via = `set the field "justification", or pass --why to countersign submit`
	ViaProxy Via = "send it in the header Countersign-Justification. If your program cannot add a header, start it with countersign run --justification"
	ViaRun   Via = `pass --justification to countersign run, or set the field "justification"`
	ViaForm  Via = "say why you need this"
	ViaTool  Via = `call the tool again with the argument "justification"`
	// ViaServerTool is a tool of an MCP server, whose own arguments may include one named justification.
	ViaServerTool Via = `call the tool again with the argument "` + JustificationArgument + `"`
)

// JustificationArgument is the argument that the gate adds to an MCP server's tools, and does not pass on.
const JustificationArgument = "countersign_justification"

// Justify is [policy.Config.Justify], with advice for the client in a refusal.
func Justify(config *policy.Config, plan approvals.Plan, text string, via Via) approvals.Plan {
	plan = config.Justify(plan, text)
	if plan.Refusal != "" {
		plan.Refusal += "; " + string(via)
	}
	return plan
}

// justificationOf returns the justification of a call. A call with a run's key that needs one and has none gets the
// run's, because the run's command usually cannot give one.
func justificationOf(c *Client, text string, plans []approvals.Plan) string {
	needsOne := func(plan approvals.Plan) bool { return c.Config.Justify(plan, "").Refusal != "" }
	if c.Run != nil && strings.TrimSpace(text) == "" && slices.ContainsFunc(plans, needsOne) {
		return c.Run.Justification
	}
	return text
}
