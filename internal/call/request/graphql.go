package request

import (
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/vektah/gqlparser/v2/ast"
	"github.com/vektah/gqlparser/v2/parser"
)

const (
	// maxGraphQLTokens bounds the tokens of one document, and so the memory for parsing it.
	maxGraphQLTokens = 50_000
	// maxGraphQLBatch bounds the requests in one batch.
	maxGraphQLBatch = 100
)

const (
	errGraphQLRequest   = Reason("the call is not a GraphQL request with a single query text")
	errGraphQLPlace     = Reason("a GraphQL query must be either in the URL or in the body of a POST")
	errGraphQLPersisted = Reason("the call may select a persisted or another GraphQL query; send only query, operationName and variables")
	errGraphQLSyntax    = Reason("the GraphQL document is invalid or too large")
	errGraphQLName      = Reason("the GraphQL document has no operation to run; check operationName")
	errGraphQLMixed     = Reason("the call has both a GraphQL mutation and a subscription; send them separately")
)

// GraphQL is what the GraphQL requests of one call would run.
type GraphQL struct {
	// Operation is "query", "mutation" or "subscription". In a batch, the last two outrank a query.
	Operation Value
	// Fields is the sorted list of the names of the top-level fields.
	Fields Value
	// Documents is the text of all requests.
	Documents string
}

// GraphQL reads the call as GraphQL. Both values are ambiguous if it is anything else.
func (r *Reading) GraphQL() GraphQL {
	out, err := r.graphql.get(func() (GraphQL, error) {
		g := graphqlCall{operations: make(map[ast.Operation]bool), fields: make(map[string]bool)}
		requests, err := r.graphqlRequests()
		var documents strings.Builder
		for i := 0; err == nil && i < len(requests); i++ {
			documents.WriteString(requests[i].document + "\n")
			err = g.add(requests[i])
		}
		return GraphQL{Operation: g.operation(), Fields: all(slices.Sorted(maps.Keys(g.fields))), Documents: documents.String()}, err
	})
	if err != nil {
		return GraphQL{Operation: ambiguous(err), Fields: ambiguous(err)}
	}
	return out
}

// graphqlRequest is one document, and the name of the operation to run or "".
type graphqlRequest struct{ document, operationName string }

// graphqlRequests returns the requests in the URL of a call without a body, or in the body of a POST. An unknown
// parameter or member is an error, because it may select a stored document or carry another one.
func (r *Reading) graphqlRequests() ([]graphqlRequest, error) {
	url := r.QueryAlone()
	switch {
	case url.kind == Ambiguous:
		return nil, url.err
	case !hasOnly(url, "query", "operationName", "variables"):
		return nil, errGraphQLPersisted
	case len(r.call.Body) == 0:
		request, err := graphqlFields(url)
		return []graphqlRequest{request}, err
	case r.QuerySets("query") || r.call.Method != "POST":
		return nil, errGraphQLPlace
	}
	requests, err := r.graphqlBody()
	if r.QuerySets("operationName") { // servers differ in which name wins, so every operation counts
		for i := range requests {
			requests[i].operationName = ""
		}
	}
	return requests, err
}

// graphqlBody reads a bare document, a JSON request or a JSON list of requests.
func (r *Reading) graphqlBody() ([]graphqlRequest, error) {
	if err := r.unreadableBody(); err != nil {
		return nil, err
	}
	if r.MediaType() == mediaGraphQL {
		return []graphqlRequest{{document: string(r.call.Body)}}, nil
	}
	body := r.BodyAlone()
	switch {
	case body.Len() == 0:
		request, err := graphqlObject(body)
		return []graphqlRequest{request}, err
	case body.Len() > maxGraphQLBatch:
		return nil, errLarge
	}
	out := make([]graphqlRequest, body.Len())
	for i := range out {
		var err error
		if out[i], err = graphqlObject(body.Index(i)); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func graphqlObject(v Value) (graphqlRequest, error) {
	extensions := v.Get("extensions")
	switch {
	case v.kind != Object:
		return graphqlRequest{}, errGraphQLRequest
	case !hasOnly(v, "query", "operationName", "variables", "extensions"),
		extensions.kind != Absent && extensions.kind != Null && !hasOnly(extensions, "clientLibrary"):
		return graphqlRequest{}, errGraphQLPersisted
	}
	return graphqlFields(v)
}

// hasOnly reports whether a value is an object that certainly has no other names.
func hasOnly(v Value, known ...string) bool {
	names, err := v.Names()
	return v.kind == Object && err == nil && !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(known, name) })
}

// graphqlFields reads query and operationName from a JSON object or from the URL.
func graphqlFields(v Value) (graphqlRequest, error) {
	document, name := v.Get("query"), v.Get("operationName")
	if name.kind == Absent || name.kind == Null {
		name = textValue("")
	}
	if document.kind != String || document.text == "" || name.kind != String {
		return graphqlRequest{}, errGraphQLRequest
	}
	return graphqlRequest{document: document.text, operationName: name.text}, nil
}

// graphqlCall collects the kinds of operations and the top-level fields of a call.
type graphqlCall struct {
	operations map[ast.Operation]bool
	fields     map[string]bool
}

func (g *graphqlCall) operation() Value {
	switch {
	case g.operations[ast.Mutation] && g.operations[ast.Subscription]:
		return ambiguous(errGraphQLMixed)
	case g.operations[ast.Mutation]:
		return textValue(string(ast.Mutation))
	case g.operations[ast.Subscription]:
		return textValue(string(ast.Subscription))
	}
	return textValue(string(ast.Query))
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
