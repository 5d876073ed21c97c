package repeat_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/repeat"
)

func TestDuplicateDigest(t *testing.T) {
	t.Parallel()
	digest := func(body, query string, headers ...approvals.Header) [32]byte {
		call := approvals.Call{Upstream: "api", Method: "POST", Path: "/", Query: query, Body: []byte(body), Headers: headers}
		call.Headers = append(call.Headers, approvals.Header{Name: "X-Amz-Target", Value: "AmazonSSM.CreatePatchBaseline"})
		out := repeat.DuplicateDigest(call, "aws")
		require.Equal(t, body, string(call.Body), "the call must not change")
		return out
	}
	for _, same := range [][2]string{
		{`{"a":1,"b":[{"c":2,"d":3}]}`, "{ \"b\": [ {\"d\": 3, \"c\": 2} ],\r\n\t\"a\": 1 }\n"},
		{`{"v":12.5}`, `{"v":12.50}`},
		{`[100,0.05,-0,-1.5,"1.0"]`, `[1E2,5e-2,0.0e7,-15e-1,"1.0"]`},
		{`{"a":"é/<"}`, `{"a":"\u00e9\/\u003c"}`},
		{`{"a":1,"ClientToken":"6f1c2d3e-0000-4000-8000-000000000001"}`, `{"ClientToken":"6f1c2d3e-0000-4000-8000-000000000002","a":1}`},
	} {
		json := approvals.Header{Name: "Content-Type", Value: "application/json"}
		require.Equal(t, digest(same[0], "", json), digest(same[1], "", json, approvals.Header{Name: "Accept", Value: "*/*"}), same)
	}
	for _, different := range [][2]string{
		{`{"id":9007199254740993}`, `{"id":9007199254740992}`},
		{`0.10000000000000000001`, `0.1`},
		{`{"id":1234567890123456789}`, `{"id":1234567890123456788}`},
		{`[10]`, `[1]`},
		{`[-1]`, `[1]`},
		{`["1.0"]`, `["1"]`},
		{`[1e99999999999]`, `[1e99999999998]`},
		{`{"a":"b c"}`, `{"a":"bc"}`},
		{`{"a":7}`, `{"a":"7"}`},
		{`[1,2]`, `[2,1]`},
		{`{"a":1,"a":2}`, `{"a":2,"a":1}`},
		{"{}\n{\"a\":1}", "{}\n{\"a\":2}"},
		{"\"\xff\"", "\"\xfe\""},
		{`rm /a b`, `rm /ab`},
	} {
		require.NotEqual(t, digest(different[0], ""), digest(different[1], ""), different)
	}
	require.NotEqual(t, digest("", "id=1"), digest("", "id=2"))
	form := approvals.Header{Name: "Content-Type", Value: "application/x-www-form-urlencoded; charset=utf-8"}
	require.Equal(t, digest("amount=1250&to=a+b", "x=%40&y=1", form), digest("to=a%20b&amount=1250", "y=1&x=@", form))
	require.NotEqual(t, digest("id=1&id=2", "", form), digest("id=2&id=1", "", form))
	require.NotEqual(t, digest("a=1%26b%3D2", "", form), digest("a=1&b=2", "", form))
	account := func(id string) approvals.Header { return approvals.Header{Name: "Stripe-Account", Value: id} }
	require.NotEqual(t, digest("{}", "", account("acct_1")), digest("{}", "", account("acct_2")))
	operation := func(name string) approvals.Header { return approvals.Header{Name: "X-Amz-Target", Value: name} }
	require.NotEqual(t, digest("{}", "", operation("DescribeTable")), digest("{}", "", operation("DeleteTable")))
}

func TestPathSpellingsFindEachOther(t *testing.T) {
	t.Parallel()
	same := []string{"/u/a@b:c", "/u/a%40b%3Ac", "/u/a%40b%3ac/"}
	for _, path := range same {
		require.Subset(t, repeat.PathSpellings(path), same)
		require.Equal(t, repeat.PlainPath(same[0]), repeat.PlainPath(path))
	}
	require.Equal(t, []string{"/refunds", "/refunds/"}, repeat.PathSpellings("/refunds"))
	require.NotContains(t, repeat.PathSpellings("/a%2Fb"), "/a/b")
}

func TestHiddenHeaderThatIsNotComparedHidesNoDuplicate(t *testing.T) {
	t.Parallel()
	digests := func(caller string, redact []string, headers ...approvals.Header) repeat.Digests {
		call := approvals.Call{Upstream: "api", Method: "POST", Path: "/", Body: []byte(`{"a":1}`), Headers: headers}
		return repeat.DigestsOf(approvals.Ticket{Caller: caller, Call: call, Plan: approvals.Plan{Redact: redact}}, "")
	}
	key := func(value string) approvals.Header { return approvals.Header{Name: "Idempotency-Key", Value: value} }
	require.True(t, digests("nightly", nil, key("1")).Same(digests("office", nil, key("2"))))
	require.True(t, digests("nightly", nil, key("1")).Same(digests("office", nil)))
	account := approvals.Header{Name: "Stripe-Account", Value: "acct_1"}
	require.False(t, digests("nightly", []string{"headers.stripe-account"}, account).Same(digests("office", nil, account)), "it would confirm a guess")
}
