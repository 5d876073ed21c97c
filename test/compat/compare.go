package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// missing reports the items of the release that the current build lacks.
func missing(released, current []string) ([]string, error) {
	if len(released) == 0 {
		return nil, errors.New("found nothing to compare in the release")
	}
	var problems []string
	for _, item := range released {
		if !slices.Contains(current, item) {
			problems = append(problems, item+" is gone or changed")
		}
	}
	return problems, nil
}

// lost reports where a decoded JSON value has lost or changed something. An object may gain
// fields. Fields with an ignored name are not compared.
func lost(path string, before, after any, ignored ...string) (problems []string) {
	switch before := before.(type) {
	case map[string]any:
		after, ok := after.(map[string]any)
		if !ok {
			break
		}
		for _, name := range slices.Sorted(maps.Keys(before)) {
			if value, ok := after[name]; !ok {
				problems = append(problems, path+"."+name+" is gone")
			} else if !slices.Contains(ignored, name) {
				problems = append(problems, lost(path+"."+name, before[name], value, ignored...)...)
			}
		}
		return problems
	case []any:
		after, ok := after.([]any)
		if !ok || len(after) != len(before) {
			break
		}
		for i := range before {
			problems = append(problems, lost(fmt.Sprintf("%s[%d]", path, i), before[i], after[i], ignored...)...)
		}
		return problems
	default:
		if before == after {
			return nil
		}
	}
	return []string{fmt.Sprintf("%s was %.200s and is %.200s", path, asJSON(before), asJSON(after))}
}

// asError joins problems into one error, which is nil if there are none.
func asError(problems []string) error {
	if len(problems) == 0 {
		return nil
	}
	return errors.New(strings.Join(problems, "; "))
}

func asJSON(v any) string {
	text, _ := json.Marshal(v) // v was decoded from JSON
	return string(text)
}
