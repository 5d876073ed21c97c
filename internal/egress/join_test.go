package egress_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// strictTarget parses a request strictly by RFC 9112: method SP origin-form SP version, then Host. It returns the
// target and the host, or false.
func strictTarget(wire string) (path, query, host string, ok bool) {
	line, rest, found := strings.Cut(wire, "\r\n")
	parts := strings.Split(line, " ")
	if !found || len(parts) != 3 || parts[0] != "GET" || parts[2] != "HTTP/1.1" {
		return "", "", "", false
	}
	question := strings.IndexByte(parts[1]+"?", '?')
	for i := range len(parts[1]) {
		c := parts[1][i]
		if c <= ' ' || c >= 0x7f || i < question && strings.IndexByte("\"<>\\^{}#`", c) >= 0 {
			return "", "", "", false
		}
	}
	path, query, _ = strings.Cut(parts[1], "?")
	if !strings.HasPrefix(path, "/") || strings.HasPrefix(path, "//") {
		return "", "", "", false
	}
	for header := range strings.SplitSeq(strings.TrimSuffix(rest, "\r\n\r\n"), "\r\n") {
		name, value, found := strings.Cut(header, ": ")
		if !found || strings.ContainsAny(header, "\r\n") || host != "" && name == "Host" {
			return "", "", "", false
		}
		if name == "Host" {
			host = value
		}
	}
	return path, query, host, strings.HasSuffix(rest, "\r\n\r\n") && strings.Count(wire, "\r\n\r\n") == 1
}

// FuzzJoinURL checks that every parser finds the approved path, below the base path and on the base URL's host.
// TestJoinsAreReadAsTheyWereApproved runs many more cases.
func FuzzJoinURL(f *testing.F) {
	which := uint8(0)
	for _, p := range append(append([]string{}, goodPaths...), badPaths...) {
		f.Add(which, p, "a=1")
		f.Add(which, "/x", p)
		which++
	}
	for _, p := range []string{"/..%2f..%2fadmin", "/%2e%2e/%2e%2e", "/@evil.test/", "/x:80@evil/", "/x%3f", "/x%23y", "/%2F%2Fevil", "//evil/..", "/\\evil", "/x;/..;/y", "/.%00./", "/%e2%80%a5/"} {
		f.Add(uint8(2), p, "")
	}
	f.Fuzz(func(t *testing.T, which uint8, p, query string) {
		j := newJoiner(joinPrefixes[int(which)%len(joinPrefixes)])
		before := *j.base
		_, differs := j.join(p, query)
		require.Empty(t, differs)
		require.Equal(t, before, *j.base, "the base is left alone")
	})
}
