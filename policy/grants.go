package policy

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
	"countersign/internal/call/display"
	"countersign/internal/call/request"
	"countersign/policy/cel"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

// Grants lets the approvers of a rule approve similar calls in advance.
type Grants struct {
	// MaxDuration and MaxCalls bound what an approver may choose.
	MaxDuration time.Duration
	MaxCalls    int
	// Same names the fields that must equal those of the approved call, sorted.
	Same []string
	// AtMost names the fields whose numbers must not exceed those of the approved call, sorted.
	AtMost []string `json:",omitempty"`
	// MayDiffer names which of the method, the tool, the operation and the selecting headers need not equal those of
	// the approved call, sorted.
	MayDiffer []string `json:",omitempty"`
}

const (
	maxPinned = 10
	// maxPinnedBytes bounds the pinned values of a call together, so that approvers are always shown all of them.
	maxPinnedBytes = 400
)

// fieldPattern matches the name of one value in a call's path, query, headers or body.
var fieldPattern = regexp.MustCompile(`^((headers|query|form|vars)\.\S+|(body|args)(\.[^\s.\[\]]+)+)$`)

// impliedFields say what a call does. A grant pins them unless its rule lists them in may_differ.
var impliedFields = []string{"method", "tool", "operation"}

// grantsDraft is a rule's grants with the positions for later checks. at is zero if the rule has none.
type grantsDraft struct {
	at                      yamlfile.Pos
	same, atMost, mayDiffer []yamlfile.Word
}

// grants decodes the standing approvals that a rule offers.
func (d *decoder) grants(offer **Grants, draft *grantsDraft) yamlfile.Field {
	return func(n ast.Node) {
		var o Grants
		var callsAt yamlfile.Pos
		draft.at = d.At(n)
		d.Object(n, "grants", yamlfile.Fields{
			"max_duration": d.Duration(&o.MaxDuration, approvals.MinGrantDuration, approvals.MaxGrantDuration),
			"max_calls":    d.Number(&o.MaxCalls, &callsAt, 1, approvals.MaxGrantCalls),
			"same":         d.Words("same", &draft.same),
			"at_most":      d.Words("at_most", &draft.atMost),
			"may_differ":   d.Words("may_differ", &draft.mayDiffer),
		}, "max_duration", "max_calls")
		o.Same, o.AtMost = d.grantFields("same", draft.same, draft.at), d.grantFields("at_most", draft.atMost, draft.at)
		o.MayDiffer = d.grantFields("may_differ", draft.mayDiffer, draft.at)
		*offer = &o
	}
}

// grantFields returns a list of fields in sorted order, so that reordering it ends no grant.
func (d *decoder) grantFields(key string, words []yamlfile.Word, at yamlfile.Pos) (fields []string) {
	if len(words) > maxPinned {
		d.Problem(at, "", "%s has %d items, at most %d are allowed", key, len(words), maxPinned)
	}
	for _, w := range words {
		fields = append(fields, canonicalField(w.Text))
	}
	slices.Sort(fields)
	return slices.Compact(fields)
}

func canonicalField(name string) string {
	if strings.HasPrefix(name, "headers.") {
		return strings.ToLower(name)
	}
	return name
}

// checkGrants checks a rule's grants against the rest of the rule.
func (d *decoder) checkGrants(r ruleDraft, draft grantsDraft) {
	if r.Grants != nil && (r.Action == approvals.ActionAllow || r.Action == approvals.ActionDeny) {
		d.Problem(draft.at, "", "grants applies only to rules with stages")
	}
	for _, w := range draft.same {
		if !slices.Contains([]string{"method", "path", "tool", "on_behalf_of"}, w.Text) {
			d.checkGrantField(r, w,
				"same takes body.FIELD.FIELD, form.NAME, query.NAME, headers.NAME, vars.NAME, method, path or on_behalf_of, and tool or args.FIELD for a tool")
		}
	}
	for _, w := range draft.atMost {
		d.checkGrantField(r, w, "at_most takes body.FIELD.FIELD, form.NAME, query.NAME, headers.NAME or vars.NAME, and args.FIELD for a tool")
	}
	for _, w := range draft.mayDiffer {
		if header, ok := strings.CutPrefix(w.Text, "headers."); !slices.Contains(impliedFields, w.Text) && (!ok || !callcheck.Selector(header)) {
			d.Problem(w.At, "any other field may differ unless same or at_most names it",
				"may_differ takes %s, and headers.NAME for a header that selects an account, a target or a mode", phrase.List(impliedFields, "and"))
		}
	}
	for _, w := range slices.Concat(draft.atMost, draft.mayDiffer) {
		if slices.Contains(r.Grants.Same, canonicalField(w.Text)) {
			d.Problem(w.At, "remove it from one list", "%s is also in same, so it cannot differ", w.Text)
		}
	}
}

