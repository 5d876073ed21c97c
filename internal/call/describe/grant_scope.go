package describe

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/display"
)

const (
	// maxFreeFields is how many of the fields that may differ are named.
	maxFreeFields = 6
	// roomMatches bounds what a rule matches, roomName a configured name, and roomFieldName the name of a field.
	roomMatches, roomName, roomFieldName = 300, 60, 40
	// roomPinned is enough for a field's name and its longest value with every character spelled out.
	roomPinned = 2600
)

// FormerMatch is [Subject.Matches] for a ticket whose rule has changed. A ticket keeps only a digest of what its rule matched.
const FormerMatch = "the calls that the rule matched at the time"

// GrantScope says in words what counts as a call similar to a ticket's. Its texts are escaped, and are not markup.
type GrantScope struct {
	// Calls names the methods and paths, the upstream, the caller and the rule.
	Calls string
	// Pinned has one condition for each pinned value, such as `customer is "cus_42"`.
	Pinned []string
	// Free says what may differ, such as "any amount, and any other value".
	Free string
}

// NewGrantScope describes the scope of s.Ticket. It also uses s.Pinned and s.Matches.
func NewGrantScope(s Subject) GrantScope {
	t := s.Ticket
	out := GrantScope{Calls: ShortLine(cmp.Or(s.Matches, "any call"), roomMatches) + " on " + ShortLine(t.Call.Upstream, roomName) +
		", from " + ShortLine(t.Caller, roomName) + ", under rule " + ShortLine(t.Plan.Rule, roomName)}
	for _, p := range s.Pinned {
		out.Pinned = append(out.Pinned, ShortInOrder(PinInWords(p), roomPinned))
	}
	for _, name := range s.freeFields() {
		out.Free += "any " + ShortInOrder(name, roomFieldName) + ", "
	}
	switch {
	case s.Matches == FormerMatch:
		out.Free = "not known, because the configuration has changed since"
	case out.Free != "":
		out.Free += "and any other value"
	case out.Pinned != nil:
		out.Free = "any other value"
	default:
		out.Free = "every value"
	}
	return out
}

// fieldWords maps the first step of a pinned field to the words around the rest of its name.
var fieldWords = map[string][2]string{
	"body": {}, "args": {}, "form": {}, "vars": {"", " in the path"}, "query": {"", " in the query"}, "headers": {"the header ", ""},
}

// PinInWords returns text such as `customer is "cus_42"` or `amount is at most 500`.
func PinInWords(p approvals.PinnedValue) string {
	name := p.Field
	if part, rest, ok := strings.Cut(name, "."); ok {
		name = fieldWords[part][0] + rest + fieldWords[part][1]
	}
	if p.AtMost {
		return name + " is at most " + cmp.Or(p.Value, "that of the approved call")
	}
	return name + " is " + cmp.Or(p.Value, "as in the approved call")
}

var pathVariable = regexp.MustCompile(`\{(\w+)`)

// freeFields names the first variables of the rule's path and fields of the call's body that are not pinned.
func (s Subject) freeFields() (out []string) {
	add := func(name string, pinnedAs ...string) {
		if len(out) < maxFreeFields && !slices.Contains(out, name) &&
			!slices.ContainsFunc(s.Pinned, func(p approvals.PinnedValue) bool { return slices.Contains(pinnedAs, p.Field) }) {
			out = append(out, name)
		}
	}
	for _, m := range pathVariable.FindAllStringSubmatch(s.Matches, -1) {
		add(m[1]+" in the path", "vars."+m[1], "path")
	}
	call := display.Mask(s.Ticket)
	body, _ := call.BodyText()
	if call.IsForm() {
		fields, _ := display.FormFields(body)
		for _, f := range fields {
			add(f.Name, "form."+f.Name)
		}
	}
	display.JSONLeaves(body, func(leaf display.Leaf) {
		path := strings.Join(leaf.Path, ".")
		add(leaf.Name(), "body."+path, "args."+path)
	})
	return out
}
