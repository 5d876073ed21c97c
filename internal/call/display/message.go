package display

import (
	"maps"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/request"
	"countersign/internal/form"
)

// ForMessage returns a copy of a ticket for a message, without its secrets and without a sensitive body. The copy no longer
// matches its digest. The ticket must include its call, because only that tells which of its texts quote a secret.
// Shredding destroys the call, so a shredded ticket loses all texts that could.
//
// replaced is the ticket that t superseded, if the message has texts that people wrote. Those can quote its secrets too.
func ForMessage(t approvals.Ticket, replaced ...approvals.Ticket) (approvals.Ticket, Secrets) {
	f := &finder{}
	f.learnForm(t.Call.FormValues)
	sensitive, redacted := HasSensitiveBody(t), secretsUnder(nil, t)
	guessed := secretsUnder(slices.DeleteFunc(slices.Clone(t.Plan.Redact), func(rule string) bool { return rule == Guessed }), t)
	t.Call = f.call(t)
	masks := f.count > 0
	if p := t.ShownPreview(); p == t.Preview && p != nil {
		masked := f.preview(*p)
		masks = masks || !slices.Equal(masked.Changes, p.Changes)
		t.Preview = &masked
	}
	found := f.found().With(guessed)
	found.redacted = redacted.values
	if sensitive {
		t, found.Sensitive = withoutBody(t), true
	}
	if !t.ShreddedAt.IsZero() {
		t.Justification, t.Call.Query, found.unknown = "", "", true
	}
	shown := t.ShownSummary()
	t = found.summaries(t)
	masked := t.ShownSummary()
	found.Masks = masks || sensitive || masked.Title != shown.Title || !slices.Equal(masked.Fields, shown.Fields)
	for _, old := range replaced {
		_, inOld := ForMessage(old)
		found = found.With(inOld)
	}
	return found.texts(t), found
}

// secretsUnder returns the secrets that a call would show under only some of its redactions. It returns none if those are all.
func secretsUnder(redact []string, t approvals.Ticket) Secrets {
	if len(redact) == len(t.Plan.Redact) {
		return Secrets{}
	}
	f := &finder{}
	t.Plan.Redact, t.Call.RecordedQuery = redact, ""
	f.call(t)
	return f.found()
}

// learnForm remembers the secrets among a form's values, which its call can have under any name.
func (f *finder) learnForm(values map[string]string) {
	var known []string
	for name, value := range values {
		if _, secret := f.field(name, value); secret {
			known = append(known, value)
		}
	}
	f.known = slices.DeleteFunc(known, func(value string) bool { return f.plain[value] })
}

// withoutBody removes a call's body, and what a form has copied of it.
func withoutBody(t approvals.Ticket) approvals.Ticket {
	record, kept := form.RecordOf(t)
	t.Call.Body, t.Call.FormValues = nil, nil
	if kept { // a card says what the form shows of the response
		record.Values = nil
		form.Keep(&t.Call, record)
	}
	return WithoutCopiedFields(t)
}

// summaries masks the texts that a rule has made of a ticket's call.
func (found Secrets) summaries(t approvals.Ticket) approvals.Ticket {
	t.Summary = found.summary(t.Summary)
	t.Preview = changed(t.Preview, func(p *approvals.Preview) { p.Summary = found.summary(p.Summary) })
	return t
}

// texts masks the other texts of a ticket that can quote a secret.
func (found Secrets) texts(t approvals.Ticket) approvals.Ticket {
	t.Justification = found.ForRequester().Scrub(t.Justification)
	t.Question = changed(t.Question, func(q *approvals.Question) { *q = found.Question(*q) })
	t.Ending = changed(t.Ending, func(e *approvals.Ending) { e.Reason = found.Scrub(e.Reason) })
	t.Finding = changed(t.Finding, func(f *approvals.Finding) { f.Reason = found.Scrub(f.Reason) })
	t.Decisions = slices.Clone(t.Decisions)
	for i := range t.Decisions {
		t.Decisions[i].Comment = found.Scrub(t.Decisions[i].Comment)
	}
	t.Call.FormValues = maps.Clone(t.Call.FormValues)
	for name, value := range t.Call.FormValues {
		t.Call.FormValues[name] = found.Field(name, value)
	}
	return t
}

// changed returns a changed copy of a value, or nil for nil.
func changed[T any](value *T, change func(*T)) *T {
	if value == nil {
		return nil
	}
	out := *value
	change(&out)
	return &out
}

// call masks what the rule's redactions leave of a call.
func (f *finder) call(t approvals.Ticket) approvals.Call {
	call, shown := t.Call, Mask(t)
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
func (found Secrets) Changes(changes []approvals.FieldChange) []approvals.FieldChange {
	f := &finder{values: slices.Clone(found.values), cards: slices.Clone(found.cards)}
	return f.changes(changes, changes)
}

// changes masks both sides of each change of a secret. The name of a pair's value is among its siblings.
func (f *finder) changes(changes, siblings []approvals.FieldChange) []approvals.FieldChange {
	inCall := Secrets{values: slices.Clone(f.values), cards: slices.Clone(f.cards)}
	changes = slices.Clone(changes)
	for i := range changes {
		c := &changes[i]
		name := c.Name + namedBy(c.Name, siblings)
		replaced := slices.Contains(inCall.values, unquoted(c.New)) && !isShortNumber(unquoted(c.New)) // so the old value was a secret too
		for _, side := range []*string{&c.Old, &c.New} {
			value := unquoted(*side)
			switch masked, secret := f.field(name, value); {
			case secret:
				*side = quoted(masked)
			case replaced && !isBlank(value):
				*side = quotedMask
			default:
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
