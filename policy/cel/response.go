package cel

import (
	"bytes"
	"slices"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"

	"countersign/approvals"
	"countersign/internal/call/preset"
	"countersign/internal/call/request"
	"countersign/internal/call/resultbody"
	"countersign/internal/lru"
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
var successConditions = lru.New[string, *Condition](1024)

// CompileSuccess compiles a condition on a response, or returns its faults.
func CompileSuccess(text string) (*Condition, []Fault) {
	if c, known := successConditions.Get(text); known {
		return c, nil
	}
	c, faults := compile(responses, text, true)
	if c != nil {
		successConditions.Add(text, c)
	}
	return c, withNameHint(faults, "success_when can read response.status, response.headers and response.body")
}

// results has the environment of the texts in a form's result, and of a report's values from the response.
var results = withFormats(responses)

// CompileResult compiles an expression in a form's result, or returns its faults.
func CompileResult(text string) (*Expression, []Fault) {
	e, faults := compileExpression(results, text, exactConversions)
	return e, withNameHint(faults, "a result can read response.status, response.headers and response.body")
}

// ResponseInput returns the input of expressions from [CompileResult]. op is that of the call.
func ResponseInput(r approvals.Result, op preset.Operation) *Input {
	text, isText := resultbody.Text(r)
	r.Body = text
	r.Truncated = r.Truncated || !isText
	return &Input{response: &response{Result: r, stored: true}, Operation: op}
}

// ResultText evaluates an expression from [CompileResult] to at most limit characters. It returns false if the expression
// fails or gives null.
func (e *Expression) ResultText(in *Input, limit int) (string, bool) {
	in.numberTexts, in.response.parsed = e.field, nil // a number alone keeps the digits that the upstream sent
	out, err := e.result(in, nil, nil)
	if err != nil || isNull(out) {
		return "", false
	}
	v, err := formatValue(out, limit)
	return v.Text, err == nil
}

// response is an upstream's response, with its body once that is parsed.
type response struct {
	approvals.Result
	parsed any
	// stored is set for a form's result. Its body can be plain text, and a missing header may only not have been kept.
	stored bool
}

// exactNames reports whether a name is read although the object has another spelling of it, such as _id beside id. No server
// reads a response that is only reported or shown.
func (in *Input) exactNames() bool { return in.response != nil && in.response.stored }

// EvalResponse evaluates a condition from [CompileSuccess]. Show its error only through [Condition.Describe].
func (c *Condition) EvalResponse(r approvals.Result) (bool, error) {
	return c.evaluate(&Input{response: &response{Result: r}}, nil, nil)
}

func (in *Input) resolveResponse(name string) (any, bool) {
	switch name {
	case "response.status":
		return in.response.Status, true
	case "response.headers":
		// Different values of one header are ambiguous. Joined, they would pass a test such as != "failed".
		distinct := slices.Compact(slices.Clone(in.response.Headers))
		headers := request.Read(approvals.Call{Headers: distinct}).Headers()
		if in.response.stored {
			return in.convert(headers), true
		}
		return in.texts(headers), true
	case "response.body":
		return once(&in.response.parsed, in.responseBody), true
	}
	return nil, false
}

func (in *Input) responseBody() any {
	if in.response.Truncated {
		return types.WrapErr(errResponseCut)
	}
	body := request.ParseJSON(bytes.TrimPrefix(in.response.Body, []byte("\uFEFF")))
	text := bytes.TrimSpace(in.response.Body)
	verbatim := in.numberTexts && bytes.IndexAny(text, "-0123456789") == 0 // 4821e07 may be a commit, and no number
	if body.Err() == nil && !verbatim {
		return in.convert(body)
	}
	if in.response.stored && len(text) > 0 {
		return types.String(text)
	}
	return types.WrapErr(errResponseJSON)
}
