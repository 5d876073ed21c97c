package repeat_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/repeat"
)

// parseCall reads "METHOD /path", with an optional upstream after it.
func parseCall(text string) approvals.Call {
	fields := append(strings.Fields(text), "api")
	path, query, _ := strings.Cut(fields[1], "?")
	return approvals.Call{Method: fields[0], Path: path, Query: query, Upstream: fields[2]}
}

func TestUndoneBy(t *testing.T) {
	t.Parallel()
	const push = "POST /acme/shop.git/git-receive-pack git"
	for _, c := range []struct {
		call, later string
		want        bool
	}{
		{"PUT /a/b", "PATCH /a/b", true},
		{"PUT /a/b", "PATCH /a/b/scale", true},
		{"PUT /a/b/", "DELETE /A/%62", true},
		{"PUT /a/b", "DELETE /a", true},
		{"DELETE /a/b", "POST /a", true},
		{"GET /a", "POST /a/b", true},
		{"PUT /a/b", "PUT /a/bc", false},
		{"PUT /a/b", "PUT /a/c", false},
		{"PUT /a/b", "GET /a/b", false},
		{"PUT /a/b", "PUT /a/b other", false},

		{"POST /v1/sys/mounts/pki1", "DELETE /v1/sys/mounts/pki1", true},
		{"POST /v1/sys/mounts/pki1", "DELETE /v1/sys/mounts/pki10", false},
		{"POST /repos/acme/shop/branch_protections", "DELETE /repos/acme/shop/branch_protections/rel1", true},
		{"POST /repos/acme/shop/branch_protections", "DELETE /repos/acme/shop", true},
		{"POST /repos/acme/shop/issues", "DELETE /repos/acme/shop/branches/y", false},
		{"POST /repos/acme/shop/issues", push, false},
		{"POST /refunds", "POST /refunds", false},
		{"POST /refunds", "PUT /refunds/re_1", false},
		{"POST /refunds", "DELETE /refunds/re_1 other", false},
		{"POST /refunds", "POST /refunds/re_1", false},
		{"POST /refunds", "POST /refunds/re_1/cancel", true},
		{"POST /orders/7/cancel", "POST /orders/7/cancel", false},
		{"POST /issues/1/labels", "PUT /issues/1/labels", true},
		{"POST /issues/1/labels", "PATCH /issues/1", true},
		{"POST /issues/1/labels", "PATCH /issues/2", false},
		{"POST /bucket/key?uploadId=1", "POST /bucket?delete", true},
		{"POST /bucket?delete", "PUT /bucket/key", true},
		{"POST /repos/acme/shop/branches", push, true},
		{"POST /repos/acme/shop/git/refs", push, true},
		{"POST /api/v4/projects/42/repository/tags", push, true},
		{"POST /repos/acme/shop/branches", "DELETE /repos/acme/shop/git/refs/heads/nb", true},
		{"POST /repos/acme/shop/branches", "POST /repos/acme/shop/branches", false},
		{"POST /repos/acme/shop/branches", "POST /acme/shop.git/git-upload-pack git", false},
		{"POST /repos/acme/site/branches", push, false},

		{push, push, true},
		{push, "POST /Acme/shop/git-receive-pack git", true},
		{push, "POST /repos/acme/shop/git/refs", true},
		{push, "POST /api/v1/repos/acme/shop/branches", true},
		{push, "POST /api/v4/projects/acme%2Fshop/repository/branches", true},
		{push, "POST /api/v4/projects/42/repository/branches", true},
		{push, "POST /repositories/42/git/refs", true},
		{"POST /scm/acme/shop.git/git-receive-pack git", "POST /repos/acme/shop/git/refs", true},
		{"POST /acme/web/shop.git/git-receive-pack git", "POST /projects/acme%2Fweb%2Fshop/repository/tags", true},
		{"POST /acme/shop.git/git-upload-pack git", push, true},
		{"DELETE /repos/acme/shop/git/refs/heads/y", push, true},
		{"DELETE /repos/acme/shop/branches/y", "POST /repos/acme/shop/git/refs", true},
		{push, "POST /acme/shop.git/git-upload-pack git", false},
		{push, "POST /acme/shop2.git/git-receive-pack git", false},
		{push, "POST /repos/other/shop/git/refs", false},
		{push, "POST /refunds", false},
		{"PUT /projects/42/a", "PUT /projects/42/b", false},
	} {
		call := parseCall(c.call)
		require.Equal(t, c.want, repeat.Request{Effect: repeat.EffectOf(call)}.UndoneBy(call, parseCall(c.later)), "%s, then %s", c.call, c.later)
	}
}

func TestToolCallIsUndoneByAnyToolThatWrites(t *testing.T) {
	t.Parallel()
	reads := func(path string) bool { return path == "/read_file" }
	undone := func(effect repeat.Effect, later string) bool {
		return repeat.Request{Effect: effect, Hints: &repeat.Hints{ToolReads: reads}}.UndoneBy(parseCall("POST /write_file"), parseCall(later))
	}
	require.True(t, undone(repeat.Sets, "POST /move_file"))
	require.True(t, undone(repeat.Reads, "POST /move_file"))
	require.False(t, undone(repeat.Sets, "POST /read_file"))
	require.False(t, undone(repeat.Sets, "POST /move_file other"))
	require.False(t, undone(repeat.Adds, "POST /move_file"))
	require.False(t, undone(repeat.Adds, "POST /write_file"))
	require.False(t, undone(repeat.Adds, "POST /write_dropbox"))
	require.True(t, undone(repeat.Adds, "POST /delete_file"))
	require.True(t, undone(repeat.Adds, "POST /fileRemove"))
}

func TestAWSActionIsUndoneUnlessBothOnlyAdd(t *testing.T) {
	t.Parallel()
	for protocol, build := range map[string]func(action string) approvals.Call{
		"JSON": func(action string) approvals.Call {
			return approvals.Call{Method: "POST", Path: "/", Headers: []approvals.Header{{Name: "x-amz-target", Value: "Service." + action}}}
		},
		"Query": func(action string) approvals.Call {
			return approvals.Call{Method: "POST", Path: "/", Body: []byte("Version=1&Action=" + action)}
		},
		"CBOR": func(action string) approvals.Call {
			return approvals.Call{Method: "POST", Path: "/service/Service/operation/" + action}
		},
	} {
		for pair, want := range map[string]bool{
			"PutParameter DeleteParameter": true, "PutParameter PutParameter": true, "DeleteQueue CreateQueue": true,
			"StartInstances StopInstances": true, "SendMessage SendMessage": false, "CreateQueue SendMessage": false,
		} {
			call, later, _ := strings.Cut(pair, " ")
			r := repeat.Request{Identity: repeat.Identity{Preset: "aws"}}
			require.Equal(t, want, r.UndoneBy(build(call), build(later)), "%s: %s", protocol, pair)
		}
	}
}
