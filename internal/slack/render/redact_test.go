package render_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
)

func redacting(body string, rules ...string) func(*approvals.Submission, *approvals.Plan) {
	return func(s *approvals.Submission, p *approvals.Plan) { s.Call.Body, p.Redact = []byte(body), rules }
}

func TestBodyValuesAreRedactedAndTheRestIsShownAsItIs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ body, rule, want string }{
		{`{"ssn":"canary","a":1}`, "body.ssn", `{"ssn":"[redacted]","a":1}`},
		{`{ "ssn" : 123canary }`, "body.x", "\"[redacted]\""}, // not JSON
		{`{ "ssn" : "canary" , "b": [ 1,2 ] }`, "body.ssn", `{ "ssn" : "[redacted]" , "b": [ 1,2 ] }`},
		{`{"SSN":"canary"}`, "body.ssn", `{"SSN":"[redacted]"}`},
		{`{"ss\u006e":"canary"}`, "body.ssn", `{"ss\u006e":"[redacted]"}`},
		{`{"ssn":"canary","ssn":"canary"}`, "body.ssn", `{"ssn":"[redacted]","ssn":"[redacted]"}`},
		{`{"u":{"ssn":{"x":["canary"]}},"ssn":"kept"}`, "body.u.ssn", `{"u":{"ssn":"[redacted]"},"ssn":"kept"}`},
		{`{"u":[{"ssn":"canary"},{"ssn":"canary"}]}`, "body.u.ssn", `{"u":[{"ssn":"[redacted]"},{"ssn":"[redacted]"}]}`},
		{`{"u":[{"ssn":"kept"},{"ssn":"canary"}]}`, "body.u[1].ssn", `{"u":[{"ssn":"kept"},{"ssn":"[redacted]"}]}`},
		{`{"u":{"a":{"ssn":"canary"}}}`, "body.u.*.ssn", `{"u":{"a":{"ssn":"[redacted]"}}}`},
		{`{"a.b":"canary"}`, "body.a.b", `{"a.b":"[redacted]"}`},
		{`[[{"ssn":"canary"}]]`, "body.ssn", `[[{"ssn":"[redacted]"}]]`},
		{`{"ssn":null,"n":-1.5e9}`, "body.$.ssn", `{"ssn":"[redacted]","n":-1.5e9}`},
		{`"canary"`, "body", `"[redacted]"`},
		{`plain canary`, "body", `"[redacted]"`},
		{`ssn=canary&a=1&s%73n=canary&ssn[]=canary`, "body.ssn", `ssn="[redacted]"&a=1&s%73n="[redacted]"&ssn[]="[redacted]"`},
	} {
		v := pendingView(t, func(s *approvals.Submission, p *approvals.Plan) {
			redacting(c.body, c.rule)(s, p)
			if strings.HasPrefix(c.body, "ssn=") {
				s.Call.Headers[0].Value = "application/x-www-form-urlencoded; charset=utf-8"
			}
		})
		m := render.Card(v)
		require.Contains(t, textsOf(t, render.NewReview(v).Modal(reviewHandle, 1, render.ReviewOnly)).all(), "\n\n"+c.want+"\n", c.body)
		require.Contains(t, shownRequest(m), `"[redacted]"`, c.body)
		require.NotContains(t, pretty(t, m), "canary", c.body)
		require.Contains(t, accountOf(m), "redacted")
	}
}

func TestABodyThatCannotBeRedactedIsHiddenAndCannotBeApproved(t *testing.T) {
	t.Parallel()
	for _, body := range []string{
		"ssn: canary", `{"ssn":"canary"`, `{"ssn":"canary"}{"ssn":"canary"}`, `{"ssn":"canary",}`, "\xef\xbb\xbf" + `{"ssn":"canary"}`,
		`{'ssn':'canary'}`, "<ssn>canary</ssn>", strings.Repeat("[", 300) + `"canary"` + strings.Repeat("]", 300), "ssn=canary",
	} {
		m := render.Card(pendingView(t, redacting(body, "body.ssn")))
		require.NotContains(t, pretty(t, m), "canary", body)
		require.Equal(t, []string{render.ActionDeny, render.ActionAsk, render.ActionView, render.ActionStop}, buttons(m), body)
	}
}

