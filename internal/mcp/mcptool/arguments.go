package mcptool

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"countersign/internal/openapi/schemacheck"
	"countersign/internal/text/boundedjson"
	"countersign/internal/text/jsonedit"
)

const (
	// maxSteps bounds the subschemas that one check applies. A recursive schema can need exponentially many.
	maxSteps = 100_000
	// maxMistakes bounds the mistakes that one error names.
	maxMistakes = 5
	stepFormat  = "countersign-step"
)

var errTooManySteps = errors.New("the check takes too many steps")

// CheckArguments returns an error if arguments certainly do not fit a tool's input schema. Whatever cannot be checked
// here is left to the server: formats, patterns that are not RE2, and schemas that are invalid or refer to other documents.
func CheckArguments(definition json.RawMessage, arguments []byte) error {
	_, wrong := validateArguments(definition, arguments)
	if wrong == nil {
		return nil
	}
	found := mistakes(wrong, nil)
	slices.Sort(found)
	found = slices.Compact(found)
	return errors.New(strings.Join(found[:min(len(found), maxMistakes)], "; "))
}

// WithoutNulls returns arguments without the properties that are null although the tool's schema forbids that. Hosts
// write null for an optional argument that the model did not use.
func WithoutNulls(definition json.RawMessage, arguments []byte) ([]byte, error) {
	if !bytes.Contains(arguments, []byte("null")) {
		return arguments, nil
	}
	value, wrong := validateArguments(definition, arguments)
	return jsonedit.WithoutMembers(arguments, schemacheck.RejectedNulls(wrong, value))
}

// validateArguments returns the decoded arguments, and a failure if they certainly do not fit the schema.
func validateArguments(definition json.RawMessage, arguments []byte) (value any, wrong *jsonschema.ValidationError) {
	input, _ := decodeObject(definition)["inputSchema"].(map[string]any)
	var v validation
	schema, err := v.compile(Encode(objectSchema(input)))
	if err != nil || boundedjson.Unmarshal(arguments, &value) != nil {
		return nil, nil //nolint:nilerr // the server checks them
	}
	v.guess = true
	wrong = v.validate(schema, value)
	v.guess = false
	if wrong != nil && v.guessed && v.validate(schema, value) == nil {
		return value, nil
	}
	return value, wrong
}

// validation is the state of one check.
type validation struct {
	steps int
	// guess is what a pattern that cannot be compiled says of any text. guessed is set when one was asked.
	guess, guessed bool
}

// compile reads numbers as float64, because exact arithmetic on a number such as 1e999999 has no bound.
func (v *validation) compile(text []byte) (*jsonschema.Schema, error) {
	var document any
	if err := boundedjson.Unmarshal(text, &document); err != nil {
		return nil, err
	}
	walk(document, func(schema map[string]any) {
		schema["format"] = stepFormat // the validator has no other hook that runs for each subschema
		if kind, named := schema["type"].(string); named && kind != "null" && schema["nullable"] == true {
			schema["type"] = []any{kind, "null"}
			if values, limited := schema["enum"].([]any); limited && !slices.Contains(values, nil) {
				schema["enum"] = append(values, nil)
			}
		}
	})
	c := jsonschema.NewCompiler()
	c.UseLoader(jsonschema.SchemeURLLoader{}) // the default reads files
	c.UseRegexpEngine(v.pattern)
	c.AssertFormat()
	c.RegisterFormat(&jsonschema.Format{Name: stepFormat, Validate: v.step})
	const name = "tool:///schema"
	if err := c.AddResource(name, document); err != nil {
		return nil, err
	}
	return c.Compile(name)
}

func (v *validation) step(any) error {
	if v.steps++; v.steps > maxSteps {
		panic(errTooManySteps) // an error would only send the validator to the next branch
	}
	return nil
}

// validate returns nil if the value fits, or if the check was given up.
func (v *validation) validate(schema *jsonschema.Schema, value any) (wrong *jsonschema.ValidationError) {
	defer func() {
		if p := recover(); p != nil && v.steps <= maxSteps {
			panic(p)
		}
	}()
	wrong, _ = errors.AsType[*jsonschema.ValidationError](schema.Validate(value))
	return wrong
}

func (v *validation) pattern(text string) (jsonschema.Regexp, error) {
	if compiled, err := schemacheck.CompilePattern(text); err == nil {
		return compiled, nil
	}
	return unknownPattern{v, text}, nil
}

// unknownPattern stands for a pattern that Go cannot compile, such as one with a lookahead.
type unknownPattern struct {
	v    *validation
	text string
}

func (p unknownPattern) String() string { return p.text }

func (p unknownPattern) MatchString(string) bool {
	p.v.guessed = true
	return p.v.guess
}

// mistakes appends the innermost causes, which name an argument and what it needs.
func mistakes(wrong *jsonschema.ValidationError, found []string) []string {
	if len(wrong.Causes) == 0 {
		return append(found, strings.TrimPrefix(wrong.Error(), "at '': "))
	}
	for _, cause := range wrong.Causes {
		if len(found) < 10*maxMistakes {
			found = mistakes(cause, found)
		}
	}
	return found
}
