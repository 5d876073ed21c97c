package policy

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/text/shorten"
	"countersign/policy/cel"
	"countersign/policy/objectdiff"
	"countersign/policy/urlpath"
)

// Limits of a stored preview: the fields and the changes that are kept, the characters of a name, and those of both values
// of a change.
const (
	maxPreviewFields = 40
	maxPreviewName   = 80
	maxChangeValues  = 1000
)

// Preview is a rule's GET of the object that a call changes, as written.
type Preview struct {
	// Path is a template with variables of the rule's path.
	Path string
	// NoIfMatch is set by if_match: false.
	NoIfMatch bool `json:",omitempty"`
	// FullViewOnly keeps the preview off Slack cards.
	FullViewOnly bool `json:",omitempty"`

	route urlpath.Template
}

// previewRequest returns the preview of a call under its exact rule, or nil.
func (c *Config) previewRequest(exact exactMatch, call approvals.Call) *approvals.PreviewRequest {
	p := c.Rules[exact.rule].Preview
	if p == nil || c.Rules[exact.rule].Action != approvals.ActionApprove {
		return nil
	}
	u, _ := c.Upstream(call.Upstream)
	out := &approvals.PreviewRequest{NoIfMatch: p.NoIfMatch, FullViewOnly: p.FullViewOnly}
	out.Path, _ = p.route.Expand(c.rules.paths[exact.rule], call.Path, u.pathOptions().ExactRouting)
	return out
}

// ReadPreview turns the response to a ticket's preview request into what approvers see: the redacted fields, the
// changes, and the rule's summary if it uses the preview. It is pure.
func (c *Config) ReadPreview(t approvals.Ticket, response []byte) approvals.Preview {
	if _, ok := objectdiff.Read(response); !ok {
		return approvals.Preview{Error: "the response is not a JSON object or list that can be shown"}
	}
	rules := c.previewRedaction(t, response)
	object, _ := rules.Preview(response)
	read, ok := objectdiff.Read(object)
	if !ok {
		return approvals.Preview{Error: "the rule redacts all of it"}
	}
	kept := min(len(read.Fields), maxPreviewFields)
	out := approvals.Preview{MoreFields: len(read.Fields) - kept + read.More}
	for _, f := range read.Fields[:kept] {
		out.Fields = append(out.Fields, approvals.SummaryField{Label: shorten.Runes(f.Name, maxPreviewName), Value: shorten.Runes(f.Value, maxFieldValue)})
	}
	call, _ := rules.Call(t.Call)
	changes, compared := objectdiff.Changes(read, call)
	out.Compared, out.MoreChanges = compared, max(len(changes)-maxPreviewFields, 0)
	for _, x := range changes[:len(changes)-out.MoreChanges] {
		out.Changes = append(out.Changes, storedChange(x))
	}
	if i, ok := c.rules.summaries[t.Plan.Rule]; ok && c.Rules[i].Summary.usesPreview() {
		out.Summary = c.summarize(t.Plan, approvals.Submission{Caller: t.Caller, OnBehalfOf: t.OnBehalfOf, Call: t.Call}, t.CreatedAt, object)
	}
	return out
}

// storedChange cuts a change around its difference. If its values look alike, it spells out their characters.
func storedChange(c approvals.FieldChange) approvals.FieldChange {
	if c.Old != c.New && lookAlike(c.Old, c.New) {
		c.Old, c.New = inASCII(c.Old), inASCII(c.New)
	}
	room := maxChangeValues
	if c.Old != "" && c.New != "" {
		room /= 2
	}
	c.Name = shorten.Middle(c.Name, maxPreviewName)
	c.Old, c.New = shorten.Pair(c.Old, c.New, room)
	return c
}

// lookAlike reports whether two texts have the same normal form. That form can be eleven times as large, so only its
// hash is kept.
func lookAlike(a, b string) bool {
	sum := func(text string) string {
		hash := sha256.New()
		_, _ = io.Copy(hash, norm.NFKC.Reader(strings.NewReader(text))) // neither side can fail
		return string(hash.Sum(nil))
	}
	return sum(a) == sum(b)
}

