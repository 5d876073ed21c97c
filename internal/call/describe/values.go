package describe

import (
	"regexp"
	"slices"
	"strings"

	"countersign/internal/call/display"
)

// numberLine matches a line of [Subject.Values] whose value is a number, also in quotes.
var numberLine = regexp.MustCompile(`[:=] "?-?[0-9.]+"?$`)

// Values returns the values of the query and the body, each on one line, redacted and escaped. Numbers come first, because
// a screen that lacks room must not leave out an amount. A body without fields is one value. A value is cut at roomOthers.
func (s Subject) Values() []string {
	e := s.begin(0, 1)
	var values []string
	for pair := range strings.SplitSeq(e.call.QueryText(), "&") {
		if pair != "" {
			values = append(values, strings.Replace(display.URL(pair), "=", " = ", 1))
		}
	}
	fields, ok := e.otherFields(func(BodyField) bool { return false })
	if body, _ := e.call.BodyText(); !ok {
		fields = []string{string(body)}
	}
	var numbers, others []string
	for _, value := range append(values, fields...) {
		w := callWriter{screen: screen{room: roomOthers, ordered: true}}
		w.writeField(value, ok && e.call.IsJSON())
		if numberLine.MatchString(value) {
			numbers = append(numbers, w.out.String())
		} else {
			others = append(others, w.out.String())
		}
	}
	return slices.Concat(numbers, others)
}
