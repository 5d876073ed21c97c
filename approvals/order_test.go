package approvals_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestSpellingsOfOneURLHaveOneTarget(t *testing.T) {
	t.Parallel()
	seen := make(map[string]string)
	for _, spellings := range [][]string{
		{"", "/", "/?", "/a/.."},
		{"/a@b.example", "/a%40b.example", "/A@B.example/", "/a@b.example.json"},
		{"/caf%C3%A9", "/caf%c3%a9", "/CAF%C3%89"},
		{"/a/1", "/a/1/", "/a//1", "/a%2F1", "/a%2f1", "/a;v=2/1", "/a/1%3Bv=2", "/a/./1", "/a/b/%2E%2E/1", "/a/1.xml"},
		{"/a/2"},
		{"/a/1.2", "/a/1%2E2", "/a/1.2.json"},
		{"/a/1.3"},
		{"/a/.env"},
		{"/a/.git"},
		{"/a%20b", "/a+b", "/a%2Bb"},
		{"/a?x=1&y=b%20c", "/a?y=b+c&x=1", "/a?%78=%31&&Y=b+c&", "/a?x=1&y=b+c&x=1"},
		{"/a?x=2&y=b%20c"},
		{"/a?x", "/a?x="},
		{"/a?x&y"},
		{"/a?x%26y"},
		{"/a"},
	} {
		var targets []string
		for _, spelling := range spellings {
			path, query, _ := strings.Cut(spelling, "?")
			targets = append(targets, approvals.Ticket{Call: approvals.Call{Upstream: "api", Method: "PUT", Path: path, Query: query}}.Target())
			require.Equal(t, targets[0], targets[len(targets)-1], spelling)
		}
		require.NotContains(t, seen, targets[0], "%s is another object", spellings[0])
		seen[targets[0]] = spellings[0]
	}
}
