package policy

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/policy/internal/cel"
	"countersign/policy/internal/yamlfile"
)

const (
	maxUniqueValues = 10
	maxUniqueFor    = 36500 * day
)

// Unique says what makes two calls the same. A call is refused while another ticket reserves its kind and values.
type Unique struct {
	// Kind names what the values identify. Rules can share it.
	Kind string
	// By are CEL expressions. Each gives a text or a whole number.
	By []string
	// For is how long a ticket keeps its values after its call took effect.
	For time.Duration

	by []*cel.Expression
}

// uniqueValues evaluates unique for each rule of a call, and for each reading of its path.
func (c *Config) uniqueValues(m ruleMatch, q *cel.Input) (out []approvals.Unique) {
	for _, x := range m.added {
		if x.rule >= 0 && c.Rules[x.rule].Unique != nil {
			out = append(out, c.uniqueValue(x.match, q))
		}
	}
	return out
}

// uniqueValue hashes the values of one rule. Stored digests depend on the format, so it must never change.
func (c *Config) uniqueValue(x match, q *cel.Input) approvals.Unique {
	r := &c.Rules[x.rule]
	out := approvals.Unique{Kind: r.Unique.Kind, For: r.Unique.For}
	text := []byte(out.Kind)
	for i, e := range r.Unique.by {
		value, err := e.Identifier(q, &c.rules.paths[x.rule], x.path)
		if err != nil {
			out.Unreadable = fmt.Sprintf("rule %q needs %s to find duplicates of this call: %s", r.Name, r.Unique.By[i], e.Explain(err))
			return out
		}
		text = fmt.Appendf(text, "\n%d:%s", len(value), value)
	}
	out.Hash = sha256.Sum256(text)
	return out
}

// unique decodes a rule's unique. Its expressions are those of a summary.
func (d *summaryDecoder) unique(r *ruleDraft) yamlfile.Field {
	return d.WithPos(&r.uniqueAt, func(n ast.Node) {
		u := &Unique{}
		var kind yamlfile.Word
		by := func(value ast.Node) {
			switch text, ok := d.source(value); {
			case !ok:
			case strings.HasPrefix(text, "{{"):
				d.Problem(d.At(value), "remove {{ and }}", "an item of by is an expression, not a template")
			default:
				u.By = append(u.By, text)
				u.by = append(u.by, d.compiled(cel.CompileIdentifier, d.Locate(value, text), "", text))
			}
		}
		d.Object(n, "unique", yamlfile.Fields{
			"kind": d.name(&kind),
			"by":   d.CappedList("by", maxUniqueValues, by),
			"for":  d.Duration(&u.For, time.Second, maxUniqueFor),
		}, "kind", "by", "for")
		u.Kind, r.Unique = kind.Text, u
	})
}

// checkUnique reports each rule with unique that a call could get past.
func (d *decoder) checkUnique() {
	kinds := make(map[string]*ruleDraft)
	for i := range d.draft.rules {
		r := &d.draft.rules[i]
		if r.broken || r.Unique == nil {
			continue
		}
		switch first := kinds[r.Unique.Kind]; {
		case !r.Continue:
			d.Problem(r.uniqueAt, "move unique to an earlier rule with continue: true", "unique needs continue, so that it holds whichever rule decides a call")
		case r.Match.Upstream == "":
			d.Problem(r.uniqueAt, "set match.upstream", "a rule with unique must name its upstream")
		case first != nil && !aligned(first.Unique.By, r.Unique.By):
			d.Problem(r.uniqueAt, "list the same values in the same order, or choose another kind",
				"rule %q has the same kind with another number or order of values, so their calls would never collide", first.Name)
		default:
			kinds[r.Unique.Kind] = r
			d.checkUniqueOrder(i)
		}
	}
}

// aligned reports whether two lists of expressions have one length, and no field of the same name in different places.
func aligned(a, b []string) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		_, field, _ := strings.Cut(a[i], ".")
		same := func(other string) bool { _, name, found := strings.Cut(other, "."); return found && name == field }
		if !same(b[i]) && slices.ContainsFunc(b, same) {
			return false
		}
	}
	return true
}

func (d *decoder) checkUniqueOrder(i int) {
	r := &d.draft.rules[i]
	for j := range d.draft.rules {
		switch other := &d.draft.rules[j]; {
		case other.broken || other.Continue || other.Action == approvals.ActionDeny || !r.mayOverlap(other):
		case other.Record == RecordAccess:
			d.Problem(r.uniqueAt, "set match.methods, such as [POST]", "unique needs a ticket, but rule %q may send the same calls with record: access", other.Name)
			return
		case j < i:
			d.Problem(r.uniqueAt, fmt.Sprintf("put rule %q before it", r.Name), "rule %q comes first, and may send the same calls without the check of unique", other.Name)
			return
		}
	}
}
