package cel

import (
	"bytes"
	"slices"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	lru "github.com/hashicorp/golang-lru/v2"

	"countersign/approvals"
	"countersign/internal/call/request"
)

const (
	errResponseCut  = inputError("the response is incomplete, cannot be decoded, or is larger than max_response")
	errResponseJSON = inputError("the response is not JSON")
)

// responses returns the environment of success_when.
var responses = sync.OnceValues(func() (*cel.Env, error) {
	return newEnv(
		cel.Variable("response.status", cel.IntType),
		cel.Variable("response.headers", cel.MapType(cel.StringType, cel.StringType)),
		cel.Variable("response.body", cel.DynType),
	)
})

// successConditions has the compiled conditions by their text, because a ticket's plan outlives its configuration.
var successConditions, _ = lru.New[string, *Condition](1024) // fails only for a size below 1

// CompileSuccess compiles a condition on a response, or returns its faults.
func CompileSuccess(text string) (*Condition, []Fault) {
	if c, known := successConditions.Get(text); known {
		return c, nil
	}
	c, faults := compile(responses, text, true)
	if c != nil {
		successConditions.Add(text, c)
	}
	for i, f := range faults {
		if strings.HasPrefix(f.Message, "unknown name") {
			faults[i].Hint = "success_when can read response.status, response.headers and response.body"
		}
	}
	return c, faults
}

// response is an upstream's response, with its body once that is parsed.
type response struct {
	approvals.Result
	parsed any
}

// EvalResponse evaluates a condition from [CompileSuccess]. Show its error only through [Condition.Describe].
func (c *Condition) EvalResponse(r approvals.Result) (bool, error) {
	return c.evaluate(&Input{response: &response{Result: r}}, nil, nil)
}

func (q *Input) resolveResponse(name string) (any, bool) {
	switch name {
	case "response.status":
		return q.response.Status, true
	case "response.headers":
		// Different values of one header are ambiguous. Joined, they would pass a test such as != "failed".
		distinct := slices.Compact(slices.Clone(q.response.Headers))
		return q.texts(request.Read(approvals.Call{Headers: distinct}).Headers()), true
	case "response.body":
		return once(&q.response.parsed, q.responseBody), true
	}
	return nil, false
}

func (q *Input) responseBody() any {
	if q.response.Truncated {
		return types.WrapErr(errResponseCut)
	}
	body := request.ParseJSON(bytes.TrimPrefix(q.response.Body, []byte("\uFEFF")))
	if body.Err() != nil {
		return types.WrapErr(errResponseJSON)
	}
	return q.convert(body)
}
