package objectdiff

import (
	"slices"

	"countersign/approvals"
	"countersign/internal/call/request"
)

const mergePatch = "application/merge-patch+json"

// knownFormats has the methods under which the meaning of a media type is known: a PUT replaces the object, and a PATCH
// merges objects and replaces lists. Other types may look the same and mean something else. A strategic merge patch, for
// example, merges some lists by a key that only the server knows.
var knownFormats = map[string][]string{
	"application/json":                  {"PUT", "PATCH"},
	"application/x-www-form-urlencoded": {"PUT", "PATCH"},
	"application/vnd.github+json":       {"PUT", "PATCH"},
	"application/vnd.github.v3+json":    {"PUT", "PATCH"},
	mergePatch:                          {"PATCH"},
	"application/fhir+json":             {"PUT"},
	"application/hal+json":              {"PUT"},
	"application/scim+json":             {"PUT"},
}

// knownFormat reports whether the body alone says what a call changes. With a field mask, the server ignores some fields
// of the body, and clears others.
func knownFormat(r *request.Reading, call approvals.Call) bool {
	if !slices.Contains(knownFormats[r.MediaType()], call.Method) || r.Encoded() {
		return false
	}
	masked, err := r.Sets("updateMask", "update_mask", "updateMask.fieldPaths")
	return err == nil && !masked
}

// hasOperations reports whether the body of a PATCH lists operations instead of fields. Clients also send a JSON Patch or
// a SCIM patch as application/json.
func hasOperations(before, sent *node) bool {
	if sent.kind == list {
		return true
	}
	isOperation := func(item *node) bool { return item.last[`"op"`] != nil }
	for name, member := range sent.last {
		isNewList := before.last[name] == nil && member.kind == list
		if isNewList && slices.ContainsFunc(member.items, isOperation) {
			return true
		}
	}
	return false
}
