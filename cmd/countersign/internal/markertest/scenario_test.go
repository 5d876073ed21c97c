package markertest

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"

	"countersign/client"
)

// A marker is one of these prefixes and a seed. It is a number, so that it can also be an amount.
// With eleven digits, each spelling in base64 covers nine of them. Six also occur by chance, in digests.
const (
	hidden   = "73915826408" // no output may have it
	fullView = "62048173958" // no Slack message and no mail may have it
	visible  = "58620394178" // each output must have it, which shows that the search works
)

const (
	asJSON      = "application/json"
	asForm      = "application/x-www-form-urlencoded"
	asMultipart = "multipart/form-data; boundary=b"
)

// form is one way to send a hidden field. In its texts, $H is the hidden marker and $N is the seed.
type form struct {
	// redact is the rule's entry, or "" if the preset or the guess hides the field. field reads the value in an expression.
	redact, field            string
	query, contentType, body string
	header                   string
	gzip                     bool
	// object is what a preview reads.
	object string
	// upstream and path default to api and /s/$N. method defaults to a random one.
	upstream, method, path string
}

func forms() (out []form) {
	add := func(redact, object string, variants ...form) {
		for _, f := range variants {
			f.redact, f.object = redact, object
			out = append(out, f)
		}
	}
	inJSON := func(field, body string) form { return form{field: field, contentType: asJSON, body: body} }
	inForm := func(field, body string) form { return form{field: field, contentType: asForm, body: body} }
	inQuery := func(field, query string) form { return form{field: field, query: query} }
	for _, redact := range []string{"body.api_key", "query.api_key"} {
		add(redact, `"api_key":"$H"`,
			inJSON("body.api_key", `{"api_key":"$H"}`),
			inJSON("body.api_key", `{"api_key":$H}`),
			inJSON("body.apiKey", `{"apiKey":"$H"}`),
			inJSON("body.api_key", `{"api\u005fkey":"$H","API_KEY":["$H"]}`),
			inJSON("body.api_key.next", `{"api_key":{"next":"$H"}}`),
			inJSON("body[0].api_key", `[{"api_key":"$H"}]`),
			inJSON("body[0].value", `[{"op":"replace","path":"/api_key","value":"$H"}]`),
			inForm("form.api_key", "a=1&api_key=$H"),
			inForm("form.ApiKey", "ApiKey=$H&api%5Fkey[]=$H"),
			inQuery("query.api_key", "api_key=$H"),
			inQuery("query.apiKey", "apiKey=$H&api-key=$H"),
			form{field: "body.api_key", body: `{"api_key":"$H"}`},
			form{field: "body.api_key", contentType: asJSON, body: `{"api_key":"$H"}`, gzip: true},
			form{field: "body.api_key", contentType: asJSON, body: `{"api_key":"$H",`},
			form{field: "body.api_key", contentType: asMultipart, body: "--b\r\nContent-Disposition: form-data; name=\"api_key\"\r\n\r\n$H\r\n--b--\r\n"})
	}
	add("body.user.pin", `"user":{"pin":"$H"}`,
		inJSON("body.user", `{"user":{"pin":"$H","age":7}}`),
		inJSON("body.user[0].pin", `{"user":[{"pin":$H}]}`),
		inJSON(`body["user.pin"]`, `{"user.pin":"$H"}`),
		inJSON(`body["user[pin]"]`, `{"user[pin]":"$H"}`),
		inForm(`form["user[pin]"]`, "user%5Bpin%5D=$H"),
		inForm("form.user", "user="+url.QueryEscape(`{"pin":"`)+"$H"+url.QueryEscape(`"}`)),
		inQuery(`query["user[pin]"]`, "user[pin]=$H"),
		inQuery(`query["user.pin"]`, "user.pin=$H"))
	add("body.amount", `"amount":$H`, inJSON("body.amount", `{"amount":$H}`), inJSON("body.amount", `{"amount":$H,"currency":"eur"}`))
	add("body", `"a":"$H"`, inJSON("body.a", `{"a":"$H"}`), form{field: "path", contentType: "application/xml", body: "<a>$H</a>"})
	add("headers.x-pin", `"a":1`, form{field: `headers["x-pin"]`, header: "X-Pin"})
	add("preview.notes", `"notes":"$H"`, inJSON("body.a", `{"a":1}`))

	add("", `"password":"$H"`, // the gate guesses these
		inJSON("body.password", `{"password":"$H"}`),
		inJSON("body.env[0].value", `{"env":[{"name":"DB_PASSWORD","value":"x$H"}]}`),
		inJSON("body.url", `{"url":"postgres://app:$H@db/shop"}`),
		inJSON("body.sql", `{"sql":"ALTER ROLE \"é\" PASSWORD '$H'"}`),
		inForm("form.client_secret", "a=1&client_secret=$H"),
		inQuery("query.access_token", "access_token=$H"),
		form{field: "path", contentType: "application/xml", body: "<user><password>$H</password></user>"},
		form{field: "path", contentType: asMultipart, body: "--b\r\nContent-Disposition: form-data; name=\"password\"\r\n\r\n$H\r\n--b--\r\n"})

	const variable, intent = "/api/v4/projects/$N/variables/A", "/v1/payment_intents/pi_$N"
	return append(out,
		form{upstream: "gitlab", method: "PUT", path: variable, field: "body.value", contentType: asJSON, body: `{"value":"$H"}`, object: `"value":"$H"`},
		form{upstream: "gitlab", method: "PUT", path: variable, field: "form.value", contentType: asForm, body: "value=$H", object: `"value":"$H"`},
		form{upstream: "gitlab", method: "PUT", path: variable, field: "query.value", query: "value=$H", object: `"value":"$H"`},
		form{upstream: "gitlab", method: "DELETE", path: variable, field: "path", object: `"value":"$H"`},
		form{upstream: "stripe", method: "POST", path: intent, field: "form.amount", contentType: asForm, body: "amount=5", object: `"client_secret":"$H"`},
		form{upstream: "stripe", method: "POST", path: intent, field: `form["card[number]"]`, contentType: asForm, body: "card[number]=$H", object: `"a":1`},
		form{
			upstream: "kubernetes", method: "PUT", path: "/api/v1/namespaces/n$N/secrets/a", field: "body.stringData", contentType: asJSON,
			body: `{"kind":"Secret","stringData":{"a":"$H"}}`, object: `"kind":"Secret","data":{"a":"$H"}`,
		})
}