// inASCII escapes all other characters of a JSON text.
func inASCII(text string) string {
	var b strings.Builder
	for _, unit := range utf16.Encode([]rune(text)) {
		if unit < utf8.RuneSelf {
			b.WriteRune(rune(unit))
		} else {
			_, _ = fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}

// ForApprovers is [approvals.Ticket.ForApprovers] for a person, or for a channel if person is "". A requester gets no
// preview. No one gets that of a sensitive call, because each view of it must be recorded first.
func (c *Config) ForApprovers(person string, t approvals.Ticket) approvals.Ticket {
	if t.Preview == nil || c.Requester(person, t) || hasSensitivePreview(t) {
		return t
	}
	return c.showPreview(t)
}

// hasSensitivePreview reports whether a sensitive ticket has read an object. A preview that failed holds no data.
func hasSensitivePreview(t approvals.Ticket) bool {
	return t.Plan.Sensitive && t.Preview != nil && t.Preview.Error == ""
}

// ReadsSensitivePreview reports whether a ticket has a sensitive preview that a person may see. Its approvers and the
// operators may, unless they count as its requester.
func (c *Config) ReadsSensitivePreview(person string, t approvals.Ticket) bool {
	if !hasSensitivePreview(t) || person == "" || c.Requester(person, t) {
		return false
	}
	return c.Operator(person) || t.DecidedBy(person, c.directory) || c.enrolled(person, t)
}

// WithholdsPreview reports whether a ticket has a sensitive preview that a person may not see.
func (c *Config) WithholdsPreview(person string, t approvals.Ticket) bool {
	return hasSensitivePreview(t) && !c.ReadsSensitivePreview(person, t)
}

// ForFullView is [Config.ForApprovers] with a sensitive preview too. Record the view before you show that.
func (c *Config) ForFullView(person string, t approvals.Ticket) approvals.Ticket {
	if c.ReadsSensitivePreview(person, t) {
		return c.showPreview(t)
	}
	return c.ForApprovers(person, t)
}

// showPreview makes a ticket's preview visible. An earlier release may have stored a value that is hidden now, so the fields
// are checked again.
func (c *Config) showPreview(t approvals.Ticket) approvals.Ticket {
	t = t.ForApprovers()
	p := t.Preview // a copy
	p.Fields, p.Changes = slices.Clone(p.Fields), slices.Clone(p.Changes)
	var values []*string
	var members []string
	add := func(name string, value *string) {
		if *value != "" && *value != quotedMarker {
			values, members = append(values, value), append(members, name)
		}
	}
	for i := range p.Fields {
		add(p.Fields[i].Label, &p.Fields[i].Value)
	}
	for i := range p.Changes {
		add(p.Changes[i].Name, &p.Changes[i].Old)
		add(p.Changes[i].Name, &p.Changes[i].New)
	}
	byPlan := display.NewRedaction(t.Plan.Redact)
	for i, value := range values {
		container := strings.HasPrefix(*value, "{") || strings.HasPrefix(*value, "[") // no earlier release stored its members
		if !container && (byPlan.Hides("preview."+members[i]) || c.presetHides(t, members[i], *value)) {
			*value, p.Summary = quotedMarker, nil
		}
	}
	return t
}

const quotedMarker = `"` + display.Marker + `"`

// presetHides reports whether the preset hides a field of a stored preview. The value is JSON that may have been cut.
func (c *Config) presetHides(t approvals.Ticket, name, value string) bool {
	u, _ := c.Upstream(t.Call.Upstream)
	if u.Preset == "" || t.Plan.Preview == nil {
		return false
	}
	if !json.Valid([]byte(value)) {
		value = `"…"`
	}
	name, _, _ = strings.Cut(name[strings.LastIndexByte(name, '.')+1:], "[")
	object := "{" + cel.QuoteJSON(name) + ":" + value + "}"
	return len(u.api().PreviewSecrets(urlpath.Segments(t.Plan.Preview.Path), []byte(object))) > 0
}

// usesPreview reports whether any expression of a summary, which may be nil, needs the preview.
func (s *Summary) usesPreview() bool {
	return s != nil && (anyUsesPreview(s.title) || anyUsesPreview(s.fields))
}

func anyUsesPreview(expressions []*cel.Expression) bool {
	return slices.ContainsFunc(expressions, func(e *cel.Expression) bool { return e != nil && e.UsesPreview() })
}
