package preset

import (
	"bytes"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// streamFailed reports whether a model's server-sent events include an error. Both vendors name such an event "error".
// OpenAI's chat stream has no names, and puts a field "error" in the data. Its Responses API ends with "response.failed".
func (a API) streamFailed(r approvals.Result) bool {
	isModel := a.Preset == "openai" || a.Preset == "anthropic"
	media := strings.ToLower(responseHeader(r, "Content-Type"))
	mayStream := media == "" || strings.HasPrefix(media, "text/event-stream")
	if !isModel || !mayStream {
		return false
	}
	var data []byte
	for line := range bytes.Lines(bytes.TrimPrefix(r.Body, []byte("\uFEFF"))) {
		line = bytes.TrimSpace(line)
		field, value, _ := bytes.Cut(line, []byte(":"))
		switch {
		case string(field) == "event" && slices.Contains([]string{"error", "response.failed"}, string(bytes.TrimSpace(value))):
			return true
		case string(field) == "data" && a.Preset == "openai":
			data = append(data, value...)
		case len(line) > 0:
		case hasErrorField(data):
			return true
		default:
			data = data[:0]
		}
	}
	return hasErrorField(data)
}

func hasErrorField(data []byte) bool {
	if !bytes.Contains(data, []byte(`"error"`)) { // most events need no parsing
		return false
	}
	field := request.ParseJSON(data).At("error")
	return field.Kind() == request.Object || text(field) != ""
}
