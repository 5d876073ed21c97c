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
	count := 0
	others, ok := e.otherFields(func(f BodyField) bool {
		if shown(f) {
			return true
		}
		count++
		return count > maxOthers
	})
	if !ok {
		return Excerpt{}, false
	}
	w := callWriter{screen: screen{room: roomOthers, ordered: true}}
	for i, line := range others {
		w.put(strings.Repeat("\n", min(i, 1)))
		w.writeField(line, e.call.IsJSON())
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

// writeField writes a line from [callWriter.otherFields].
func (w *callWriter) writeField(line string, isJSON bool) {
	if isJSON {
		w.writeJSON(line)
	} else {
		w.write(line, oneLine)
	}
}

// otherFields returns the fields of the body as lines, except those that skip names. It returns false if the body has no
// fields or cannot be redacted.
func (w *callWriter) otherFields(skip func(BodyField) bool) (lines []string, ok bool) {
	parts, understood := w.call.Body()
	if w.call.BodySize() == 0 || !understood {
		return nil, understood
	}
	for _, p := range parts {
		if p.Hidden {
			w.bodyHidden++
		}
	}
	body, _ := w.call.BodyText()
	switch {
	case w.call.IsJSON():
		ok = display.JSONLeaves(body, func(leaf display.Leaf) {
			if !skip(BodyField{Variable: "body", Path: leaf.Path, Name: leaf.Name(), JSON: leaf.Value}) {
				lines = append(lines, leaf.Name()+": "+leaf.Value)
			}
		})
	case w.call.IsForm():
		var fields []display.Field
		fields, ok = display.FormFields(body)
		for _, f := range fields {
			value, _ := json.Marshal(f.Value) // a string always marshals
			if !skip(BodyField{Variable: "form", Path: []string{f.Name}, Name: f.Name, JSON: string(value)}) {
				lines = append(lines, f.Name+" = "+f.Value)
			}
		}
	}
	return lines, ok
}
