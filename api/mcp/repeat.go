package mcp

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"countersign/api/gate"
	"countersign/approvals"
	"countersign/internal/call/repeat"
	"countersign/internal/mcp/mcptool"
)

const (
	// keyMeta names the idempotency key in the _meta of a call, and ageMeta the age in seconds in that of a stored result.
	keyMeta, ageMeta = "countersign/idempotency-key", "countersign/result-age"
	// noticeProperty has the age in structuredContent, which is all that some hosts show to the model.
	noticeProperty = "countersign_notice"
)

// toolKey returns the idempotency key of a tool call, or "". argument is the one among its arguments. The HTTP header
// does not count, because a host sends the same headers with every call.
func toolKey(argument string, meta mcp.Meta) (string, error) {
	if given := meta[keyMeta]; given != nil {
		text, _ := given.(string)
		if text == "" || argument != "" && argument != text {
			return "", invalidArguments(keyMeta + " must be a string, and the call's only idempotency key")
		}
		argument = text
	}
	if argument == "" {
		return "", nil
	}
	return gate.ParseKey([]string{strconv.Quote(argument)})
}

// effectOf reads the annotations of a tool's definition.
func effectOf(definition json.RawMessage) repeat.Effect {
	var tool struct{ Annotations mcp.ToolAnnotations }
	switch {
	case json.Unmarshal(definition, &tool) != nil:
	case tool.Annotations.ReadOnlyHint:
		return repeat.Reads
	case tool.Annotations.IdempotentHint:
		return repeat.Sets
	}
	return repeat.Adds
}

func takenOverResult(t approvals.Ticket) *mcp.CallToolResult {
	return withTicket(textResult("The call was NOT made for this request: a newer identical call took over its ticket and gets the outcome. "+
		"The call is made at most once. To make it twice, wait for that outcome first, or give each call its own idempotency key. Ticket: "+t.ID, true), t)
}

// joinedText tells an agent that its call shares a ticket. Both calls can read that ticket's outcome.
func joinedText(h *gate.Request) string {
	if !h.Repeats() {
		return ""
	}
	return "\nThis call joined the ticket of an earlier identical call. Together they are one call."
}

// addNotice says in the first text of a result that the call was made for an earlier request. With a caveat, the result
// is an error, because one call must not be two successes.
func addNotice(result *mcp.CallToolResult, h *gate.Request, how gate.Handover, withAge bool) {
	var notice string
	switch caveat := h.Caveat(how); {
	case caveat != "":
		notice = caveat + " The result of the first call follows."
		result.IsError = true
	case withAge:
		notice = h.AgeNotice()
	default:
		return
	}
	age, _ := h.Age()
	result.Meta[ageMeta] = strconv.Itoa(int(age.Seconds()))
	result.Content = slices.Insert(result.Content, 0, mcp.Content(&mcp.TextContent{Text: notice}))
	if structured, ok := result.StructuredContent.(map[string]any); ok {
		structured = maps.Clone(structured)
		structured[noticeProperty] = notice
		result.StructuredContent = structured
	}
}

// shortestPatience is a little less than the shortest time for which a known host waits for a tool. OpenAI's Agents SDK
// waits 5 s.
const shortestPatience = 4 * time.Second

// mayHaveGivenUp reports whether the client may have stopped waiting without a sign. Before the revision 2026-07-28, a
// client need neither cancel its request nor close its connection, and the Python SDK does neither.
func (r *post) mayHaveGivenUp(now time.Time) bool {
	return r.revision < mcptool.Stateless && now.Sub(r.arrived) >= shortestPatience
}

// allowNotice adds noticeProperty to an output schema that forbids other properties, because clients validate results.
// It returns any other schema unchanged.
func allowNotice(schema json.RawMessage) json.RawMessage {
	var root map[string]any
	decoder := json.NewDecoder(strings.NewReader(string(schema)))
	decoder.UseNumber()
	if decoder.Decode(&root) != nil || !addNoticeProperty(root, root, make(map[string]bool)) {
		return schema
	}
	changed, _ := json.Marshal(root) // it was decoded from JSON
	return changed
}

// addNoticeProperty changes every schema that applies to the same object as schema. It follows each local reference once.
func addNoticeProperty(root, schema map[string]any, followed map[string]bool) (changed bool) {
	for _, keyword := range []string{"additionalProperties", "unevaluatedProperties"} {
		value, limited := schema[keyword]
		if rule, isSchema := value.(map[string]any); !limited || value == true || isSchema && len(rule) == 0 {
			continue
		}
		properties, ok := schema["properties"].(map[string]any)
		if !ok {
			properties = make(map[string]any)
		}
		properties[noticeProperty] = property("string", "Set by Countersign if the result was stored before this call arrived.")
		schema["properties"], changed = properties, true
	}
	var parts []any
	for _, keyword := range []string{"allOf", "anyOf", "oneOf"} {
		list, _ := schema[keyword].([]any)
		parts = append(parts, list...)
	}
	if ref, _ := schema["$ref"].(string); strings.HasPrefix(ref, "#/") && !followed[ref] {
		followed[ref] = true
		var target any = root
		for name := range strings.SplitSeq(ref[2:], "/") {
			object, _ := target.(map[string]any)
			target = object[name]
		}
		parts = append(parts, target)
	}
	for _, part := range parts {
		if part, ok := part.(map[string]any); ok {
			changed = addNoticeProperty(root, part, followed) || changed
		}
	}
	return changed
}
