package describe

import (
	"regexp"
	"slices"
	"strings"

	"countersign/internal/call/display"
)

var (
	// nestedLine matches a line of [Subject.Values] whose name has several steps, such as items[0].sku.
	nestedLine = regexp.MustCompile(`^[^ ]*[.\[]`)
	// numberLine matches one whose value is a number, also in quotes.
	numberLine = regexp.MustCompile(`[:=] "?-?[0-9.]+"?$`)
)

// Values returns the values of the query, the body and the headers that are not routine. Each is on one line, redacted,
// escaped, and cut at roomOthers. A body without fields is one value. The order suits a screen that lacks room: first the
// numbers and then the other values at the top level, then the headers, and last the nested values as they are sent.
func (s Subject) Values() []string {
	e := s.begin(0, 1)
	var values []string
	for pair := range strings.SplitSeq(e.call.QueryText(), "&") {
		if pair != "" {
			values = append(values, strings.Replace(display.URL(pair), "=", " = ", 1))
		}
	}
	fields, hasFields := e.otherFields(func(BodyField) bool { return false })
	if body, _ := e.call.BodyText(); !hasFields {
		fields = []string{string(body)}
	}
	var numbers, others, nested []string
	for _, value := range append(values, fields...) {
		w := callWriter{screen: screen{room: roomOthers, ordered: true}}
		w.writeField(value, hasFields && e.call.IsJSON())
		switch line := w.out.String(); {
		case nestedLine.MatchString(value):
			nested = append(nested, line)
		case numberLine.MatchString(value):
			numbers = append(numbers, line)
		default:
			others = append(others, line)
		}
	}
	e.skipRoutine()
	for _, h := range e.listed {
		if h.Value.Hidden {
			h.Value.Text = display.Marker
		}
		if !strings.EqualFold(h.Name, "Content-Type") {
			others = append(others, ShortLine(h.Name+": "+h.Value.Text, roomOthers))
		}
	}
	return slices.Concat(numbers, others, nested)
}
