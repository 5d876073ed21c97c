package objectdiff_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/objectdiff"
)

func TestChanges(t *testing.T) {
	t.Parallel()
	const json, form = "application/json", "application/x-www-form-urlencoded"
	object, ok := objectdiff.Fields([]byte(`{"name":"Zoë","seats":5,"tags":["a","b"],"address":{"city":"Graz"}}`))
	require.True(t, ok)
	for name, c := range map[string]struct {
		method, contentType, body string
		want                      []string
	}{
		"equal values":       {"PATCH", json, `{"name":"Zo\u00eb","seats":5}`, nil},
		"changed and added":  {"PATCH", json, `{"seats":6,"vip":true}`, []string{"seats 5>6", "vip >true"}},
		"a shorter list":     {"PATCH", json, `{"tags":["a"]}`, []string{`tags[1] "b">`}},
		"a removed object":   {"PATCH", json, `{"address":null}`, []string{"address >null", `address.city "Graz">`}},
		"a repeated name":    {"PATCH", json, `{"seats":9,"seats":5}`, []string{"seats 5>9", "seats 5>5"}},
		"PUT drops the rest": {"PUT", json, `{"name":"Zoë","tags":["a","b"]}`, []string{"seats 5>", `address.city "Graz">`}},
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
