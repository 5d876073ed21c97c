package cel

import (
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"github.com/vektah/gqlparser/v2/ast"
	"github.com/vektah/gqlparser/v2/parser"
)

// maxGraphQLTokens bounds the tokens of one document, and so the memory for parsing it.
const maxGraphQLTokens = 50_000

// graphqlCall is what the GraphQL requests of one call would run.
type graphqlCall struct {
	operations map[ast.Operation]bool
	// fields holds the names of the top-level fields.
	fields map[string]bool
	err    error
}

// parsedGraphQL parses the call as GraphQL on first use.
func (q *Input) parsedGraphQL() *graphqlCall {
	if q.graphql != nil {
		return q.graphql
	}
	g := &graphqlCall{operations: make(map[ast.Operation]bool), fields: make(map[string]bool)}
	requests, err := q.graphqlRequests()
	for i := 0; err == nil && i < len(requests); i++ {
		err = g.add(requests[i])
	}
	g.err, q.graphql = err, g
	return g
}

// operation returns the variable graphql.operation. In a batch, a mutation or subscription outranks a query.
func (g *graphqlCall) operation() ref.Val {
	switch {
	case g.err != nil:
		return types.WrapErr(g.err)
	case g.operations[ast.Mutation] && g.operations[ast.Subscription]:
		return types.WrapErr(errGraphQLMixed)
	case g.operations[ast.Mutation]:
		return types.String(ast.Mutation)
	case g.operations[ast.Subscription]:
		return types.String(ast.Subscription)
	}
	return types.String(ast.Query)
}

// fieldList returns the variable graphql.fields.
func (g *graphqlCall) fieldList() any {
	if g.err != nil {
		return types.WrapErr(g.err)
	}
	return types.NewStringList(types.DefaultTypeAdapter, slices.Sorted(maps.Keys(g.fields)))
}

// add records the operations that a request selects. Without an operation name, all of them count.
func (g *graphqlCall) add(r graphqlRequest) error {
	document, err := parseGraphQL(r.document)
	if err != nil {
		return err
	}
	walk := fieldWalk{fields: g.fields, fragments: make(map[string]*ast.FragmentDefinition), seen: make(map[string]bool)}
	for _, f := range document.Fragments {
		if walk.fragments[f.Name] != nil {
			return errGraphQLSyntax
		}
		walk.fragments[f.Name] = f
	}
	selected := false
	for _, op := range document.Operations {
		if r.operationName != "" && op.Name != r.operationName {
			continue
		}
		selected, g.operations[op.Operation] = true, true
		if !walk.collect(op.SelectionSet) {
			return errGraphQLSyntax
		}
	}
	if !selected {
		return errGraphQLName
	}
	return nil
}

// parseGraphQL parses a document. It rejects line ends that end a comment for some servers only.
func parseGraphQL(text string) (*ast.QueryDocument, error) {
	if !utf8.ValidString(text) || strings.Contains(text, "#") && strings.ContainsAny(strings.ReplaceAll(text, "\r\n", ""), "\r\u0085\u2028\u2029") {
		return nil, errGraphQLSyntax
	}
	document, err := parser.ParseQueryWithTokenLimit(&ast.Source{Input: text}, maxGraphQLTokens)
	if err != nil {
		return nil, errGraphQLSyntax
	}
	return document, nil
}

// fieldWalk collects the top-level fields of one document. It visits each fragment once, so cycles end.
type fieldWalk struct {
	fields    map[string]bool
	fragments map[string]*ast.FragmentDefinition
	seen      map[string]bool
}

// collect adds the fields of a selection set by their real names, whatever their directives. It returns false when a
// fragment is not defined.
func (w fieldWalk) collect(set ast.SelectionSet) bool {
	for pending := slices.Clone(set); len(pending) > 0; pending = pending[1:] {
		switch s := pending[0].(type) {
		case *ast.Field:
			w.fields[s.Name] = true
		case *ast.InlineFragment:
			pending = append(pending, s.SelectionSet...)
		case *ast.FragmentSpread:
			fragment := w.fragments[s.Name]
			if fragment == nil {
				return false
			}
			if !w.seen[s.Name] {
				w.seen[s.Name] = true
				pending = append(pending, fragment.SelectionSet...)
			}
		}
	}
	return true
}
