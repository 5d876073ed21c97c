package describe

import (
	"encoding/json"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/text/plural"
)

const (
	// roomCall bounds the request line and the headers of [Subject.InFields], and maxCallHeaders the number of headers.
	roomCall       = 500
	maxCallHeaders = 6
	// roomOthers and maxOthers bound the fields of the body that are listed. More are only counted.
	roomOthers = 1000
	maxOthers  = 10
)

// BodyField is one value of a JSON body or of a form. It is redacted, but not escaped.
type BodyField struct {
	// Variable and Path name the field as a rule does. Variable is "body" or "form".
	Variable string
	Path     []string
	// Name is the field's name for people, and JSON is its value.
	Name, JSON string
}

// InFields returns the request line, the headers, and the fields of the body. It leaves out a field if shown reports that
// the screen already has it. It returns false if the call is not made of a few headers and fields.
func (s Subject) InFields(shown func(BodyField) bool) (Excerpt, bool) {
	if s.isRun() {
		return Excerpt{}, false
	}
	e := s.begin(roomCall, 1)
	if e.skipRoutine(); e.call.IsJSON() { // the fields imply it
		e.skipRoutine(approvals.Header{Name: "Content-Type", Value: "application/json"})
	}
	e.headers()
	if e.full || len(e.listed) > maxCallHeaders {
		return Excerpt{}, false
	}
	out := Excerpt{Call: strings.Split(e.out.String(), "\n")}
	others, count, ok := e.otherFields(shown)
	if !ok {
		return Excerpt{}, false
	}
	w := callWriter{screen: screen{room: roomOthers, ordered: true}}
	for i, line := range others {
		w.put(strings.Repeat("\n", min(i, 1)))
		if e.call.IsJSON() {
			w.writeJSON(line)
		} else {
			w.write(line, oneLine)
		}
	}
	if out.Complete = !w.full && count <= maxOthers; out.Complete {
		out.Text, e.spelled = w.out.String(), e.spelled+w.spelled
	} else {
		out.Omitted = count
	}
	if hidden := e.queryHidden + e.headersHidden + e.bodyHidden; hidden > 0 {
		out.Account = append(out.Account, plural.Count(hidden, "value", "values")+" redacted")
	}
	out.Account = append(out.Account, e.changes()...)
	return out, true
}

// otherFields counts the fields of the body that are not shown yet, and returns the first of them as lines. It
// returns false if the body has no fields or cannot be redacted.
func (e *callWriter) otherFields(shown func(BodyField) bool) (lines []string, count int, ok bool) {
	parts, understood := e.call.Body()
	if e.call.BodySize() == 0 || !understood {
		return nil, 0, understood
	}
	for _, p := range parts {
		if p.Hidden {
			e.bodyHidden++
		}
	}
	listed := func(f BodyField) bool {
		if shown(f) {
			return false
		}
		count++
		return count <= maxOthers
	}
	body, _ := e.call.BodyText()
	switch {
	case e.call.IsJSON():
		ok = display.JSONLeaves(body, func(leaf display.Leaf) {
			if listed(BodyField{Variable: "body", Path: leaf.Path, Name: leaf.Name(), JSON: leaf.Value}) {
				lines = append(lines, leaf.Name()+": "+leaf.Value)
			}
		})
	case e.call.IsForm():
		var fields []display.Field
		fields, ok = display.FormFields(body)
		for _, f := range fields {
			value, _ := json.Marshal(f.Value) // a string always marshals
			if listed(BodyField{Variable: "form", Path: []string{f.Name}, Name: f.Name, JSON: string(value)}) {
				lines = append(lines, f.Name+" = "+f.Value)
			}
		}
	}
	return lines, count, ok
}
