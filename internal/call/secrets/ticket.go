package secrets

import (
	"maps"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/call/request"
)

// Found are the secrets of one ticket.
type Found struct {
	// Masks reports whether a value is masked that an approver must see.
	Masks bool

	values []string
	// overflow means that there are more secrets than values.
	overflow bool
}

// Mask returns a copy of a ticket for a message. The copy no longer matches its digest. Without the call's body, its
// secrets are not found in the summary.
func Mask(t approvals.Ticket) (approvals.Ticket, Found) {
	f := &finder{}
	for name, value := range t.Call.FormValues {
		if isSecret(name, value) {
			f.known = append(f.known, value)
			f.remember(value)
		}
	}
	t.Call = f.call(t)
	masks := f.count > 0
	if p := t.ShownPreview(); p == t.Preview && p != nil {
		masked := f.preview(*p)
		masks = masks || !slices.Equal(masked.Changes, p.Changes)
		t.Preview = &masked
	}
	found := f.found()
	if t.Callback != nil { // its query is no part of the call, so approvers miss nothing
		callback := *t.Callback
		if address, query, ok := strings.Cut(callback.URL, "?"); ok {
			callback.URL = address + "?" + new(finder).pairs(query)
		}
		t.Callback = &callback
	}
	shown := t.ShownSummary()
	t.Summary = found.summary(t.Summary)
	if t.Preview != nil {
		p := *t.Preview
		p.Summary = found.summary(p.Summary)
		t.Preview = &p
	}
	masked := t.ShownSummary()
	found.Masks = masks || masked.Title != shown.Title || !slices.Equal(masked.Fields, shown.Fields)
	t.Justification = found.Scrub(t.Justification)
	t.Call.FormValues = maps.Clone(t.Call.FormValues)
	for name, value := range t.Call.FormValues {
		t.Call.FormValues[name] = found.Scrub(value)
	}
	return t, found
}

func (f *finder) found() Found {
	slices.SortFunc(f.values, func(a, b string) int { return len(b) - len(a) }) // one can contain another
	return Found{values: f.values, overflow: f.count > len(f.values)}
}

// call masks what the rule's redactions leave of a call.
func (f *finder) call(t approvals.Ticket) approvals.Call {
	call, shown := t.Call, display.Mask(t)
	if query := shown.QueryText(); query != "" {
		if masked := f.pairs(query); masked != query {
			call.Query = masked
		}
	}
	raw, _ := shown.BodyText()
	body, mask := string(raw), f.text
	if request.Read(call).IsForm() && !shown.ValidJSON() {
		mask = f.pairs
	}
	if masked := mask(body); masked != body {
		call.Body = []byte(masked)
	}
	return call
}

func (f *finder) preview(p approvals.Preview) approvals.Preview {
	fields := make([]approvals.FieldChange, len(p.Fields))
	for i, field := range p.Fields {
		fields[i] = approvals.FieldChange{Name: field.Label, Old: field.Value}
	}
	p.Fields = slices.Clone(p.Fields)
	for i, field := range f.changes(fields, fields) {
		p.Fields[i].Value = field.Old
	}
	p.Changes = f.changes(p.Changes, slices.Concat(fields, p.Changes))
	return p
}

// Changes masks the secrets in a list of changes, whose values are JSON that may be cut.
func (found Found) Changes(changes []approvals.FieldChange) []approvals.FieldChange {
	f := &finder{values: slices.Clone(found.values)}
	return f.changes(changes, changes)
}

// changes masks both sides of each change of a secret. The name of a pair's value is among its siblings.
func (f *finder) changes(changes, siblings []approvals.FieldChange) []approvals.FieldChange {
	inCall := Found{values: slices.Clone(f.values)}
	changes = slices.Clone(changes)
	for i := range changes {
		c := &changes[i]
		name := c.Name + namedBy(c.Name, siblings)
		replaced := slices.Contains(inCall.values, unquoted(c.New)) // so the old value was a secret too
		for _, side := range []*string{&c.Old, &c.New} {
			if value := unquoted(*side); f.holdsSecret(name, value) || replaced && !isBlank(value) {
				*side = quotedMarker
			} else {
				*side = inCall.Scrub(f.text(*side))
			}
		}
	}
	return changes
}

// namedBy returns the name that a pair gives to its value, such as ".DB_PASSWORD" for env[0].value, or "".
func namedBy(path string, siblings []approvals.FieldChange) (name string) {
	parent := path[:strings.LastIndexByte(path, '.')+1]
	if !isOneOf(pairValues, path[len(parent):]) {
		return ""
	}
	for _, s := range siblings {
		if member, ok := strings.CutPrefix(s.Name, parent); ok && isOneOf(pairNames, member) {
			name += "." + s.Old + "." + s.New
		}
	}
	return name
}

// summary masks a summary, which may be nil.
func (found Found) summary(s *approvals.Summary) *approvals.Summary {
	if s == nil {
		return nil
	}
	out := *s
	out.Title, out.Fields = found.Scrub(s.Title), slices.Clone(s.Fields)
	for i := range out.Fields {
		out.Fields[i].Value = found.Scrub(out.Fields[i].Value)
	}
	return &out
}

// minQuoted is the length below which a secret counts only as a whole text, and probe the length by which a longer one is found.
const minQuoted, probe = 3, 12

// quotes reports whether a text has a secret, or its beginning.
func quotes(text, secret string) bool {
	return text == secret || len(secret) >= minQuoted && strings.Contains(text, secret[:min(len(secret), probe)])
}

// Scrub masks the ticket's secrets wherever a text quotes them. If one was cut or changed, it masks the rest of the text.
func (found Found) Scrub(text string) string {
	if found.overflow && text != "" {
		return Marker
	}
	for _, secret := range found.values {
		if !quotes(text, secret) {
			continue
		}
		text = strings.ReplaceAll(text, secret, Marker)
		if len(secret) > probe {
			if before, _, cut := strings.Cut(text, secret[:probe]); cut {
				text = before + Marker
			}
		}
	}
	return text
}

// Pins masks the secrets among the pinned values of a standing approval.
func (found Found) Pins(pins []approvals.PinnedValue) []approvals.PinnedValue {
	pins = slices.Clone(pins)
	for i := range pins {
		pins[i].Value = found.Changes([]approvals.FieldChange{{Name: pins[i].Field, New: pins[i].Value}})[0].New
	}
	return pins
}
