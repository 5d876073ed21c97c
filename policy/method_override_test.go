package policy_test

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestMethodOverrideIsDenied(t *testing.T) {
	t.Parallel()
	c := ruled(t, "{name: posts, action: allow, match: {}}")
	typed := func(media string) []approvals.Header {
		return []approvals.Header{{Name: "content-type", Value: media}}
	}
	const form = "application/x-www-form-urlencoded"
	for name, row := range map[string]struct {
		call   approvals.Call
		denied bool
	}{
		"in the query":       {approvals.Call{Query: "a=1&_method=DELETE"}, true},
		"written otherwise":  {approvals.Call{Query: "%5FMethod=delete"}, true},
		"in a form":          {approvals.Call{Headers: typed(form + "; charset=utf-8"), Body: []byte("a=1&_method=delete")}, true},
		"in an untyped form": {approvals.Call{Body: []byte("_method=delete")}, true},
		"in parts":           {approvals.Call{Headers: typed("multipart/form-data; boundary=x"), Body: []byte("--x\r\nContent-Disposition: form-data; name=\"_method\"\r\n\r\nDELETE\r\n--x--")}, true},
		"in folded parts":    {approvals.Call{Headers: typed("multipart/form-data; boundary=x"), Body: []byte("--x\r\ncontent-disposition: form-data;\r\n name=_method\r\n\r\nDELETE\r\n--x--")}, true},
		"another part":       {approvals.Call{Headers: typed("multipart/form-data; boundary=x"), Body: []byte("--x\r\nContent-Disposition: form-data; name=\"payment_method\"\r\n\r\ncard\r\n--x--")}, false},
		"a page as a file":   {approvals.Call{Headers: typed("multipart/form-data; boundary=x"), Body: []byte("--x\r\nContent-Disposition: form-data; name=\"page\"\r\n\r\n<input name=\"_method\">\r\n--x--")}, false},
		"another field":      {approvals.Call{Query: "payment_method=card", Headers: typed(form), Body: []byte("shipping_method=_method")}, false},
		"in any query":       {approvals.Call{Method: "GET", Query: "_method=DELETE"}, true}, // WordPress
		"Salesforce's name":  {approvals.Call{Query: "_HttpMethod=DELETE"}, true},
		"as PHP reads names": {approvals.Call{Query: "a=1&+.method=DELETE"}, true},
		"up to a NUL":        {approvals.Call{Query: "_method%00x=DELETE"}, true},
		"in PHP's parts":     {approvals.Call{Headers: typed("multipart/form-data; boundary=x"), Body: []byte("--x\r\nContent-Disposition: form-data; name=.method\r\n\r\nDELETE\r\n--x--")}, true},
		"ASP.NET's name":     {approvals.Call{Query: "x-http-method-override=DELETE"}, true},
		"in ASP.NET's form":  {approvals.Call{Headers: typed(form), Body: []byte("X-HTTP-Method-Overrid%u0065=DELETE")}, true},
		"in ASP.NET's parts": {approvals.Call{Headers: typed("multipart/form-data; boundary=x"), Body: []byte("--x\r\nContent-Disposition: form-data; name=\"X-HTTP-Method-Override\"\r\n\r\nDELETE\r\n--x--")}, true},
		"a search":           {approvals.Call{Method: "GET", Query: "method=DELETE&payment.method=card&x_method=y"}, false},
		"in the body of GET": {approvals.Call{Method: "GET", Headers: typed(form), Body: []byte("_method=delete")}, false},
		"in JSON":            {approvals.Call{Headers: typed("application/json"), Body: []byte(`{"a": [1], "_method": "delete"}`)}, true}, // Laravel
		"in escaped JSON":    {approvals.Call{Headers: typed("application/vnd.api+json"), Body: []byte(`{"_m\u0065thod": "delete"}`)}, true},
		"in a bare JSON":     {approvals.Call{Body: []byte(`{"_method": "delete"}`)}, true},
		"deeper in JSON":     {approvals.Call{Headers: typed("application/json"), Body: []byte(`{"call": {"_method": "delete"}, "payment_method": "_method"}`)}, false},
		"a list as JSON":     {approvals.Call{Headers: typed("application/json"), Body: []byte(`[{"_method": "delete"}]`)}, false},
	} {
		row.call.Upstream, row.call.Method, row.call.Path = "billing", cmp.Or(row.call.Method, "POST"), "/customers/4"
		plan := conditionalPlan(t, c, row.call)
		require.Equal(t, row.denied, plan.Action == approvals.ActionDeny, "%s: %s", name, plan.Reason)
	}
}

// Lenient servers end the type at the first comma or semicolon, and take a boundary where they find one.
func TestATypeThatCannotBeReadHidesNoMethodInParts(t *testing.T) {
	t.Parallel()
	c := ruled(t, "{name: posts, action: allow, match: {}}")
	for _, media := range []string{"multipart/form-data; boundary=x; a=1; a=2", "multipart/form-data, boundary=x"} {
		for name, want := range map[string]approvals.Action{"_method": approvals.ActionDeny, "note": approvals.ActionAllow} {
			call := withBody("--x\r\nContent-Disposition: form-data; name=\""+name+"\"\r\n\r\nDELETE\r\n--x--", media)
			require.Equal(t, want, conditionalPlan(t, c, call).Action, "%s in %s", name, media)
		}
	}
}
