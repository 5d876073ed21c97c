package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/internal/call/preset"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

const maxOperationPatterns = 200

var operationPattern = regexp.MustCompile(`^[A-Za-z0-9*][A-Za-z0-9*:./_ -]{0,199}$`)

// operationPatterns decodes the operation of a match: one pattern or a list.
func (d *decoder) operationPatterns(r *ruleDraft) yamlfile.Field {
	return func(n ast.Node) {
		d.Each(n, func(item ast.Node) {
			var w yamlfile.Word
			d.Matching(&w, operationPattern, `an operation is a name such as "dynamodb:Delete*" or "delete deployments"`)(item)
			if w.Text != "" {
				r.operations = append(r.operations, w)
			}
		})
		switch list, isList := n.(*ast.SequenceNode); {
		case isList && len(list.Values) == 0:
			d.Problem(d.At(n), "leave it out to match every operation", "operation is empty")
		case len(r.operations) > maxOperationPatterns:
			d.Problem(d.At(n), "use * for a part of a name", "operation has %d items, at most %d are allowed", len(r.operations), maxOperationPatterns)
		}
		r.Match.Operations = yamlfile.Texts(r.operations)
	}
}

// reads decodes the reads of a match.
func (d *decoder) reads(r *ruleDraft) yamlfile.Field {
	return func(n ast.Node) {
		r.Match.Reads = new(bool)
		d.WithPos(&r.readsAt, d.Boolean(r.Match.Reads))(n)
	}
}

// matchesOperation reports whether an operation fits a match. With loose, so does one that includes a listed operation,
// or that could be one.
func (m *Match) matchesOperation(op *preset.Operation, loose bool) bool {
	if m.Reads != nil && *m.Reads != op.Reads {
		return false
	}
	if len(m.Operations) == 0 || namesOperation(m.Operations, op.Name) {
		return true
	}
	return loose && (m.included(op) != "" || m.couldBe(op))
}

// included returns an operation of the match that op includes, or "".
func (m *Match) included(op *preset.Operation) string {
	if i := slices.IndexFunc(op.Includes, func(name string) bool { return namesOperation(m.Operations, name) }); i >= 0 {
		return op.Includes[i]
	}
	return ""
}

// couldBe reports whether an unknown operation could be one that the match lists.
func (m *Match) couldBe(op *preset.Operation) bool {
	return op.AnyOf != "" && slices.ContainsFunc(m.Operations, func(pattern string) bool { return mayStartWith(pattern, op.AnyOf) })
}

// mayStartWith reports whether a pattern fits some name that starts with a prefix in lower case.
func mayStartWith(pattern, prefix string) bool {
	literal, _, wild := strings.Cut(strings.ToLower(pattern), "*")
	wildcardMayComplete := wild && strings.HasPrefix(prefix, literal)
	return strings.HasPrefix(literal, prefix) || wildcardMayComplete
}

// namesOperation reports whether a pattern fits a name, ignoring case. No pattern fits the empty name.
func namesOperation(patterns []string, name string) bool {
	name = strings.ToLower(name)
	return name != "" && slices.ContainsFunc(patterns, func(p string) bool { return matchesPattern(strings.ToLower(p), name) })
}

// lowered returns names in lower case.
func lowered(names []string) (out []string) {
	for _, name := range names {
		out = append(out, strings.ToLower(name))
	}
	return out
}

// coversOperations reports whether a match fits every operation that a later match does.
func (m *Match) coversOperations(later *Match) bool {
	if m.Reads != nil && (later.Reads == nil || *m.Reads != *later.Reads) {
		return false
	}
	if len(m.Operations) == 0 {
		return true
	}
	return len(later.Operations) > 0 && !slices.ContainsFunc(later.Operations, func(p string) bool { return !namesOperation(m.Operations, p) })
}

// whyNotOperation says why an operation does not fit a match.
func (m *Match) whyNotOperation(op *preset.Operation) string {
	switch {
	case m.Reads != nil && *m.Reads && !op.Reads:
		return "the rule requires a read, and the call is not known to be one"
	case m.Reads != nil && !*m.Reads && op.Reads:
		return "the call is a read, the rule requires any other call"
	case op.Name == "":
		return "the operation is unknown, the rule requires " + phrase.List(m.Operations, "or")
	}
	return fmt.Sprintf("the operation is %s, the rule requires %s", op.Name, phrase.List(m.Operations, "or"))
}

// whyLoosely says why an operation that a match does not list fits it anyway.
func (m *Match) whyLoosely(op *preset.Operation) string {
	if name := m.included(op); name != "" {
		return fmt.Sprintf("it matches %s, which the operation %s includes", phrase.Shorten(name), phrase.Shorten(op.Name))
	}
	return "the operation is unknown, so it could be one that the rule names"
}

// singularResource matches a Kubernetes operation whose resource is not a plural, such as "delete deployment".
var singularResource = regexp.MustCompile(`^[a-z*]+ [a-z]*[a-rt-z](/|$)`)

// checkOperations reports an operation that none of a rule's upstreams has. A misspelled name would otherwise let the
// call pass to a later rule.
func (d *decoder) checkOperations(r *ruleDraft) {
	var names, prefixes []string
	var kubernetes, http bool
	for _, u := range d.draft.upstreams {
		if r.Match.Upstream == "" || r.Match.Upstream == u.Name {
			n, p := u.api().Vocabulary()
			names, prefixes = append(names, n...), append(prefixes, p...)
			kubernetes, http = kubernetes || u.Preset == "kubernetes", http || u.Protocol != ProtocolMCP
		}
	}
	ofMCPServer := !http && r.Match.Upstream != ""
	if r.Match.Reads != nil && *r.Match.Reads && (ofMCPServer || len(r.Match.Tools) > 0) {
		d.Problem(r.readsAt, "list the tools that only read", "the rule can never match: a tool call is not known to be a read")
	}
	for _, w := range r.operations {
		named := slices.ContainsFunc(names, func(name string) bool { return namesOperation([]string{w.Text}, name) })
		switch {
		case named || slices.ContainsFunc(prefixes, func(prefix string) bool { return mayStartWith(w.Text, prefix) }):
			if kubernetes && singularResource.MatchString(w.Text) {
				r.doubt(w.At, "use the name that kubectl api-resources shows", "the resource in %q is not a plural", w.Text)
			}
		case len(names) > 0:
			d.Problem(w.At, phrase.DidYouMean(w.Text, names), "the preset has no operation %q", w.Text)
		case len(prefixes) > 0:
			d.Problem(w.At, fmt.Sprintf("its operations start with one of %q", prefixes), "the preset has no operation %q", w.Text)
		default:
			d.Problem(w.At, "match methods and path, or set the upstream's preset and, for aws, auth.aws.service",
				"the rule can never match: no preset names the operations of its upstream")
		}
	}
}