func TestARuleThatIsNotUnderstoodHidesEverythingItMightMean(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{"path.id", "", "ssn", "bodyssn", "$.body.ssn"} {
		m := render.Card(pendingView(t, func(s *approvals.Submission, p *approvals.Plan) {
			redacting(`{"ssn":"canary"}`, rule)(s, p)
			s.Call.Query, s.Call.Headers[0].Value = "ssn=canary", "canary"
		}))
		require.NotContains(t, pretty(t, m), "canary", rule)
		require.Equal(t, []string{render.ActionDeny, render.ActionAsk, render.ActionView, render.ActionStop}, buttons(m), rule)
	}
}

func TestNestedListsDoNotMultiplyTheWork(t *testing.T) {
	t.Parallel()
	body := strings.Repeat("[", 90) + `{"x":"canary"}` + strings.Repeat("]", 90)
	m := render.Card(pendingView(t, redacting(body, "body.*.*.*.*.*.*.*.*.*.*.*.*.x")))
	require.NotContains(t, pretty(t, m), "canary")
}

func TestQueryValuesAreRedacted(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]string{ //nolint:gosec // none of these is a credential
		"token=canary":                   "?token=[redacted]",
		"a=1&TOKEN=canary&b=2":           "?a=1&TOKEN=[redacted]&b=2",
		"a=1;token=canary":               "?a=1;token=[redacted]",
		"t%6fken=canary":                 "?token=[redacted]",
		"token[]=canary&token[a]=canary": "?token[]=[redacted]&token[a]=[redacted]",
		"%zz=canary":                     "?%zz=[redacted]",
		"token=canary&token=can=ary&x":   "?token=[redacted]&token=[redacted]&x",
		"token":                          "?token",
		"a=1&&token=canary&":             "?a=1&&token=[redacted]&",
		"tokenx=kept&tokens=7&a=token":   "?tokenx=kept&tokens=7&a=token",
	} {
		m := render.Card(pendingView(t, func(s *approvals.Submission, p *approvals.Plan) {
			s.Call.Query, p.Redact = raw, []string{"query.token"}
		}))
		line, _, _ := strings.Cut(inOrder(t, m.Blocks), "\n")
		require.Equal(t, "Approval needed: DELETE billing-admin /customers/42"+want, line)
		require.NotContains(t, pretty(t, m), "canary")
		require.Contains(t, buttons(m), render.ActionApprove)
		require.Equal(t, strings.Contains(want, "[redacted]"), strings.Contains(accountOf(m), "query: "), raw)
	}
}

func TestHeadersThatHoldSecretsAreAlwaysRedacted(t *testing.T) {
	t.Parallel()
	names := []string{
		"Authorization", "Proxy-Authorization", "Cookie", "X-Api-Key", "X-AUTH-TOKEN", "Client-Secret", "Idempotency-Key", "X-Password", "x-custom",
	}
	m := render.Card(pendingView(t, func(s *approvals.Submission, p *approvals.Plan) {
		s.Call.Headers = nil
		for _, name := range names {
			s.Call.Headers = append(s.Call.Headers, approvals.Header{Name: name, Value: "canary"})
		}
		s.Call.Headers = append(s.Call.Headers, approvals.Header{Name: "Accept", Value: "kept"})
		p.Redact = []string{"headers.X-Custom"}
	}))
	require.NotContains(t, pretty(t, m), "canary")
	require.Contains(t, shownRequest(m), "Accept: kept")
	require.Contains(t, accountOf(m), "headers: 1 shown, 9 redacted")
}

