// Package history reads the stored versions of the configuration: what changed between two of them, and who could approve
// under one. [policy.Config.Settings] makes a version.
package history

import (
	"cmp"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/wI2L/jsondiff"

	"countersign/policy"
)

// Change is one difference between two versions.
type Change struct {
	// Path leads to the setting, such as rules, refund, expires_in. An item of a list has its name, or else its number from 1.
	Path []string
	// Old and New are JSON values, or nil if the setting is off.
	Old, New any
	// Secret means that a secret or a key has another value. Old and New are then nil.
	Secret bool
	// Place says where an item was added to a list whose order matters, such as "after refund". Otherwise it is "".
	Place string
}

// orderStep ends the path of a change in the order of a list.
const orderStep = "(order)"

var (
	// orderedLists are the lists of named items whose order matters.
	orderedLists = []string{"rules", "stages", "fields", "keys"}
	// nameFields are the fields that can name an item of a list.
	nameFields = []string{"name", "issuer", "origin", "header", "label", "from"}

	// These convert a step of a JSON pointer (RFC 6901).
	escapeStep, unescapeStep = strings.NewReplacer("~", "~0", "/", "~1"), strings.NewReplacer("~1", "/", "~0", "~")
)

// Compare lists the changes between the settings of two versions, ordered by their paths.
func Compare(before, after []byte) ([]Change, error) {
	var a, b map[string]any
	if err := cmp.Or(json.Unmarshal(before, &a), json.Unmarshal(after, &b)); err != nil {
		return nil, fmt.Errorf("read a version of the configuration: %w", err)
	}
	for _, section := range namedSections { // so that the first item of a section is added, and not the section
		a[section], b[section] = listOf(a[section]), listOf(b[section])
	}
	originals := [2]map[string]any{{}, {}}
	patch, err := jsondiff.CompareWithoutMarshal(byName("", a, originals[0]), byName("", b, originals[1]))
	if err != nil {
		return nil, fmt.Errorf("compare versions of the configuration: %w", err)
	}
	var out []Change
	for _, op := range patch {
		if change, differs := changeAt(op.Path, originals[0], originals[1]); differs {
			out = append(out, change)
		}
	}
	return out, nil
}

// byName prepares the value at a JSON pointer for the diff. A list of objects becomes an object by their names, so that an
// added item does not shift the others. A list of plain values becomes one text, because it is one setting. originals gets
// each value as it was, by its pointer.
func byName(pointer string, value any, originals map[string]any) any {
	originals[pointer] = value
	out := make(map[string]any)
	switch v := value.(type) {
	case map[string]any:
		for key, inner := range v {
			out[key] = byName(pointer+"/"+escapeStep.Replace(key), inner, originals)
		}
	case []any:
		names := namesOf(v)
		if len(names) < len(v) {
			return text(v)
		}
		for i, name := range names {
			out[name] = byName(pointer+"/"+escapeStep.Replace(name), v[i], originals)
		}
		if slices.Contains(orderedLists, path.Base(pointer)) {
			out[orderStep], originals[pointer+"/"+orderStep] = text(names), names
		}
	default:
		return value
	}
	return out
}

// namesOf names the objects of a list by the first field that tells them apart, or else numbers them. It returns nil for a
// list of plain values.
func namesOf(list []any) []string {
	objects := make([]map[string]any, len(list))
	for i, item := range list {
		var ok bool
		if objects[i], ok = item.(map[string]any); !ok {
			return nil
		}
	}
	names := make([]string, len(list))
	for _, field := range nameFields {
		seen := map[string]bool{"": true, orderStep: true}
		for i, object := range objects {
			names[i], _ = object[field].(string)
			seen[names[i]] = true
		}
		if len(seen) == len(list)+2 {
			return names
		}
	}
	for i := range names {
		names[i] = strconv.Itoa(i + 1)
	}
	return names
}

// changeAt describes the change at a JSON pointer. It returns false if the order of a list differs only by added and
// removed items.
func changeAt(pointer string, before, after map[string]any) (Change, bool) {
	change := Change{Old: before[pointer], New: after[pointer]}
	for _, step := range strings.Split(pointer, "/")[1:] {
		change.Path = append(change.Path, unescapeStep.Replace(step))
	}
	last := len(change.Path) - 1
	parent := pointer[:strings.LastIndex(pointer, "/")]
	oldOrder, _ := before[parent+"/"+orderStep].([]string)
	newOrder, ordered := after[parent+"/"+orderStep].([]string)
	switch name := change.Path[last]; {
	case ordered && name == orderStep:
		was, is := common(oldOrder, newOrder), common(newOrder, oldOrder)
		change.Old, change.New = was, is
		return change, !slices.Equal(was, is)
	case ordered && change.Old == nil:
		change.Place = "first"
		if i := slices.Index(newOrder, name); i > 0 {
			change.Place = "after " + newOrder[i-1]
		}
	case name == policy.FingerprintField && isText(change.Old) && isText(change.New):
		return Change{Path: change.Path[:last], Secret: true}, true
	}
	return change, true
}

func isText(value any) bool {
	_, ok := value.(string)
	return ok
}

// listOf returns a value if it is a list, and otherwise an empty one.
func listOf(value any) []any {
	list, _ := value.([]any)
	return list
}

// common returns the names that other has too, in their order.
func common(names, other []string) (out []any) {
	for _, name := range names {
		if slices.Contains(other, name) {
			out = append(out, name)
		}
	}
	return out
}