// scenario is what one seed does: a form, the rules for its path, and what happens to its calls.
type scenario struct {
	form
	seed  int
	rules []string
	run   string
	// via is "rest", "proxy" or "run". ending says what happens to a ticket that waits.
	via, ending string
	// second is "", "again" for a second call, or "supersede".
	second               string
	fullViewOnly, frozen bool
	tickets              []string
}

func newScenario(seed int) *scenario {
	random := rand.New(rand.NewPCG(uint64(seed), 52)) //nolint:gosec // a seeded test
	pick := func(options ...string) string { return options[random.IntN(len(options))] }
	all := forms()
	s := &scenario{form: all[seed*11%len(all)], seed: seed} // a stride, so that a few seeds have every kind of form
	s.upstream, s.path = cmp.Or(s.upstream, "api"), s.fill(cmp.Or(s.path, "/s/$N"))
	s.method = cmp.Or(s.method, pick("POST", "PUT", "PATCH"))
	s.via, s.second = pick("rest", "rest", "rest", "proxy", "run"), pick("", "", "again", "supersede")
	s.ending = pick("approve", "approve", "similar", "similar", "deny", "break_glass", "ask", "cancel")

	redact := ""
	if s.redact != "" {
		redact = "redact: [" + s.redact + "], "
	}
	if redact != "" && random.IntN(3) == 0 {
		s.addRule("hide", "", redact+"continue: true")
		redact = ""
	}
	if s.frozen = random.IntN(8) == 0; s.frozen {
		s.addRule("freeze", `now > timestamp("2020-01-01T00:00:00Z")`, "continue: true, stages: [{name: duty, need: [{from: [bo], approvals: 1}]}]")
	}
	if random.IntN(8) == 0 {
		s.addRule("budget", "", redact+"action: allow, budget: {calls: 1, per: 1h}")
	}
	// The last two conditions cannot be evaluated, and their errors must not quote the value.
	when := pick("", "", "", "", "", "", "", "", "", "", "timestamp("+s.field+") < now", "{\"a\": true}["+s.field+"]")
	switch action := pick("ask", "ask", "ask", "ask", "ask", "ask", "allow", "deny"); {
	case action == "ask":
		s.addRule("ask", when, redact+s.asking(pick, redact == ""))
		return s
	case action == "allow" && s.body == "" && s.upstream == "api":
		s.method, s.via = "GET", "proxy"
		s.addRule("read", "", redact+"action: allow, record: access")
	default:
		s.addRule(action, when, redact+"action: "+action)
	}
	if s.via == "run" {
		s.via = "rest"
	}
	return s
}