func TestAllHeadersCanBeRedacted(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{"headers", "headers.*"} {
		m := render.Card(pendingView(t, func(_ *approvals.Submission, p *approvals.Plan) { p.Redact = []string{rule} }))
		require.Contains(t, accountOf(m), "headers: 0 shown, 2 redacted")
	}
}

// A redacted value stays hidden after the decision.
func TestRedactionHoldsInEveryStateAndEveryMessage(t *testing.T) {
	t.Parallel()
	s, p := submission(), plan()
	s.Call.Query, s.Call.Body = "token=canary", []byte(`{"ssn":"canary"}`)
	s.Call.Headers[1].Value = "canary"
	p.Redact = []string{"query.token", "body.ssn"}
	pending := submitted(t, s, p)
	running := executing(t, approved(t, pending, "bo", "chen"))
	for _, ticket := range []approvals.Ticket{
		pending, running, decided(t, pending, "bo", approvals.Deny, "no"), finished(t, running, answered(200, true)),
	} {
		v := viewOf(ticket, 0)
		for _, m := range messagesOf(v) {
			require.NotContains(t, pretty(t, m), "canary")
		}
		require.NotContains(t, pretty(t, render.DenyModal(v)), "canary")
	}
}

func FuzzRedactedBodyShowsNoCanary(f *testing.F) {
	f.Add(`{"a":%s}`, "a")
	f.Add(`{"a":{"b":[%s,1]}}`, "a.b")
	f.Add(`[{"a":%s}]`, "a")
	f.Add(`{"a":1,"A":%s}`, "*")
	f.Fuzz(func(t *testing.T, frame, path string) {
		before, after, found := strings.Cut(frame, "%s")
		if !found || strings.Contains(frame, "canary") || strings.Contains(path, "canary") {
			return
		}
		s, p := submission(), plan()
		s.Call.Body, p.Redact = []byte(before+`"canary"`+after), []string{"body." + path}
		m := render.Card(viewOf(submitted(t, s, p), 0))
		require.NoError(t, render.Lint(m))
		if strings.Contains(accountOf(m), "part redacted") { // something of the body is hidden: the rest must be the frame
			_, shown, _ := strings.Cut(shownRequest(m), "\n\n")
			require.LessOrEqual(t, strings.Count(shown, "canary"), 1)
		}
	})
}

// Python writes all JSON like that.
func TestNamesInJSONAreReadInSlackAsLetters(t *testing.T) {
	t.Parallel()
	show := func(kind, body string) (request, account string) {
		v := pendingView(t, func(s *approvals.Submission, _ *approvals.Plan) {
			s.Call.Headers, s.Call.Body = []approvals.Header{{Name: "Content-Type", Value: kind}}, []byte(body)
		})
		require.True(t, render.ShowsAll(v))
		card := render.Card(v)
		_, shown, _ := strings.Cut(shownRequest(card), "\n\n")
		require.Contains(t, textsOf(t, render.NewReview(v).Modal(reviewHandle, 1, render.ReviewApprove)).all(), shown, "nor in the full view")
		return shownRequest(card), accountOf(card)
	}
	const body = `{"name":"M\u00fcller \u6771\u4eac \ud83d\ude80","odd":"\u202e \u0022 \\u00fc \ud83d"}`
	request, account := show("application/json; charset=utf-8", body)
	require.Contains(t, request, `"name": "Müller 東京 🚀",`+"\n"+`  "odd": "\u202e \u0022 \\u00fc \ud83d"`, "what has no ink, or would be something else, stays")
	require.NotContains(t, account, "bytes are shown", "all of them are")
	require.Contains(t, account, `4 letters sent as \u…`)
	require.NotContains(t, account, "spelled out")
	request, account = show("text/plain", body)
	require.Contains(t, request, body, "there they are no letters")
	require.NotContains(t, account, "letters")
}
