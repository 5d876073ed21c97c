// Package openapirule drafts a policy rule for each operation of an OpenAPI document that changes something.
package openapirule

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
	"countersign/internal/openapi/openapidoc"
)

// Rule is the rule for one operation.
type Rule struct {
	Name, Method, Path, When, Title string
	Fields                          []approvals.SummaryField
	Redact                          []string

	// shape is equal for rules that match the same calls, and sorts a rule before those that are more general.
	shape string
	// values are the expressions for the path's values, and shown is the path with them in place.
	values []string
	shown  string
}

const (
	maxFields = 6
	// maxText leaves room for the path's values in a title, which is cut at 120 characters.
	maxText = 70
)

var (
	literalSegment = regexp.MustCompile(`^[\w.~$@,=+!()-][\w.~$@:,=+!()-]*$`)
	notInName      = regexp.MustCompile(`[^A-Za-z0-9]+`)
	fieldName      = regexp.MustCompile(`^[A-Za-z]\w{0,39}$`)
	maybeSecret    = regexp.MustCompile(`(?i)password|secret|token|key|encrypted|cvc`)
	celReserved    = strings.Fields("as break const continue else false for function if import in let loop namespace null package return true var void while")
)

// Draft returns the rules for the selected operations, and notes for the operator. base is the upstream's base URL. A
// rule comes before the more general rules that also match its calls.
func Draft(doc *openapidoc.Document, selectors []string, base *url.URL) (rules []Rule, notes []string, err error) {
	selected, notes, err := doc.Select(selectors, []string{"POST", "PUT", "PATCH", "DELETE"})
	if err != nil {
		return nil, nil, err
	}
	names := map[string]bool{"secrets": true, "read": true, "other-reads": true, "upload-parts": true, "write": true} // the starter rules
	for _, op := range selected {
		in, err := op.Inputs()
		if err != nil {
			notes = append(notes, fmt.Sprintf("check the path and redact of the rule for %q: %s", op, err))
		}
		r := Rule{Method: op.Method, Redact: secrets(doc, in)}
		path, _, err := op.Target(base)
		if err == nil {
			err = r.setPath(path, in.Parameters)
		}
		if err != nil {
			notes = append(notes, fmt.Sprintf("%q has no rule: %s", op, err))
			continue
		}
		if i := slices.IndexFunc(rules, func(other Rule) bool { return other.Method == r.Method && other.shape == r.shape }); i >= 0 {
			// The rule's summary must not describe a call as the other operation.
			same := &rules[i]
			same.Title, same.Redact = same.title(""), limitRedactions(slices.Concat(same.Redact, r.Redact))
			same.Fields = slices.DeleteFunc(same.Fields, func(f approvals.SummaryField) bool { return !strings.HasPrefix(f.Value, "vars") })
			notes = append(notes, fmt.Sprintf("%q shares the rule %s, because their paths match the same calls", op, same.Name))
			continue
		}
		firstSentence, _, _ := strings.Cut(strings.ReplaceAll(op.Description, "\n\n", ". ")+" ", ". ")
		r.Name, r.Title = uniqueName(op.ID, names), r.title(cmp.Or(op.Summary, firstSentence))
		r.addBodyFields(doc, in)
		rules = append(rules, r)
	}
	slices.SortStableFunc(rules, func(a, b Rule) int { return strings.Compare(a.shape, b.shape) })
	return rules, notes, nil
}

// YAML returns entries for the section rules, each after a line break. stages is the YAML of their stages.
func YAML(rules []Rule, upstream, stages string) string {
	var b strings.Builder
	for _, r := range rules {
		fmt.Fprintf(&b, "\n  - name: %q\n    match: {upstream: %q, methods: [%s], path: %q", r.Name, upstream, r.Method, r.Path)
		if r.When != "" {
			fmt.Fprintf(&b, ", when: %q", r.When)
		}
		b.WriteString("}")
		if len(r.Redact) > 0 {
			quoted := make([]string, len(r.Redact))
			for i, part := range r.Redact {
				quoted[i] = strconv.Quote(part)
			}
			fmt.Fprintf(&b, "\n    redact: [%s]", strings.Join(quoted, ", "))
		}
		fmt.Fprintf(&b, "\n    summary:\n      title: %q", r.Title)
		if len(r.Fields) > 0 {
			b.WriteString("\n      fields:")
		}
		for _, f := range r.Fields {
			fmt.Fprintf(&b, "\n        %q: %q", f.Label, f.Value)
		}
		b.WriteString("\n    stages: " + stages)
	}
	return b.String()
}

// setPath converts an OpenAPI path. A template's variable is a whole segment or the whole rest of a path. Where the
// operation's is less, as in {id}.json or {branch}/protection, a condition checks the other text.
func (r *Rule) setPath(path string, parameters []openapidoc.Parameter) error {
	has := func(text string, test func(openapidoc.Parameter) bool) bool {
		return slices.ContainsFunc(parameters, func(p openapidoc.Parameter) bool {
			return p.In == "path" && test(p) && (strings.Contains(text, "{"+p.Name+"}") || strings.Contains(text, "{"+p.Name+"+}"))
		})
	}
	multi := func(text string) bool { return has(text, func(p openapidoc.Parameter) bool { return p.MultiSegment }) }
	segments := strings.Split(path[1:], "/")
	for i, segment := range segments {
		if !openapidoc.Placeholder.MatchString(segment) {
			if err := r.addLiteral(segment, i == len(segments)-1); err != nil {
				return err
			}
			continue
		}
		rest := multi(segment)
		if rest {
			segment = strings.Join(segments[i:], "/")
		}
		secret := has(segment, func(p openapidoc.Parameter) bool { return isSecret(p.Name, p.Schema) })
		if r.addVariable(segment, i+1, multi, secret); rest {
			break
		}
	}
	return nil
}

