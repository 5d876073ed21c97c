package api_test

import (
	"bufio"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/db/tickets"
	"countersign/policy"
)

// FuzzHeaders reads what clients may write into the fields that we look at.
func FuzzHeaders(f *testing.F) {
	f.Add("wait=30, respond-async", `W/"3", "4"`, "17")
	f.Add(`foo="a, wait=5", WAIT = "7s";x`, `*`, "-1")
	f.Add(`wait="`, `"`, "9223372036854775808")
	f.Add("wait=999999999", `"a,b"`, "AQ")
	f.Fuzz(func(t *testing.T, prefer, tags, last string) {
		for _, query := range []string{"", prefer} {
			wait, err := api.ReadWait(query, prefer)
			if wait < 0 || wait > time.Minute || (err != nil && wait != 0) {
				t.Errorf("Prefer %q, wait %q: %s", prefer, query, wait)
			}
		}
		left, _ := api.WithoutWait(prefer)
		if again, wait := api.WithoutWait(left); again != left || wait != "" {
			t.Errorf("of Prefer %q is left %q, and of that %q, with %q", prefer, left, again, wait)
		}
		if readable, has := api.ReadTags(tags, `"4"`); has && (!readable || !strings.Contains(tags, `"4"`) && strings.TrimSpace(tags) != "*") {
			t.Errorf("If-None-Match %q has a tag that is not there", tags)
		}
		if n, err := api.ReadLastID(last); err == nil && n < 0 {
			t.Errorf("Last-Event-ID %q is %d", last, n)
		}
		if again, err := api.ReopenPlace(last); err == nil && again != last {
			t.Errorf("Last-Event-ID %q is the place %q", last, again)
		}
		api.PrefersStream(tags)
		api.Accepts(prefer)
	})
}

// FuzzPageToken looks for a token that opens a place in a list that it was not made for.
func FuzzPageToken(f *testing.F) {
	at := tickets.Cursor{CreatedAt: time.Unix(1_700_000_000, 0), ID: "tkt_" + strings.Repeat("0", 26)}
	ours, err := api.PageToken("payroll-bot", at)
	require.NoError(f, err)
	require.True(f, api.OpensPageToken("payroll-bot", ours))
	f.Add("payroll-bot", ours)
	f.Add("payroll-bot ", ours)
	f.Add("payroll-bot", ours+"A")
	f.Add("", "AQ")
	f.Fuzz(func(t *testing.T, caller, token string) {
		if api.OpensPageToken(caller, token) && (caller != "payroll-bot" || token != ours) {
			t.Errorf("%q opens a list of %q", token, caller)
		}
	})
}

// FuzzFrontHeaders sends whole requests through the proxy. A call has only the headers that the upstream allows, each
// once, and never a credential.
func FuzzFrontHeaders(f *testing.F) {
	f.Add("Accept: text/plain\r\nX-Note: a\r\nX-Forwarded-For: 1.2.3.4\r\n")
	f.Add("Authorization: Bearer x\r\nX_Api_Key: y\r\nConnection: X-Note\r\nX-Note: a\r\n")
	f.Add("Prefer: wait=3, return=minimal\r\nPrefer: wait=4\r\nx-note: a\r\nX-NOTE: b\r\n")
	f.Add("Content-Type: application/json\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n")
	upstream := policy.Upstream{RequestHeaders: []string{"accept", "prefer", "x-note"}, Credentials: []policy.Credential{{Header: "X-Api-Key"}}}
	takes := []string{"Accept", "Content-Type", "Prefer", "X-Note"}
	f.Fuzz(func(t *testing.T, fields string) {
		r, err := http.ReadRequest(bufio.NewReader(strings.NewReader("POST /x HTTP/1.1\r\nHost: x\r\n" + fields + "\r\n{}")))
		if err != nil {
			return // it does not get as far as us
		}
		got, _ := api.FrontHeaders(upstream, r)
		for i, h := range got {
			if !slices.Contains(takes, h.Name) || i > 0 && got[i-1].Name >= h.Name || strings.ContainsAny(h.Value, "\r\n\x00") {
				t.Errorf("%q becomes %q", fields, got)
			}
		}
	})
}
