package openapitool

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"countersign/internal/openapi/schemacheck"
	"countersign/internal/text/jsonedit"
)

// maxFaults bounds the faults in one message.
const maxFaults = 5

// checker validates values against one schema.
type checker struct {
	// compiled compiles the schema when it is first used, because most tools are never called.
	compiled func() (*jsonschema.Schema, error)
}

func newChecker(text json.RawMessage) checker {
	return checker{sync.OnceValues(func() (*jsonschema.Schema, error) {
		const address = "urn:countersign:arguments"
		var s any // its numbers are rounded like those of the values
		c := jsonschema.NewCompiler()
		c.UseRegexpEngine(func(source string) (jsonschema.Regexp, error) { return schemacheck.CompilePattern(source) })
		c.UseLoader(jsonschema.SchemeURLLoader{})
		if err := errors.Join(json.Unmarshal(text, &s), c.AddResource(address, s)); err != nil {
			return nil, err
		}
		return c.Compile(address)
	})}
}

// check validates a JSON value, and says which argument needs what. name is the value's own, or "" for the arguments. With
// omitNulls, it first removes the properties that are null although the schema forbids that. It returns what it has checked.
func (c checker) check(raw json.RawMessage, name string, omitNulls bool) (json.RawMessage, error) {
	s, err := c.compiled()
	if err != nil {
		return nil, fmt.Errorf("the operation's schema is invalid: %w", err)
	}
	var value any
	if err := json.Unmarshal(raw, &value); err != nil {
		return nil, err
	}
	err = s.Validate(value)
	invalid, ok := errors.AsType[*jsonschema.ValidationError](err)
	if !ok {
		return raw, err
	}
	if nulls := schemacheck.RejectedNulls(invalid, value); omitNulls && len(nulls) > 0 {
		if raw, err = jsonedit.WithoutMembers(raw, nulls); err != nil {
			return nil, err
		}
		return c.check(raw, name, false)
	}
	return nil, errors.New(explain(invalid, name, message.NewPrinter(language.English)))
}

func explain(e *jsonschema.ValidationError, name string, p *message.Printer) string {
	if len(e.Causes) == 0 {
		at := strings.Trim(name+"."+strings.Join(e.InstanceLocation, "."), ".")
		return strings.TrimPrefix(fmt.Sprintf("%.200s: %.300s", at, need(e.ErrorKind, p)), ": ")
	}
	var faults []string
	for _, cause := range e.Causes[:min(len(e.Causes), maxFaults)] {
		faults = append(faults, explain(cause, name, p))
	}
	slices.Sort(faults)
	joint := "; "
	if _, alternatives := e.ErrorKind.(*kind.AnyOf); alternatives {
		joint = ", or "
	}
	return fmt.Sprintf("%.2000s", strings.Join(slices.Compact(faults), joint))
}

// need says what a value lacks. It replaces the validator's words where they are unclear.
func need(fault jsonschema.ErrorKind, p *message.Printer) string {
	switch f := fault.(type) {
	case *kind.Enum:
		return "must be one of " + jsonText(f.Want)
	case *kind.ExclusiveMinimum:
		limit, _ := f.Want.Float64()
		return "must be more than " + jsonText(limit)
	case *kind.ExclusiveMaximum:
		limit, _ := f.Want.Float64()
		return "must be less than " + jsonText(limit)
	}
	return fault.LocalizedString(p)
}