// checkGrantField checks that a rule's calls can have a field, and that approvers see it. usage lists the valid forms.
func (d *decoder) checkGrantField(r ruleDraft, w yamlfile.Word, usage string) {
	variable, isVariable := strings.CutPrefix(w.Text, "vars.")
	switch {
	case !fieldPattern.MatchString(w.Text):
		d.Problem(w.At, "for an item of a list, write body.items.0.sku", "%s", usage)
	case isVariable && !slices.Contains(r.route.Variables(), variable):
		d.Problem(w.At, "", "the path has no variable %q", variable)
	case listsField(r.Redact, bodyField(w.Text)): // warnOfPins finds the other hidden fields
		d.Problem(w.At, "pin another field", "approvers must see a pinned value, and %s is redacted", w.Text)
	}
}

// listsField reports whether a field is a header that is always hidden, or redact names it or a field around it.
func listsField(redact []string, field string) bool {
	steps := func(name string) string {
		all := strings.FieldsFunc(strings.Replace(strings.ToLower(name), "form.", "body.", 1), func(r rune) bool { return r == '.' || r == '[' || r == ']' })
		return strings.Join(slices.DeleteFunc(all, func(s string) bool { return strings.Trim(s, "0123456789$*") == "" }), ".") + "."
	}
	listed := slices.DeleteFunc(slices.Clone(redact), func(rule string) bool {
		return !strings.HasPrefix(steps(field), steps(strings.Split(rule, "*")[0]))
	})
	return display.NewRedaction(listed).Hides(field)
}

// grantOffer returns what the rule that asks about a call offers, with the call's pinned values. It returns nil if no such
// rule has grants. If a grant must not cover the call, it returns nil and the reason.
func (c *Config) grantOffer(plan approvals.Plan, m ruleMatch, q *cel.Input) (*approvals.GrantOffer, error) {
	asking := c.asking(m)
	if !slices.ContainsFunc(asking, func(x match) bool { return c.Rules[x.rule].Grants != nil }) {
		return nil, nil
	}
	if len(asking) > 1 {
		return nil, fmt.Errorf("rules %q and %q both ask about this call, and a standing approval covers only its own rule",
			c.Rules[asking[0].rule].Name, c.Rules[asking[1].rule].Name)
	}
	own := asking[0]
	if own.rerouted {
		return nil, errors.New(badPath)
	}
	r := c.Rules[own.rule]
	r.Redact = c.WithRedactions(plan, Caller{Name: q.Caller}, q.Call).Redact
	offer, err := c.pinCall(r, own.rule, q, m.exact.path)
	if err != nil {
		return nil, err
	}
	// The pins describe the call as it is written. If a server could read other values, only the same path is similar.
	for _, other := range m.added {
		if other.rule == own.rule && other.rerouted && !slices.Contains(offer.Same, "path") && !c.samePins(offer, other.match, q) {
			if len(q.Call.Path) > maxPinnedBytes {
				return nil, errors.New(badPath)
			}
			offer.Implied = append(offer.Implied, approvals.PinnedValue{Field: "path", Value: cel.QuoteJSON(q.Call.Path)})
			break
		}
	}
	return offer, nil
}

// samePins reports whether another reading of a call has the operation and the values that an offer pins.
func (c *Config) samePins(offer *approvals.GrantOffer, other match, q *cel.Input) bool {
	again, err := c.pinCall(c.Rules[other.rule], other.rule, q, other.path)
	return err == nil && other.operation == q.Operation.Name && slices.Equal(again.Values, offer.Values) && slices.Equal(again.Limits, offer.Limits)
}

