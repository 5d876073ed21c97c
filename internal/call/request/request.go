// Package request reads a call as its upstream will. Conditions, guards, presets and the views for people share this
// reading, so they cannot disagree.
//
// A [Value] is certain, absent, or ambiguous. It is ambiguous when common servers read it in different ways, as with a
// repeated name. Only the values that are read can fail: a call may have ambiguous parts that nothing looks at.
package request

import (
	"errors"
	"strings"

	"countersign/approvals"
)

// Reading is one call. Each part is parsed on first use. A Reading is not safe for concurrent use.
type Reading struct {
	call approvals.Call
	// original is set if call is a redacted copy.
	original *Reading

	query, form lazy[*params]
	json, body  lazy[Value]
	bodyNames   lazy[*bodyNames]
	graphql     lazy[GraphQL]
	// decodedSize is the size of a compressed body once decoded, counted up to the limit.
	decodedSize lazy[int64]
	// searches holds the results of [Reading.Sets], by its arguments.
	searches map[string]*lazy[bool]
}

// Read returns the reading of a call. It parses nothing yet.
func Read(call approvals.Call) *Reading { return &Reading{call: call} }

// Redacted returns the reading of a redacted copy of the call. A parameter stays ambiguous if a hidden part of the body
// has its name.
func (r *Reading) Redacted(call approvals.Call) *Reading { return &Reading{call: call, original: r} }

func (r *Reading) namesInBody() (*bodyNames, error) {
	if r.original != nil {
		return r.original.namesInBody()
	}
	return r.bodyNames.get(r.readBodyNames)
}

// lazy holds a result that is computed once.
type lazy[T any] struct {
	value T
	err   error
	done  bool
}

func (l *lazy[T]) get(compute func() (T, error)) (T, error) {
	if !l.done {
		l.value, l.err = compute()
		l.done = true
	}
	return l.value, l.err
}

// Many servers merge the query and the body into one set of parameters, and differ in which of them wins. So a name is
// ambiguous in one of them whenever the other has it.

// Query returns the query parameters. A repeated parameter is ambiguous.
func (r *Reading) Query() Value { return r.mergedQuery(single) }

// QueryAll is like [Reading.Query], but each parameter is the list of its values.
func (r *Reading) QueryAll() Value { return r.mergedQuery(all) }

// QueryAlone is like [Reading.Query], but ignores the body. Use it for an API that is known not to merge the two.
func (r *Reading) QueryAlone() Value {
	p, err := r.parsedQuery()
	if err != nil {
		return ambiguous(err)
	}
	return p.view(single).value()
}

func (r *Reading) parsedQuery() (*params, error) {
	return r.query.get(func() (*params, error) { return parseParams(r.call.Query, errQuery) })
}

func (r *Reading) mergedQuery(convert func([]string) Value) Value {
	p, err := r.parsedQuery()
	if err != nil {
		return ambiguous(err)
	}
	other, err := r.namesInBody()
	if err != nil {
		return ambiguous(err)
	}
	out := p.view(convert).mergedWith(other.form.mayHave, ErrInForm).mergedWith(other.json.mayHave, ErrInBody)
	if !other.form.empty() {
		out.unlisted = ErrInForm
	}
	return out.value()
}

// SharedNames counts the query parameters that a server may also find in the body.
func (r *Reading) SharedNames() (n int) {
	if r.call.Query == "" || len(r.call.Body) == 0 {
		return 0
	}
	other, err := r.namesInBody()
	if err != nil {
		return 0
	}
	r.scanQuery(func(name string) {
		root, _, _ := strings.Cut(name, ".")
		if name = cutBrackets(name); other.form.mayHave(name) || other.json.mayHave(name) || other.json.mayHave(cutBrackets(root)) {
			n++
		}
	})
	return n
}

// Form returns the fields of a URL-encoded body. A call without a body has an empty form. Any other body is ambiguous,
// because the server may take the same fields from it.
func (r *Reading) Form() Value { return r.mergedForm(single) }

// FormAll is like [Reading.Form], but each field is the list of its values.
func (r *Reading) FormAll() Value { return r.mergedForm(all) }

func (r *Reading) mergedForm(convert func([]string) Value) Value {
	fields, err := r.form.get(r.parseForm)
	if err != nil {
		return ambiguous(err)
	}
	query, err := r.parsedQuery()
	if err != nil {
		return ambiguous(err)
	}
	out := fields.view(convert).checkIndexes().mergedWith(query.mayHave, ErrInQuery)
	if !query.empty() {
		out.unlisted = ErrInQuery
	}
	return out.value()
}

// Body returns the JSON body, or null if the call has no body.
func (r *Reading) Body() Value {
	v, _ := r.body.get(func() (Value, error) { return r.mergedBody(), nil })
	return v
}

func (r *Reading) mergedBody() Value {
	body := r.BodyAlone()
	if r.call.Query == "" {
		return body
	}
	query := newParams(errQuery)
	r.scanQuery(func(name string) {
		query.addName(name)
		if root, _, dotted := strings.Cut(name, "."); dotted { // gRPC gateways read a.b as a field of a
			query.addName(root)
		}
	})
	switch {
	case body.kind == Object:
		return body.object.mergedWith(query.mayHave, ErrInQuery).value()
	case body.kind == Null:
		body.object = (&object{}).mergedWith(query.mayHave, ErrInQuery)
	case body.kind == List && r.QuerySets("_json"): // Rails reads a list as this parameter
		return ambiguous(ErrInQuery)
	}
	return body
}

// BodyAlone is like [Reading.Body], but ignores the query.
func (r *Reading) BodyAlone() Value {
	v, err := r.json.get(func() (Value, error) {
		if len(r.call.Body) == 0 {
			return Value{kind: Null}, nil
		}
		if err := r.unreadableBody(); err != nil {
			return Value{}, err
		}
		if !r.declaresJSON() {
			return Value{}, errType
		}
		return ParseJSON(r.call.Body), nil
	})
	if err != nil {
		return ambiguous(err)
	}
	return v
}

// Param returns a parameter from wherever the call has it: the query, the form, or the top level of a JSON body.
func (r *Reading) Param(name string) Value {
	switch v := r.Query().Get(name); {
	case errors.Is(v.err, ErrInForm):
		return r.Form().Get(name)
	case errors.Is(v.err, ErrInBody):
		return r.Body().Get(name)
	default:
		return v
	}
}
