package cel

import (
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"countersign/approvals"
	"countersign/internal/call/preset"
	"countersign/internal/call/request"
	"countersign/policy/urlpath"
)

// Input is one call as conditions see it. Each part is parsed on first use. It is not safe for concurrent use.
type Input struct {
	Caller     string
	Owners     []string
	OnBehalfOf string
	Call       approvals.Call
	Now        time.Time
	// Tool is the MCP tool that Call names, or "" for an HTTP call.
	Tool string
	// Operation is what the upstream's preset knows about Call.
	Operation preset.Operation
	// Written is the path whose other spellings [Condition.EvalLoosely] is given.
	Written []string
	// OfForm says that a form built the call. Only an explanation reads it.
	OfForm bool
	// ToolOnly says that only the caller and the tool are known. A condition that depends on anything else fails.
	ToolOnly bool
	// PeopleNamed returns the people who have a name or an account.
	PeopleNamed func(string) []string
	// WithinBudget reports whether a rule's budget covers an amount. If it is nil, no rule with a budget matches.
	WithinBudget func(rule int, amount string) bool
	// ExactNumbers makes it an error to read a JSON number whose digits do not fit a double.
	ExactNumbers bool
	// numberTexts makes a decimal JSON number read as its text, so that it keeps all its digits.
	numberTexts bool
	// wholeNumbers makes a JSON number such as 7.0 read as an integer, so that string() never gives it an exponent.
	wholeNumbers bool
	// normalTexts makes the call's texts read as in [unique.Normalize].
	normalTexts bool
	// redactedFails makes it an error to read a text in which something is redacted.
	redactedFails bool
	// route is the template of the rule whose condition is being evaluated, and segments the
	// path that it matched.
	route    *urlpath.Template
	segments []string
	// loopTests are those of that condition, and missed holds the results of [Input.loopMisses] for it.
	loopTests nameTests
	missed    map[string]bool
	// nulls holds the names of the fields that it has read and that are null.
	nulls []string
	// spent is what the conditions have cost so far.
	spent uint64
	// results caches results after CacheResults has been called. Otherwise it is nil.
	results map[resultKey]result

	reading *request.Reading
	// The variables that have been read so far.
	query, queryAll, form, formAll, headers, behalf any
	// preview is set by [Input.SetPreview].
	preview any
	// response is set by [Condition.EvalResponse].
	response *response
}

// Reading returns the reading of the call that conditions use.
func (in *Input) Reading() *request.Reading {
	if in.reading == nil {
		in.reading = request.Read(in.Call)
	}
	return in.reading
}

// Redacted returns the input for a redacted copy of the call.
func (in *Input) Redacted(call approvals.Call) *Input {
	return in.withCall(call, in.Reading().Redacted(call))
}

// withCall returns a copy of the input that has evaluated nothing yet.
func (in *Input) withCall(call approvals.Call, reading *request.Reading) *Input {
	out := *in
	out.Call, out.reading, out.spent, out.results = call, reading, 0, nil
	out.query, out.queryAll, out.form, out.formAll, out.headers = nil, nil, nil, nil, nil
	return &out
}

// CacheResults makes later evaluations of the same condition reuse the first result.
func (in *Input) CacheResults() {
	if in.results == nil {
		in.results = make(map[resultKey]result)
	}
}

// resultKey is a key of the result cache. It includes the path when the condition reads it, because
// a path is also evaluated in lower case and without its trailing slash.
type resultKey struct {
	rule int
	path string
}

// result is the result of a condition.
type result struct {
	yes bool
	err error
}

// inputError is a reason why a condition cannot be evaluated. Its text never quotes the call.
type inputError = request.Reason

const (
	errNoField     = request.ErrAbsent
	errNumberRange = request.ErrNumberRange
	errMixedTypes  = inputError("a value is compared with one of another type")
	errDivision    = inputError("it divides by zero")
	errTooCostly   = inputError("it costs too much to evaluate")
	errRedacted    = inputError("a value is redacted")
	errNoAnswer    = inputError("it is neither true nor false")
)

