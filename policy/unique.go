package policy

import (
	"fmt"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/internal/call/unique"
	"countersign/policy/cel"
	"countersign/policy/yamlfile"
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
	// Copies is "ask" if a person decides on a call with equal values. It is "" if that call is refused.
	Copies string `json:",omitempty"`

	by []*cel.Expression
}

// askCopies is the value of copies that refuses nothing.
const askCopies = "ask"

func (u *Unique) asks() bool { return u.Copies == askCopies }

// uniqueValues evaluates unique for each rule of a call, and for each reading of its path.
func (c *Config) uniqueValues(m ruleMatch, q *cel.Input) (out []approvals.Unique) {
	for _, x := range m.added {
		if x.rule >= 0 && c.Rules[x.rule].Unique != nil {
			out = append(out, c.uniqueValue(x.match, q))
		}
	}
	return out
}

// uniqueValue hashes the values of one rule: as 0.10.0 did, so that its digests still count, and in their other spellings.
func (c *Config) uniqueValue(x match, q *cel.Input) approvals.Unique {
	r, route := &c.Rules[x.rule], &c.rules.paths[x.rule]
	out := approvals.Unique{Kind: r.Unique.Kind, For: r.Unique.For, Ask: r.Unique.asks()}
	var values, normalized []string
	for i, e := range r.Unique.by {
		value, err := e.Identifier(q, route, x.path, out.Ask)
		if err != nil {
			out.Unreadable = fmt.Sprintf("rule %q needs %s to find duplicates of this call: %s. Correct that value, and submit the call again",
				r.Name, r.Unique.By[i], e.Explain(err))
			return out
		}
		other, err := e.NormalizedIdentifier(q, route, x.path, out.Ask)
		if err != nil { // the expression looks for a character that is gone
			other = value
		}
		values = append(values, value)
		normalized = append(normalized, other)
	}
	out.Hash = unique.Hash(out.Kind, values)
	out.Spellings = unique.Spellings(out.Kind, values, normalized)
	if out.Ask {
		unique.AddAmounts(out.Spellings, out.Kind, normalized)
	}
	return out
}

// unique decodes a rule's unique. Its expressions are those of a summary.
func (d *summaryDecoder) unique(r *ruleDraft) yamlfile.Field {
	return d.decoder.WithPos(&r.uniqueAt, func(n ast.Node) {
		u := &Unique{}
		var kind, copies yamlfile.Word
		by := func(value ast.Node) {
			switch text, ok := d.source(value); {
			case !ok:
			case strings.HasPrefix(text, "{{"):
				d.decoder.Problem(d.decoder.At(value), "remove {{ and }}", "an item of by is an expression, not a template")
			default:
				u.By = append(u.By, text)
				u.by = append(u.by, d.compiled(cel.CompileIdentifier, d.decoder.Locate(value, text), "", text))
			}
		}
		d.decoder.Object(n, "unique", yamlfile.Fields{
			"kind":   d.decoder.name(&kind),
			"by":     d.decoder.CappedList("by", maxUniqueValues, by),
			"for":    d.decoder.Duration(&u.For, time.Second, maxUniqueFor),
			"copies": d.decoder.Choice(&copies, "refuse", askCopies),
		}, "kind", "by", "for")
		if copies.Text == askCopies {
			u.Copies = askCopies
		}
		u.Kind, r.Unique = kind.Text, u
	})
}

// MayMatch reports whether a rule may match a call of which only the upstream, the method and the path are known.
func (c *Config) MayMatch(rule int, caller string, call approvals.Call) bool {
	match := c.Rules[rule].Match
	upstream, _ := c.Upstream(call.Upstream)
	path, _ := upstream.splitPath(call.Path)
	if upstream.Protocol == ProtocolMCP && len(path) == 1 && !matchesTool(match.Tools, path[0]) {
		return false
	}
	match.Tools = nil
	return match.concerns(Caller{Name: caller}, call) && c.rules.paths[rule].Fits(path, true)
}
