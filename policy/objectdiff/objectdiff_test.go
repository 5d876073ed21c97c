package objectdiff_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy/objectdiff"
)

func TestChanges(t *testing.T) {
	t.Parallel()
	const json, form = "application/json", "application/x-www-form-urlencoded"
	object, ok := objectdiff.Read([]byte(`{"name":"Zoë","seats":5,"tags":["a","b"],"address":{"city":"Graz"},"keys":[{"n":9007199254740992,"secret":"[redacted]","live":true}]}`))
	require.True(t, ok)
	for name, c := range map[string]struct {
		method, contentType, body string
		want                      []string
	}{
		"equal values":      {"PATCH", json, `{"name":"Zo\u00eb","seats":5}`, nil},
		"changed and added": {"PATCH", json, `{"seats":6,"vip":true}`, []string{"seats 5>6", "vip >true"}},
		"a shorter list":    {"PATCH", json, `{"tags":["a"]}`, []string{`tags[was 1] "b">`}},
		"a removed object":  {"PATCH", json, `{"address":null}`, []string{`address {"city":"Graz"}>null`}},
		"an inserted item":  {"PATCH", json, `{"tags":["z","a","b"]}`, []string{`tags[0] >"z"`}},
		"an omitted member": {"PATCH", json, `{"address":{"zip":1.0}}`, []string{"address.zip >1.0", `address.city "Graz">`}},
		"a merged member":   {"PATCH", "application/merge-patch+json", `{"address":{"zip":1.0}}`, []string{"address.zip >1.0"}},
		"a redacted field": {"PATCH", json, `{"keys":[{"n":9007199254740993,"secret":"[redacted]"}]}`, []string{
			"keys[0].n 9007199254740992>9007199254740993", `keys[0].live true>`, `keys[0].secret "[redacted]">"[redacted]"`,
		}},
		"a list in a form":   {"PATCH", form, `tags[]=z&tags[]=a&tags[]=b`, []string{`tags[0] >"z"`}},
		"a repeated name":    {"PATCH", json, `{"seats":9,"seats":5}`, []string{"seats 5>9", "seats 5>5"}},
		"PUT drops the rest": {"PUT", json, `{"name":"Zoë","tags":["a","b"]}`, []string{"seats 5>", `address {"city":"Graz"}>`, `keys [{"n":9007199254740992,"secret":"[redacted]","live":true}]>`}},
		"a form":             {"PATCH", form, `seats=5&address[city]=Linz`, []string{`address[city] "Graz">"Linz"`}},
	} {
		call := approvals.Call{Method: c.method, Headers: []approvals.Header{{Name: "Content-Type", Value: c.contentType}}, Body: []byte(c.body)}
		changes, compared := objectdiff.Changes(object, call)
		require.True(t, compared, name)
		var got []string
		for _, x := range changes {
			got = append(got, x.Name+" "+x.Old+">"+x.New)
		}
		require.Equal(t, c.want, got, name)
	}
	_, compared := objectdiff.Changes(object, approvals.Call{Method: "DELETE"})
	require.False(t, compared)
}

func patch(query, body string) approvals.Call {
	return approvals.Call{Method: "PATCH", Query: query, Headers: []approvals.Header{{Name: "Content-Type", Value: "application/json"}}, Body: []byte(body)}
}

func TestAFieldThatTheQueryAlsoSetsIsNotCompared(t *testing.T) {
	t.Parallel()
	object, _ := objectdiff.Read([]byte(`{"seats":5}`))
	for query, want := range map[string]bool{"seats=900": false, "notify=true": true} {
		_, compared := objectdiff.Changes(object, patch(query, `{"seats":5}`))
		require.Equal(t, want, compared, query)
	}
}

func TestE2EManyFieldsWithLongNamesAreOnlyCounted(t *testing.T) { //nolint:paralleltest // it measures allocations
	body := `{"` + strings.Repeat("k", 200) + `":` + strings.Repeat("[", 28) + strings.Repeat("0,", 499_999) + "0" + strings.Repeat("]", 28) + "}"
	small, _ := objectdiff.Read([]byte(`{"seats":5}`))
	call := patch("", body)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, compared := objectdiff.Changes(small, call)
	runtime.ReadMemStats(&after)
	require.False(t, compared)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, 30*uint64(len(body)))

	large, ok := objectdiff.Read(call.Body)
	require.True(t, ok)
	require.Equal(t, 500_000, len(large.Fields)+large.More)
}
