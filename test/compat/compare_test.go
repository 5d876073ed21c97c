package main

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLost(t *testing.T) {
	t.Parallel()
	const before = `{"id": "a", "error": null, "items": [{"n": 1}], "proof": 1}`
	for name, c := range map[string]struct {
		after string
		want  []string
	}{
		"AllowsNewFieldsAndIgnoredChanges": {`{"id": "a", "error": null, "items": [{"n": 1, "m": 2}], "proof": 2, "x": 1}`, nil},
		"ReportsMissingNullField":          {`{"id": "a", "items": [{"n": 1}], "proof": 1}`, []string{"$.error is gone"}},
		"ReportsMissingIgnoredField":       {`{"id": "a", "error": null, "items": [{"n": 1}]}`, []string{"$.proof is gone"}},
		"ReportsNestedChange":              {`{"id": "a", "error": null, "items": [{"n": "1"}], "proof": 1}`, []string{`$.items[0].n was 1 and is "1"`}},
		"ReportsShorterList":               {`{"id": "a", "error": null, "items": [], "proof": 1}`, []string{`$.items was [{"n":1}] and is []`}},
		"ReportsChangedType":               {`{"id": {}, "error": null, "items": [{"n": 1}], "proof": 1}`, []string{`$.id was "a" and is {}`}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var old, current any
			require.NoError(t, json.Unmarshal([]byte(before), &old))
			require.NoError(t, json.Unmarshal([]byte(c.after), &current))
			require.Equal(t, c.want, lost("$", old, current, "proof"))
		})
	}
}