// Eval reports whether a rule's condition is true for a call that matches the rule's path. The error may quote the
// call, so show it only through [Condition.Describe].
func (c *Condition) Eval(in *Input, rule int, route *urlpath.Template, path []string) (bool, error) {
	key := resultKey{rule: rule}
	if in.results != nil && c.anyPath {
		key.path = urlpath.Join(path)
	}
	known, again := in.results[key]
	if again {
		return known.yes, known.err
	}
	yes, err := c.evaluate(in, route, path)
	if in.results != nil {
		in.results[key] = result{yes: yes, err: err}
	}
	return yes, err
}

func (c *Condition) evaluate(in *Input, route *urlpath.Template, path []string) (bool, error) {
	out, err := c.run(in, route, path)
	switch {
	case err != nil:
		return false, c.blameNull(err, in.nulls)
	case out == types.True:
		return true, nil
	case out == types.False:
		return false, nil
	}
	return false, errNoAnswer
}

// run evaluates the program and adds its cost to the call's.
func (c *Condition) run(in *Input, route *urlpath.Template, path []string) (ref.Val, error) {
	if in.spent >= maxCostOfCall {
		return nil, errTooCostly
	}
	in.route, in.segments, in.loopTests, in.missed, in.nulls = route, path, c.loopTests, nil, nil
	out, details, err := c.program.Eval(in)
	if cost := details.ActualCost(); cost != nil {
		in.spent += *cost
	}
	return out, err
}

// Parent implements [cel.Activation]: there is none.
func (in *Input) Parent() cel.Activation { return nil }

// ResolveName implements [cel.Activation].
func (in *Input) ResolveName(name string) (any, bool) {
	if in.response != nil {
		return in.resolveResponse(name)
	}
	if in.ToolOnly && !knownWithTool[name] {
		return types.WrapErr(errNotKnown), true
	}
	switch name {
	case "tool":
		return in.Tool, true
	case "args":
		return in.arguments(), true
	case "method":
		return in.Call.Method, true
	case "path":
		return "/" + urlpath.Join(in.segments), true
	case "vars":
		return in.route.Values(in.segments), true
	case "query":
		return once(&in.query, func() any { return parameters("query", in.texts(in.Reading().Query())) }), true
	case "query_all":
		return once(&in.queryAll, func() any { return parameters("query", in.convert(in.Reading().QueryAll())) }), true
	case "form":
		return once(&in.form, func() any { return parameters("form", in.texts(in.Reading().Form())) }), true
	case "form_all":
		return once(&in.formAll, func() any { return parameters("form", in.convert(in.Reading().FormAll())) }), true
	case "graphql.operation":
		return in.convert(in.Reading().GraphQL().Operation), true
	case "graphql.fields":
		return in.convert(in.Reading().GraphQL().Fields), true
	case "headers":
		return once(&in.headers, func() any { return in.texts(in.Reading().Headers()) }), true
	case "body":
		return in.convert(in.Reading().Body()), true
	case "preview":
		return in.preview, in.preview != nil
	case "caller.name":
		return in.Caller, true
	case "caller.owners":
		return in.Owners, true
	case "on_behalf_of":
		return once(&in.behalf, in.person), true
	case "now":
		return types.Timestamp{Time: in.Now.UTC()}, true
	}
	return nil, false
}

func once(known *any, find func() any) any {
	if *known == nil {
		*known = find()
	}
	return *known
}

// person returns on_behalf_of. An account that belongs to exactly one person is replaced by that
// person's name, so that an alias cannot bypass a condition.
func (in *Input) person() any {
	if in.OnBehalfOf == "" {
		return ""
	}
	if named := in.PeopleNamed(in.OnBehalfOf); len(named) == 1 {
		return named[0]
	}
	return in.OnBehalfOf
}