// pinCall returns the offer of r, which is rule i, with the values of a call. It fails if a value cannot be read or shown.
func (c *Config) pinCall(r Rule, i int, q *cel.Input, path []string) (*approvals.GrantOffer, error) {
	g, hidden := r.Grants, display.NewRedaction(r.Redact)
	for _, name := range slices.Concat(g.Same, g.AtMost) {
		if hidden.Hides(name) {
			return nil, fmt.Errorf("%s cannot be pinned: a rule of this call or the upstream's preset redacts it", name)
		}
	}
	if hidden.Mask(q.Call).IsOpaque() {
		return nil, errors.New("approvers cannot read all of a body in a binary format; send it as plain JSON")
	}
	if q.Operation.AnyOf != "" && !slices.Contains(g.MayDiffer, "operation") {
		return nil, errors.New("operation cannot be pinned: the upstream's preset cannot name it")
	}
	offer := approvals.GrantOffer{MaxDuration: g.MaxDuration, MaxCalls: g.MaxCalls, Same: g.Same, AtMost: g.AtMost, MayDiffer: g.MayDiffer}
	size := 0
	for _, name := range offer.Same {
		value, err := q.Field(name, &c.rules.paths[i], path)
		if err != nil {
			return nil, fmt.Errorf("%s cannot be pinned: %w", name, err)
		}
		if size += len(value); size > maxPinnedBytes {
			return nil, fmt.Errorf("%s cannot be pinned: the pinned values are longer than %d bytes in all", name, maxPinnedBytes)
		}
		offer.Values = append(offer.Values, value)
	}
	for _, name := range offer.AtMost {
		limit, err := q.Amount(name, &c.rules.paths[i], path)
		if err != nil {
			return nil, fmt.Errorf("%s cannot be capped: %w", name, err)
		}
		offer.Limits = append(offer.Limits, limit)
	}
	selectors, err := c.selectorPins(r, q.Call, maxPinnedBytes-size)
	if err != nil {
		return nil, err
	}
	offer.Implied, offer.Reach, offer.OldPolicyDigest = append(impliedPins(r, q), selectors...), c.reach(i, q), c.oldPolicyDigest
	return &offer, nil
}

// selectorPins returns the caller's headers that select an account, a target or a mode, in at most room bytes. A call
// that adds or omits one has other pins, so a grant does not cover it. The upstream's digest covers the headers that it
// sets, and the operation covers X-Amz-Target.
func (c *Config) selectorPins(r Rule, call approvals.Call, room int) (out []approvals.PinnedValue, err error) {
	u, _ := c.Upstream(call.Upstream)
	if u.Protocol == ProtocolMCP {
		return nil, nil
	}
	named := slices.Concat(r.Grants.Same, r.Grants.AtMost, r.Grants.MayDiffer)
	for _, h := range call.Headers {
		pin := approvals.PinnedValue{Field: "headers." + strings.ToLower(h.Name), Value: cel.QuoteJSON(h.Value)}
		pinnedAsOperation := pin.Field == "headers.x-amz-target" && u.Preset == "aws" && awsNamesOperations(u)
		if !callcheck.Selector(h.Name) || slices.Contains(named, pin.Field) || h.Value == request.SecretValue || u.SetHeaders[h.Name] != "" ||
			pinnedAsOperation {
			continue
		}
		if room -= len(pin.Value); room < 0 || display.NewRedaction(r.Redact).Hides(pin.Field) {
			return nil, fmt.Errorf("%s cannot be pinned: it is redacted or too long to show; list it in may_differ", pin.Field)
		}
		out = append(out, pin)
	}
	slices.SortFunc(out, func(a, b approvals.PinnedValue) int { return strings.Compare(a.Field, b.Field) })
	return out, nil
}

func awsNamesOperations(u Upstream) bool {
	_, prefixes := u.api().Vocabulary()
	return len(prefixes) > 0
}

// impliedPins returns the values of impliedFields that a grant under a rule pins. It leaves out what the rule's match
// already fixes, so that approvers read only what matters.
func impliedPins(r Rule, q *cel.Input) (out []approvals.PinnedValue) {
	pin := func(field, value string, matched []string) {
		if value != "" && !slices.Equal(matched, []string{value}) && !slices.Contains(r.Grants.Same, field) && !slices.Contains(r.Grants.MayDiffer, field) {
			out = append(out, approvals.PinnedValue{Field: field, Value: cel.QuoteJSON(value)})
		}
	}
	if q.Tool == "" { // all tool calls have the same method
		pin("method", q.Call.Method, r.Match.Methods)
	}
	pin("tool", q.Tool, r.Match.Tools)
	pin("operation", strings.Join(append([]string{q.Operation.Name}, q.Operation.Includes...), ", "), r.Match.Operations)
	return out
}
