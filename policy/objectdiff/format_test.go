package objectdiff_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy/objectdiff"
)

func TestOnlyKnownFormatsAreCompared(t *testing.T) {
	t.Parallel()
	const fields, form = `{"seats":6}`, "x-www-form-urlencoded"
	object, _ := objectdiff.Read([]byte(`{"seats":5,"items":[{"n":1},{"n":2}],"tags":["a","b"]}`))
	for _, c := range []struct {
		method, subtype, query, body string
		want                         bool
	}{
		{"PUT", "json", "", fields, true},
		{"PATCH", "JSON; charset=UTF-8", "", fields, true},
		{"PATCH", "merge-patch+json", "", fields, true},
		{"PATCH", "vnd.github+json", "", fields, true},
		{"PUT", "scim+json", "", fields, true},
		{"PUT", form, "", "seats=6&tags=", true},
		{"PATCH", "json", "", `{"items":[{"op":"eq"}]}`, true},
		{"POST", "json", "", fields, false},
		{"PUT", "merge-patch+json", "", fields, false},
		{"PATCH", "strategic-merge-patch+json", "", fields, false},
		{"PATCH", "apply-patch+yaml", "", fields, false},
		{"PATCH", "json-patch+json", "", fields, false},
		{"PATCH", "scim+json", "", fields, false},
		{"PATCH", "vnd.example+json", "", fields, false},
		{"PUT", "x-amz-json-1.1", "", fields, false},
		{"PATCH", "json", "", `[{"op":"remove","path":"/seats"}]`, false},
		{"PATCH", "json", "", `{"Operations":[{"op":"remove","path":"seats"}]}`, false},
		{"PATCH", "json", "updateMask=tags", fields, false},
		{"PATCH", "json", "updateMask.fieldPaths=tags", fields, false},
		{"PATCH", "json", "", `{"update_mask":"tags","seats":6}`, false},
		{"PATCH", form, "", "tags=a&tags=b", false},
		{"PATCH", form, "", "items[1][n]=3", false},
		{"PATCH", form, "", "items[][n]=1&items[][n]=2", false},
	} {
		call := patch(c.query, c.body)
		call.Method = c.method
		call.Headers[0].Value = "application/" + c.subtype
		_, compared := objectdiff.Changes(object, call)
		require.Equal(t, c.want, compared, "%+v", c)
	}
}

func TestMergePatchListsOnlyWhatChanges(t *testing.T) {
	t.Parallel()
	object, _ := objectdiff.Read([]byte(`{"labels":{"a":"b"},"note":"x"}`))
	call := patch("", `{"labels":{},"absent":null,"note":null}`)
	call.Headers[0].Value = "application/merge-patch+json"
	changes, _ := objectdiff.Changes(object, call)
	require.Equal(t, []approvals.FieldChange{{Name: "note", Old: `"x"`, New: "null"}}, changes)
}
