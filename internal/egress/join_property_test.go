package egress_test

import (
	"bufio"
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/call/callcheck"
	"countersign/internal/egress"
)

// joiner joins URLs and parses the resulting requests.
type joiner struct {
	prefix string
	base   *url.URL
	// options are those of a preset.
	options callcheck.PathOptions
	wire    bytes.Buffer
	reader  *bufio.Reader
}

const joinHost = "upstream.example:8080"

// joinPrefixes are the paths of base URLs.
var joinPrefixes = []string{"", "/", "/v1", "/v1/", "/a%20b/v2", "/deep/er/still"}

func newJoiner(prefix string) *joiner {
	return &joiner{prefix: strings.TrimSuffix(prefix, "/"), base: mustURL("http://" + joinHost + prefix), reader: bufio.NewReader(nil)}
}

// join builds a request for a path and query. It reads the request with net/http's server, with an independent parser,
// and by the rules of RFC 3986. differs names a difference from what was approved. refused means that no request was
// built.
func (j *joiner) join(path, query string) (refused bool, differs string) {
	u, err := egress.JoinURLWith(j.base, path, query, j.options)
	if err != nil {
		return true, ""
	}
	want := j.prefix + path
	if u.Scheme != "http" || u.Host != joinHost || u.User != nil {
		return false, "the URL is " + u.String()
	}
	j.wire.Reset()
	if err := (&http.Request{Method: http.MethodGet, URL: u, Host: u.Host}).Write(&j.wire); err != nil {
		return false, "it cannot be written: " + err.Error()
	}
	gotPath, gotQuery, gotHost, ok := strictTarget(j.wire.String())
	if !ok || gotPath != want || gotQuery != query || gotHost != joinHost || !strings.HasPrefix(gotPath, j.prefix+"/") {
		return false, "the strict parser reads " + gotHost + " " + gotPath + "?" + gotQuery
	}
	j.reader.Reset(&j.wire)
	parsed, err := http.ReadRequest(j.reader)
	switch {
	case err != nil:
		return false, "net/http cannot read it: " + err.Error()
	case !samePath(parsed.URL, want) || parsed.URL.RawQuery != query || parsed.Host != joinHost || parsed.URL.Host != "" || j.reader.Buffered() > 0:
		return false, "net/http reads " + parsed.Host + " " + parsed.URL.String()
	}
	resolved, err := j.base.Parse(want)
	if err != nil || !samePath(resolved, want) || resolved.Host != joinHost {
		return false, "by RFC 3986 it is another path"
	}
	if climbs(parsed.URL.Path) {
		return false, "a server that decodes it and drops ;parameters finds a dot segment or a host"
	}
	return false, ""
}

// samePath compares a parsed path with an escaped one. net/url encodes a path with a vertical bar in its own way.
func samePath(u *url.URL, escaped string) bool {
	decoded, _ := url.PathUnescape(escaped)
	return u.EscapedPath() == escaped || strings.Contains(escaped, "|") && u.Path == decoded
}

var pathParameters = regexp.MustCompile(`;[^/]*`)

func climbs(decoded string) bool {
	bare := pathParameters.ReplaceAllString(decoded, "") + "/"
	return strings.Contains(bare, "/../") || strings.Contains(bare, "/./") || strings.HasPrefix(bare, "//") && bare != "//"
}

// The parts of generated paths: harmless ones, and ones that are known to confuse parsers.
var (
	plainParts = []string{"/", "/", "/", "a", "customers", "42", "-", "_", "~", "x.y", "%20", "%C3%A9", "%e2%82%ac", "=", "+", "@", ":", ",", "!", "$&'()*", "%40", "%3D"}
	evilParts  = []string{
		".", "..", "/../", "/./", "%2e", "%2E%2e", "%2f", "%2F", "%5c", "\\", ";", "%3b", "..;", "//", "?", "#", "%3f", "%23", "%25", "%252e", "%25%32%65",
		"%00", "%0d%0a", "\r\n", "\r\nHost: evil.test", " ", "\t", "%", "%z", "%c0%ae", "%c0%af", "%ff", "\u2025", "%e2%80%a5", "\uff0f", "%ef%bc%8f",
		"http://evil.test/", "@evil.test", ":80", "é", "\x7f", "\x00", "[::1]", "|", "^", "\"", "<", "%u002e", "%61", "%2B",
	}
)

// joinPath makes a path, or a query, mostly of plain parts.
func joinPath(r *rand.Rand, b []byte) []byte {
	evil := 0
	if r.IntN(3) == 0 {
		evil = 1 + r.IntN(3)
	}
	for n := 1 + r.IntN(8); n > 0; n-- {
		if evil > 0 && r.IntN(n) < evil {
			b, evil = append(b, evilParts[r.IntN(len(evilParts))]...), evil-1
			continue
		}
		b = append(b, plainParts[r.IntN(len(plainParts))]...)
	}
	if r.IntN(16) == 0 {
		b = append(b, byte(r.UintN(256))) //nolint:gosec // it fits
	}
	return b
}

// TestJoinsAreReadAsTheyWereApproved makes JOINS addresses, on all cores. SEED selects other addresses.
func TestJoinsAreReadAsTheyWereApproved(t *testing.T) {
	t.Parallel()
	total := int64(100_000)
	if n, err := strconv.ParseInt(os.Getenv("JOINS"), 10, 64); err == nil {
		total = n
	}
	seed := uint64(1)
	if n, err := strconv.ParseUint(os.Getenv("SEED"), 10, 64); err == nil {
		seed = n
	}
	var left, joins, refused atomic.Int64
	left.Store(total)
	found := make(chan string, 1)
	var all sync.WaitGroup
	for core := range runtime.GOMAXPROCS(0) {
		all.Go(func() { joinMany(rand.New(rand.NewPCG(seed, uint64(core))), &left, &joins, &refused, found) }) //nolint:gosec // cases, not secrets
	}
	all.Wait()
	differing := 0
	if len(found) > 0 {
		differing = 1
	}
	t.Logf("joins=%d refused=%d differing=%d seed=%d", joins.Load(), refused.Load(), differing, seed)
	if differing > 0 {
		require.Fail(t, "an address is read as another one", <-found)
	}
	require.Greater(t, joins.Load(), total/4, "most are worth reading")
	require.Greater(t, refused.Load(), total/10, "some are not")
}

// joinMany runs cases in blocks of a thousand, until none are left or one differs.
func joinMany(r *rand.Rand, left, joins, refused *atomic.Int64, found chan string) {
	const batch = 1000
	var joiners []*joiner
	for _, prefix := range joinPrefixes {
		withPreset := newJoiner(prefix)
		withPreset.options = callcheck.ParsePathOptions(callcheck.PathOptionNames())
		joiners = append(joiners, newJoiner(prefix), withPreset)
	}
	var path, query []byte
	for len(found) == 0 && left.Add(-batch) > -batch {
		no := int64(0)
		for range batch {
			j := joiners[r.IntN(len(joiners))]
			path, query = joinPath(r, append(path[:0], '/')), query[:0]
			if r.IntN(4) == 0 {
				query = joinPath(r, query)
			}
			out, differs := j.join(string(path), string(query))
			if differs != "" {
				select {
				case found <- fmt.Sprintf("prefix %q, path %q, query %q: %s", j.prefix, path, query, differs):
				default:
				}
				return
			}
			if out {
				no++
			}
		}
		refused.Add(no)
		joins.Add(batch - no)
	}
}
