package schemacheck

import (
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"countersign/internal/text/jsonedit"
)

// RejectedNulls returns the null properties that a failed validation of value complains about. Of alternative schemas, it
// follows the one that comes closest to accepting the value. Validate the value again without these properties, because
// one may be required.
//
// Many hosts and models write null for every optional argument that they do not use. A null that the schema allows has a
// meaning of its own, such as "clear this field", so it is never reported.
func RejectedNulls(failure *jsonschema.ValidationError, value any) []jsonedit.Path {
	if failure == nil {
		return nil
	}
	return faultsOf(failure, value).nulls
}

// faults divides the causes of a failure into null properties and others.
type faults struct {
	nulls  []jsonedit.Path
	others int
}

func faultsOf(e *jsonschema.ValidationError, value any) (all faults) {
	if isNullMember(value, e.InstanceLocation) {
		if isMapEntry(e) { // in a map, such as of labels, null usually asks to delete the entry
			return faults{others: 1}
		}
		return faults{nulls: []jsonedit.Path{e.InstanceLocation}}
	}
	if len(e.Causes) == 0 {
		return faults{others: 1}
	}
	causes := make([]faults, 0, len(e.Causes))
	for _, cause := range e.Causes {
		causes = append(causes, faultsOf(cause, value))
	}
	switch e.ErrorKind.(type) {
	case *kind.AnyOf, *kind.OneOf:
		return slices.MinFunc(causes, compareFaults)
	}
	for _, f := range causes {
		all.nulls = append(all.nulls, f.nulls...)
		all.others += f.others
	}
	return all
}

func compareFaults(a, b faults) int {
	if a.others != b.others {
		return a.others - b.others
	}
	return len(a.nulls) - len(b.nulls)
}

// isMapEntry reports whether a failure is that of a member that the schema does not list by name.
func isMapEntry(e *jsonschema.ValidationError) bool {
	steps := strings.Split(e.SchemaURL, "/")
	last := len(steps) - 1
	if last < 1 || steps[last-1] == "properties" {
		return false
	}
	return steps[last] == "additionalProperties" || steps[last] == "unevaluatedProperties" || steps[last-1] == "patternProperties"
}

// isNullMember reports whether a path leads to a member of an object, and that member is null.
func isNullMember(value any, path []string) bool {
	isMember := false
	for _, step := range path {
		switch container := value.(type) {
		case map[string]any:
			value, isMember = container[step]
		case []any:
			i, err := strconv.Atoi(step)
			if err != nil || i < 0 || i >= len(container) {
				return false
			}
			value, isMember = container[i], false
		default:
			return false
		}
	}
	return isMember && value == nil
}
