package repeat

import (
	_ "embed"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
)

//go:embed aws_tokens.txt
var awsTokensText string

// tokenPlace says where an AWS operation has its idempotency token.
type tokenPlace struct {
	// in is "body", "query" or "header".
	in, name string
}

// restOperation is an operation that a request names by its path. A segment * fits any one, and ** all that remain.
type restOperation struct {
	segments []string
	place    tokenPlace
}

// tokenTable has the AWS operations that have an idempotency token. The name of a member alone proves nothing: OperationId
// is the token of UpdateStackSet, but says what StopStackSetOperation stops.
type tokenTable struct {
	// named has the operations by their X-Amz-Target, or by "Action." and their name.
	named map[string][]tokenPlace
	// rest has the others by their method.
	rest map[string][]restOperation
}

var awsTokens = sync.OnceValue(func() tokenTable {
	table := tokenTable{named: make(map[string][]tokenPlace), rest: make(map[string][]restOperation)}
	var place tokenPlace
	for line := range strings.Lines(awsTokensText) {
		words := strings.Fields(line)
		switch {
		case len(words) == 0, line[0] == '#':
		case line[0] == '[':
			place = tokenPlace{in: strings.TrimPrefix(words[0], "["), name: strings.TrimSuffix(words[1], "]")}
		default:
			table.add(words[0], words[1:], place)
		}
	}
	return table
})

func (t tokenTable) add(group string, operations []string, place tokenPlace) {
	for _, operation := range operations {
		if strings.HasPrefix(operation, "/") {
			t.rest[group] = append(t.rest[group], restOperation{strings.Split(operation, "/"), place})
			continue
		}
		name := group + "." + operation
		t.named[name] = append(t.named[name], place)
	}
}

// placesOf returns where a call may have its token. A request does not name its service, so several operations can fit.
func (t tokenTable) placesOf(call approvals.Call) (places []tokenPlace) {
	if name := operationName(call); name != "" {
		return t.named[name]
	}
	segments := strings.Split(call.Path, "/")
	for _, operation := range t.rest[call.Method] {
		if operation.fits(segments) && !slices.Contains(places, operation.place) {
			places = append(places, operation.place)
		}
	}
	return places
}

func (o restOperation) fits(path []string) bool {
	if len(path) > len(o.segments) && o.segments[len(o.segments)-1] == "**" {
		path = path[:len(o.segments)]
	}
	return slices.EqualFunc(o.segments, path, func(want, got string) bool { return want == got || want == "*" || want == "**" })
}

var cborPath = regexp.MustCompile(`^/service/([\w.-]+)/operation/(\w+)$`)

// operationName returns a call's key in [tokenTable.named], or "" if the call is for a REST service.
func operationName(call approvals.Call) string {
	if call.Method != http.MethodPost {
		return ""
	}
	for _, h := range call.Headers {
		if strings.EqualFold(h.Name, "X-Amz-Target") {
			return h.Value
		}
	}
	if parts := cborPath.FindStringSubmatch(call.Path); parts != nil {
		return parts[1] + "." + parts[2]
	}
	if callcheck.MediaType(call.Headers) == formType {
		_, action := cutField(string(call.Body), "Action")
		return "Action." + action
	}
	return ""
}
