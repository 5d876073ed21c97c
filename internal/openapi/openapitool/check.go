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

	"countersign/internal/openapi/schemapattern"
)

// maxFaults bounds the faults in one message.
const maxFaults = 5

// checker validates a value, and says which argument needs what. name is the value's own, or "" for the arguments.
type checker func(value any, name string) error

// newChecker compiles a schema when it is first used, because most tools are never called.
func newChecker(text json.RawMessage) checker {
	compiled := sync.OnceValues(func() (*jsonschema.Schema, error) {
		const address = "urn:countersign:arguments"
		var s any // its numbers are rounded like those of the values
		c := jsonschema.NewCompiler()
		c.UseRegexpEngine(func(source string) (jsonschema.Regexp, error) { return schemapattern.Compile(source) })
		c.UseLoader(jsonschema.SchemeURLLoader{})
		if err := errors.Join(json.Unmarshal(text, &s), c.AddResource(address, s)); err != nil {
			return nil, err
		}
		return c.Compile(address)
	})
	return func(value any, name string) error {
		s, err := compiled()
		if err != nil {
			return fmt.Errorf("the operation's schema is invalid: %w", err)
		}
		err = s.Validate(value)
		if invalid, ok := errors.AsType[*jsonschema.ValidationError](err); ok {
			return errors.New(explain(invalid, name, message.NewPrinter(language.English)))
		}
		return err
	}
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
