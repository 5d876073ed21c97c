package preset

import (
	"bytes"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// StreamBrokeOff reports whether a model's answer lacks its last event, although the response ended properly. A relay that
// loses its own connection does that. Other endpoints have other last events, and are not checked.
func StreamBrokeOff(preset string, call approvals.Call, r approvals.Result) bool {
	answers := slices.Contains([]string{"messages", "completions", "responses"}, path.Base(call.Path))
	if !isModel(preset) || !answers || call.Method != http.MethodPost || r.Truncated {
		return false
	}
	s := readStream(preset, r)
	return s.begun && !s.finished
}

func isModel(preset string) bool { return preset == "openai" || preset == "anthropic" }

// modelStream is what the server-sent events of a model have shown.
type modelStream struct{ begun, finished, failed bool }

func readStream(preset string, r approvals.Result) (s modelStream) {
	media := strings.ToLower(responseHeader(r, "Content-Type"))
	declared := strings.HasPrefix(media, "text/event-stream")
	undeclared := media == "" && isModel(preset)
	if !declared && !undeclared {
		return s
	}
	s.begun = declared
	var data []byte
	for line := range bytes.Lines(bytes.TrimPrefix(r.Body, []byte(byteOrderMark))) {
		line = bytes.TrimSpace(line)
		if len(line) == 0 {
			s.addData(data)
			data = data[:0]
			continue
		}
		switch field, value, _ := bytes.Cut(line, []byte(":")); string(field) {
		case "event":
			s.begun = true
			s.addName(string(bytes.TrimSpace(value)))
		case "data":
			s.begun = true
			data = append(data, value...)
		case "", "id", "retry":
		default: // a relay can append its error as plain JSON
			if s.begun {
				data = append(data, line...)
			}
		}
	}
	s.addData(data)
	return s
}

// addName reads the name of an event. Some gateways leave out the line "event:", so the type in the data counts too.
func (s *modelStream) addName(name string) {
	switch name {
	case "error", "response.failed":
		s.failed = true
	case "message_stop", "response.completed", "response.incomplete":
		s.finished = true
	}
}

// mayEnd matches the data that is worth parsing. Most events are not.
var mayEnd = regexp.MustCompile(`"(?:error"|message_stop"|response\.(?:failed|completed|incomplete)"|finish_reason"\s*:\s*")`)

// addData reads the data of an event. OpenAI's chat stream has no names. It has a field "error", or else a finish_reason and
// then [DONE], which some compatible servers leave out.
func (s *modelStream) addData(data []byte) {
	if string(bytes.TrimSpace(data)) == "[DONE]" {
		s.finished = true
	}
	if !mayEnd.Match(data) {
		return
	}
	event := request.ParseJSON(data)
	s.addName(text(event.At("type")))
	if field := event.At("error"); field.Kind() == request.Object || text(field) != "" {
		s.failed = true
	}
	if choices := event.At("choices"); choices.Kind() == request.List && choices.Len() > 0 {
		s.finished = s.finished || text(choices.Index(0).At("finish_reason")) != ""
	}
}
