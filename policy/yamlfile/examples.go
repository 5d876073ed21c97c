package yamlfile

// examples are the hints for a part of a rule that is not written as a mapping.
var examples = map[string]string{
	"match":           "write match: {upstream: billing, methods: [POST], path: /refunds}",
	"summary":         `write summary: {title: "Refund to {{ body.customer }}"}`,
	"preview":         `write preview: {path: "/customers/{id}"}, with the path that reads the object`,
	"budget":          "write budget: {calls: 20, per: 1h} or {sum: body.amount, max: 5000, per: 24h}",
	"grants":          "write grants: {max_duration: 1h, max_calls: 20, same: [body.customer]}",
	"break_glass":     "write break_glass: {from: [oncall]}",
	"a stage":         "write {name: finance, need: [{from: [finance], approvals: 1}]}",
	"an approver set": "write {from: [finance], approvals: 1}",
	"an escalation":   "write {after: 1h, to: [oncall]}",
	"remind":          "write remind: {every: 1h}",
	"notify":          `write notify: {channel: "#approvals"}`,
}
