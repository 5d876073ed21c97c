package cel

import (
	"slices"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// maxGraphQLBatch bounds the requests in one batch.
const maxGraphQLBatch = 100

// graphqlRequest is one document, and the name of the operation to run or "".
type graphqlRequest struct{ document, operationName string }

// persistedParams are the URL parameters with which servers select a stored document.
var persistedParams = []string{"extensions", "id", "documentId", "doc_id", "queryId", "operationId"}

// graphqlRequests returns the requests in the URL of a call without a body, or in the body of a POST.
func (q *Input) graphqlRequests() ([]graphqlRequest, error) {
	url, err := parseQuery(q.Call.Query)
	switch {
	case err != nil:
		return nil, err
	case slices.ContainsFunc(persistedParams, url.mayHave):
		return nil, errGraphQLPersisted
	case len(q.Call.Body) == 0:
		r, err := graphqlFields(url.single())
		return []graphqlRequest{r}, err
	case url.mayHave("query") || q.Call.Method != "POST":
		return nil, errGraphQLPlace
	}
	requests, err := q.graphqlBody()
	if url.mayHave("operationName") { // servers differ in which name wins, so every operation counts
		for i := range requests {
			requests[i].operationName = ""
		}
	}
	return requests, err
}

// graphqlBody reads a bare document, a JSON request or a JSON list of requests.
func (q *Input) graphqlBody() ([]graphqlRequest, error) {
	switch err := q.unreadableBody(); {
	case err != nil:
		return nil, err
	case q.mediaType() == mediaGraphQL:
		return []graphqlRequest{{document: string(q.Call.Body)}}, nil
	case !q.declaresJSON():
		return nil, errGraphQLRequest
	}
	body, _ := once(&q.body, q.parsed).(ref.Val)
	batch, isBatch := body.(traits.Lister)
	if !isBatch {
		r, err := graphqlObject(body)
		return []graphqlRequest{r}, err
	}
	var out []graphqlRequest
	for it := batch.Iterator(); it.HasNext() == types.True; {
		r, err := graphqlObject(it.Next())
		if err != nil {
			return nil, err
		}
		if out = append(out, r); len(out) > maxGraphQLBatch {
			return nil, errLarge
		}
	}
	if len(out) == 0 {
		return nil, errGraphQLRequest
	}
	return out, nil
}

// graphqlObject reads one JSON request. Any unknown member may select a stored document, so it is an error.
func graphqlObject(v ref.Val) (graphqlRequest, error) {
	request, ok := v.(*lookup)
	switch {
	case !ok:
		return graphqlRequest{}, errGraphQLRequest
	case !hasOnly(request, "query", "operationName", "variables", "extensions"):
		return graphqlRequest{}, errGraphQLPersisted
	}
	if value, found := request.values["extensions"]; found && !isNull(value) {
		if extensions, ok := value.(*lookup); !ok || !hasOnly(extensions, "clientLibrary") {
			return graphqlRequest{}, errGraphQLPersisted
		}
	}
	return graphqlFields(request)
}

func hasOnly(l *lookup, names ...string) bool {
	return l.incomplete == nil && !slices.ContainsFunc(l.names, func(name string) bool { return !slices.Contains(names, name) })
}

// graphqlFields reads query and operationName from a JSON object or from the URL.
func graphqlFields(l *lookup) (graphqlRequest, error) {
	document, okDocument := optionalText(l, "query")
	name, okName := optionalText(l, "operationName")
	if !okDocument || !okName || document == "" {
		return graphqlRequest{}, errGraphQLRequest
	}
	return graphqlRequest{document: document, operationName: name}, nil
}

// optionalText returns a string, or "" if it is absent or null. It returns false for an ambiguous name or another type.
func optionalText(l *lookup, name string) (string, bool) {
	if l.ambiguity(name) != nil {
		return "", false
	}
	value, found := l.values[name]
	if !found || isNull(value) {
		return "", true
	}
	text, ok := value.(types.String)
	return string(text), ok
}
