package dev

import (
	"encoding/json"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

var failingValue = regexp.MustCompile(`test_(failed|failed_in_doubt|outcome_unknown)$`)

// chosenEnding returns the ending that a call asks the demo upstream for. dev.yaml reads the same values.
func chosenEnding(path string, body []byte) string {
	if ending, ok := strings.CutPrefix(path, "/v1/test/"); ok {
		return ending
	}
	var fields map[string]any
	_ = json.Unmarshal(body, &fields) // another kind of body chooses nothing
	values := []any{path}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		values = append(values, fields[name])
	}
	for _, value := range values {
		text, _ := value.(string)
		if match := failingValue.FindStringSubmatch(text); match != nil {
			return strings.ReplaceAll(match[1], "_", "-")
		}
	}
	return "succeeded"
}

// misbehave responds so that a ticket gets an ending other than success.
func misbehave(w http.ResponseWriter, ending string) {
	switch ending {
	case "failed":
		reply(w, http.StatusUnprocessableEntity, map[string]any{"error": "this call is always refused"})
	case "failed-in-doubt":
		reply(w, http.StatusBadGateway, map[string]any{"error": "this call always gets a bad gateway"})
	case "outcome-unknown":
		panic(http.ErrAbortHandler) // closes the connection without a response
	default:
		reply(w, http.StatusNotFound, map[string]any{"error": "the endings are succeeded, denied, expired, failed, failed-in-doubt and outcome-unknown"})
	}
}
