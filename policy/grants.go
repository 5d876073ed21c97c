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
	"countersign/policy/internal/cel"
	"countersign/policy/internal/yamlfile"
)

// Grants lets the approvers of a rule approve similar calls in advance.
type Grants struct {
	// MaxDuration and MaxCalls bound what an approver may choose.
	MaxDuration time.Duration
	MaxCalls    int
	// Same names the fields that must equal those of the approved call, sorted.
	Same []string
}

const (
	maxPinned = 10
	// maxPinnedBytes bounds the pinned values of a call together, so that approvers are always shown all of them.
	maxPinnedBytes = 400
)

var pinnedPattern = regexp.MustCompile(`^(method|path|tool|on_behalf_of|(headers|query|form|vars)\.\S+|(body|args)(\.[^\s.\[\]]+)+)$`)

// grantsDraft is a rule's grants with the positions for later checks. at is zero if the rule has none.
type grantsDraft struct {
	at   yamlfile.Pos
	same []yamlfile.Word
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
		}, "max_duration", "max_calls")
		if len(draft.same) > maxPinned {
			d.Problem(draft.at, "", "same has %d items, at most %d are allowed", len(draft.same), maxPinned)
		}
		for _, w := range draft.same {
			if strings.HasPrefix(w.Text, "headers.") {
				w.Text = strings.ToLower(w.Text)
			}
			o.Same = append(o.Same, w.Text)
		}
		slices.Sort(o.Same) // so that reordering the list ends no grant
		o.Same = slices.Compact(o.Same)
		*offer = &o
	}
}

// checkGrants checks a rule's grants against the rest of the rule.
func (d *decoder) checkGrants(r ruleDraft, draft grantsDraft) {
	if r.Grants != nil && (r.Action == approvals.ActionAllow || r.Action == approvals.ActionDeny) {
		d.Problem(draft.at, "", "grants applies only to rules with stages")
	}
	for _, w := range draft.same {
		variable, isVariable := strings.CutPrefix(w.Text, "vars.")
		switch {
		case !pinnedPattern.MatchString(w.Text):
			d.Problem(w.At, "for an item of a list, write body.items.0.sku",
				"same takes body.FIELD.FIELD, form.NAME, query.NAME, headers.NAME, vars.NAME, method, path or on_behalf_of, and tool or args.FIELD for a tool")
		case isVariable && !slices.Contains(r.route.Variables(), variable):
			d.Problem(w.At, "", "the path has no variable %q", variable)
		case hidesField(r.Redact, bodyField(w.Text)):
			d.Problem(w.At, "pin another field", "approvers must see a pinned value, and %s is redacted", w.Text)
		}
	}
}

// secretHeader matches the headers whose values are never shown to approvers.
var secretHeader = regexp.MustCompile(`^headers\..*(authorization|cookie|token|secret|key|password|credential)`)

// hidesField reports whether a field may be hidden from approvers. Like redaction, it ignores case and list indexes.
func hidesField(redact []string, field string) bool {
	steps := func(name string) []string {
		name = strings.Replace(strings.ToLower(name), "form.", "body.", 1)
		all := strings.FieldsFunc(name, func(r rune) bool { return r == '.' || r == '[' || r == ']' })
		return slices.DeleteFunc(all, func(s string) bool { return strings.Trim(s, "0123456789$") == "" })
	}
	pinned := steps(field)
	return secretHeader.MatchString(strings.ToLower(field)) || slices.ContainsFunc(redact, func(rule string) bool {
		hidden := steps(rule)
		if i := slices.Index(hidden, "*"); i >= 0 {
			return hidden[0] == pinned[0] && (i == len(hidden)-1 && len(pinned) >= i && slices.Equal(hidden[:i], pinned[:i]) ||
				slices.Contains(pinned, hidden[len(hidden)-1]))
		}
		return len(hidden) <= len(pinned) && slices.Equal(hidden, pinned[:len(hidden)])
	})
}

// grantOffer returns what the matched rule offers for a call, with the call's pinned values. It returns nil if the rule has no
// grants. If a pinned value cannot be read or shown, it returns nil and the reason.
func (c *Config) grantOffer(m ruleMatch, q *cel.Input, path []string) (*approvals.GrantOffer, error) {
	i := m.rule
	if i < 0 || m.err != nil || c.Rules[i].Grants == nil {
		return nil, nil //nolint:nilerr // the plan reports a condition that failed
	}
	if !slices.Equal(m.path, path) {
		return nil, errors.New(badPath)
	}
	g := c.Rules[i].Grants
	offer := approvals.GrantOffer{MaxDuration: g.MaxDuration, MaxCalls: g.MaxCalls, Same: g.Same}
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
	return &offer, nil
}