// asking returns the settings of a rule with stages. A rule cannot pin what it redacts itself, so only mayPin allows that.
func (s *scenario) asking(pick func(...string) string, mayPin bool) string {
	values := []string{s.field, s.field, "money(" + s.field + `, "eur")`, "date(" + s.field + ")", "count(" + s.field + `, "item")`}
	title, field := "{{ query.note }} {{ "+pick(values...)+" }}", pick(values...)
	settings := pick("", "", "confirm: modal, ", "confirm: code, ") + pick("", "", "sensitive: true, ")
	if s.redact == "preview.notes" || pick("", "preview") != "" {
		s.fullViewOnly = pick("", "", "only") != ""
		settings += fmt.Sprintf("preview: {path: %q%s}, ", s.path, map[bool]string{false: ", full_view_only: false"}[s.fullViewOnly])
		title, field = pick(title, "{{ preview.name }}"), pick(field, "preview")
	} else if pick("", "batch") != "" {
		settings, s.second = settings+"batch: true, ", "again"
	}
	if pick("", "summary", "summary") != "" {
		settings += fmt.Sprintf("summary: {title: %q, fields: {Value: %q}}, ", title, field)
	}
	pin := "same: [query.note]"
	if mayPin && !strings.Contains(s.field, "[") {
		pin = pick(pin, "same: ["+s.field+"]", strings.Replace("at_most: ["+s.field+"]", "at_most: [path]", pin, 1))
	}
	settings += pick("", "grants: {max_duration: 1h, max_calls: 5, may_differ: [operation], "+pin+"}, ")
	stages := "stages: [{name: one, need: [{from: [bo], approvals: 1}], notify: {email: true, direct: " + pick("false", "false", "true") + "}}]"
	if s.via == "run" {
		s.run = fmt.Sprintf("{name: run%d, callers: [bot], covers: [ask%[1]d], confirm: code, %s}", s.seed, stages)
	}
	return settings + "break_glass: {from: [bo], announce: '#general'}, " + stages
}

func (s *scenario) addRule(name, when, settings string) {
	match := fmt.Sprintf("upstream: %s, path: %q", s.upstream, s.path)
	if name == "read" {
		match += ", methods: [GET]"
	}
	if when != "" {
		match += fmt.Sprintf(", when: %q", when)
	}
	s.rules = append(s.rules, fmt.Sprintf("{name: %s%d, match: {%s}, %s}", name, s.seed, match, settings))
}

func (s *scenario) marker(prefix string) string { return fmt.Sprintf("%s%04d", prefix, s.seed) }

func (s *scenario) fill(text string) string {
	return strings.NewReplacer("$H", s.marker(hidden), "$N", fmt.Sprint(s.seed)).Replace(text)
}

// previewed returns the object at the scenario's path.
func (s *scenario) previewed() string {
	name := "plain"
	if s.fullViewOnly {
		name = s.marker(fullView)
	}
	return fmt.Sprintf(`{"name":%q,%s}`, name, s.fill(s.object))
}

func (s *scenario) call() client.Call {
	call := client.Call{Upstream: s.upstream, Method: s.method, Path: s.path, Header: map[string]string{}, Justification: "case " + s.marker(visible)}
	call.Query, _ = url.ParseQuery(s.fill(s.query) + "&note=" + s.marker(visible)) // the forms are valid
	if s.body != "" {
		call.Body = []byte(s.fill(s.body))
	}
	if s.contentType != "" {
		call.Header["Content-Type"] = s.contentType
	}
	if s.header != "" {
		call.Header[s.header] = s.marker(hidden)
	}
	if s.gzip {
		var packed bytes.Buffer
		w, _ := gzip.NewWriterLevel(&packed, gzip.NoCompression) // so that the search still finds the marker
		_, _ = w.Write(call.Body)
		_ = w.Close()
		call.Body, call.Header["Content-Encoding"] = packed.Bytes(), "gzip"
	}
	return call
}

func (s *scenario) String() string {
	return fmt.Sprintf("seed %d: %s %s?%s %q by %s, second call %q, ending %s\n  %s",
		s.seed, s.method, s.path, s.query, s.body, s.via, s.second, s.ending, strings.Join(s.rules, "\n  "))
}