func (r *Rule) addLiteral(segment string, last bool) error {
	plain := unescape(segment)
	if plain == "" && !last || plain == "." || plain == ".." || strings.ContainsAny(plain, `\/`) || strings.ContainsFunc(plain, unicode.IsControl) {
		return fmt.Errorf("a rule's path cannot have the segment %q", segment)
	}
	if segment = plain; !literalSegment.MatchString(plain) {
		segment = strings.ReplaceAll(url.PathEscape(plain), ":", "%3A")
	}
	r.Path, r.shown, r.shape = r.Path+"/"+segment, r.shown+"/"+plainText(plain), r.shape+"/0"+plain
	return nil
}

func unescape(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}

// addVariable adds the variable for a part of the path that has placeholders.
func (r *Rule) addVariable(part string, position int, multi func(string) bool, secret bool) {
	placeholders := openapidoc.Placeholder.FindAllString(part, -1)
	name := strings.Trim(notInName.ReplaceAllString(placeholders[0], "_"), "_")
	if !fieldName.MatchString(name) || strings.Contains(r.Path, "{"+name+"}") {
		name = fmt.Sprint("segment", position)
	}
	value, label, rank, dots := member("vars", name), name, 2, ""
	if multi(part) {
		rank, dots = 4, "..."
	}
	shape := strconv.Itoa(rank)
	if part != placeholders[0] {
		pattern, fixed := "", 0
		for i, literal := range openapidoc.Placeholder.Split(part, -1) {
			pattern, fixed = pattern+regexp.QuoteMeta(unescape(literal)), fixed+len(literal)
			if i < len(placeholders) && (dots == "" || multi(placeholders[i])) {
				pattern += ".+"
			} else if i < len(placeholders) {
				pattern += "[^/]+"
			}
		}
		r.When = strings.TrimPrefix(fmt.Sprintf("%s && %s.matches(%q)", r.When, value, "^"+pattern+"$"), " && ")
		shape = fmt.Sprintf("%d%05d%s", rank-1, 99999-fixed, pattern) // more fixed text is more specific
		if len(part) <= 40 && !strings.ContainsFunc(part, unicode.IsControl) {
			label = part
		}
	}
	r.Path, r.shape = r.Path+"/{"+name+dots+"}", r.shape+"/"+shape
	if secret { // a path cannot be redacted, but a title also goes into notifications
		r.shown += "/…"
		return
	}
	r.values, r.shown = append(r.values, "{{ "+value+" }}"), r.shown+"/{{ "+value+" }}"
	r.addField(label, value)
}

// member returns the CEL expression for a member of a variable.
func member(variable, name string) string {
	if slices.Contains(celReserved, name) {
		return fmt.Sprintf("%s['%s']", variable, name)
	}
	return variable + "." + name
}

func (r *Rule) addField(label, value string) {
	if len(r.Fields) < maxFields && !slices.ContainsFunc(r.Fields, func(f approvals.SummaryField) bool { return f.Label == label }) {
		r.Fields = append(r.Fields, approvals.SummaryField{Label: label, Value: value})
	}
}

// addBodyFields adds the body's required and commonly important scalars. The card lists the other fields of a call itself.
func (r *Rule) addBodyFields(doc *openapidoc.Document, in openapidoc.Inputs) {
	variable, i := "body", slices.IndexFunc(in.Bodies, func(b openapidoc.Body) bool { return openapidoc.Essence(b.MediaType) == "application/json" })
	if i < 0 {
		variable, i = "form", slices.IndexFunc(in.Bodies, func(b openapidoc.Body) bool { return openapidoc.Essence(b.MediaType) == openapidoc.FormType })
	}
	if i < 0 || variable == "body" && !in.BodyRequired { // the summary would fail for a call without a body
		return
	}
	schema, _, _ := doc.Resolve(in.Bodies[i].Schema)
	for _, name := range append(schema.Texts("required"), "amount", "currency", "name", "title", "email") {
		property, _, _ := doc.Resolve(schema.Child("properties").Child(name))
		if slices.Contains([]string{"string", "integer", "number", "boolean"}, property.Text("type")) && !property.Flag("readOnly") &&
			fieldName.MatchString(name) && !maybeSecret.MatchString(name) && !isSecret(name, property) && !callcheck.LooksLikeCredential(name) {
			r.addField(name, member(variable, name))
		}
	}
}

func uniqueName(text string, taken map[string]bool) string {
	base := cmp.Or(strings.Trim(notInName.ReplaceAllString(text, "-"), "-"), "operation")
	base = base[:min(len(base), 58)]
	name := base
	for n := 2; taken[strings.ToLower(name)]; n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	taken[strings.ToLower(name)] = true
	return name
}

// title returns the document's text with the path's values, or else the method and the path.
func (r *Rule) title(text string) string {
	words := []rune(strings.TrimRight(plainText(text), ".:"))
	switch {
	case len(words) > maxText:
		words = append(words[:maxText-1], '…')
	case len(words) == 0 && len(r.shown)-len(strings.Join(r.values, "")) <= 110:
		return r.Method + " " + r.shown
	case len(words) == 0:
		words = []rune(r.Method)
	}
	return strings.TrimSuffix(string(words)+": "+strings.Join(r.values, ", "), ": ")
}

// plainText drops braces, so that a document cannot put an expression into a title, and invisible characters other
// than the joiners that some scripts need.
func plainText(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(c rune) bool {
		return c == '{' || c == '}' || unicode.IsSpace(c) || !unicode.IsGraphic(c) && !unicode.Is(unicode.Join_Control, c)
	}), " ")
}
