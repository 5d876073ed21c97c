package mcp

import (
	"encoding/json"
	"slices"

	"countersign/api/gate"
	"countersign/internal/openapi/openapitool"
	"countersign/internal/text/boundedjson"
	"countersign/internal/text/jsonedit"
	"countersign/policy"
)

// mayRequireJustification reports whether a rule that can match an upstream's calls requires a justification.
func mayRequireJustification(config *policy.Config, upstream string) bool {
	return slices.ContainsFunc(config.Rules, func(r policy.Rule) bool {
		return r.Justification != nil && (r.Match.Upstream == "" || r.Match.Upstream == upstream)
	})
}

// withJustification adds the optional argument for a justification to the input schema of an MCP server's tool.
func withJustification(schema any) any {
	encoded, err := json.Marshal(schema)
	var members map[string]json.RawMessage
	if err != nil || boundedjson.Unmarshal(encoded, &members) != nil || members == nil {
		return schema
	}
	var properties map[string]json.RawMessage
	if boundedjson.Unmarshal(members["properties"], &properties) != nil || properties == nil {
		properties = map[string]json.RawMessage{}
	}
	properties[gate.JustificationArgument], _ = json.Marshal(property("string", openapitool.JustificationHelp))
	members["properties"], _ = json.Marshal(properties)
	return members
}

// takeJustification removes that argument from a call's arguments, and returns its text.
func takeJustification(arguments []byte) (rest []byte, text string, err error) {
	var members map[string]json.RawMessage
	if boundedjson.Unmarshal(arguments, &members) != nil || members[gate.JustificationArgument] == nil {
		return arguments, "", nil //nolint:nilerr // other checks refuse arguments that are not an object
	}
	if json.Unmarshal(members[gate.JustificationArgument], &text) != nil {
		return nil, "", invalidArguments(gate.JustificationArgument + " must be a string")
	}
	rest, err = jsonedit.WithoutMembers(arguments, []jsonedit.Path{{gate.JustificationArgument}})
	return rest, text, err
}
