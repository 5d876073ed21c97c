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
		out := repeat.DuplicateDigest(call, "aws")
		require.Equal(t, body, string(call.Body), "the call must not change")
		return out
	}
	for _, same := range [][2]string{
		{`{"a":1,"b":[{"c":2,"d":3}]}`, "{ \"b\": [ {\"d\": 3, \"c\": 2} ],\r\n\t\"a\": 1 }\n"},
		{`{"a":"é/<"}`, `{"a":"\u00e9\/\u003c"}`},
		{`{"a":1,"ClientToken":"6f1c2d3e-0000-4000-8000-000000000001"}`, `{"ClientToken":"6f1c2d3e-0000-4000-8000-000000000002","a":1}`},
	} {
		json := approvals.Header{Name: "Content-Type", Value: "application/json"}
		require.Equal(t, digest(same[0], "", json), digest(same[1], "", json, approvals.Header{Name: "Accept", Value: "*/*"}), same)
	}
	for _, different := range [][2]string{
		{`{"id":9007199254740993}`, `{"id":9007199254740992}`},
		{`0.10000000000000000001`, `0.1`},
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
	operation := func(name string) approvals.Header { return approvals.Header{Name: "X-Amz-Target", Value: name} }
	require.NotEqual(t, digest("{}", "", operation("DescribeTable")), digest("{}", "", operation("DeleteTable")))
}
