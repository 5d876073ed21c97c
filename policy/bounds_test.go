package policy_test

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"countersign/policy"
)

func letters(n int) string { return strings.Repeat("a", n) }

// numbered are n items, in which # counts from 1.
func numbered(n int, item string) string {
	out := make([]string, n)
	for i := range out {
		out[i] = strings.ReplaceAll(item, "#", strconv.Itoa(i+1))
	}
	return strings.Join(out, ", ")
}

// slot is a section with a place for a value, §, and the values that are taken and refused there, with | between them.
type slot struct{ text, taken, refused string }

func atMost(text string, n int, item string) slot {
	return slot{text, numbered(n, item), numbered(n+1, item)}
}

func (s slot) parse(value string) error {
	section, _, _ := strings.Cut(s.text, ":")
	replace := map[string]string{"logins": twoLogins}
	replace[section] = strings.ReplaceAll(s.text, "§", value) + "\n"
	_, err := policy.Parse("config.yaml", []byte(sections(replace)), sized)
	return err
}

// sized is an environment in which a name says how long its value is.
func sized(name string) string {
	kind, size, _ := strings.Cut(name, "_")
	n, _ := strconv.Atoi(size)
	switch kind {
	case "TEXT":
		return strings.Repeat("~", n)
	case "whsec", "whsk":
		return kind + "_" + base64.StdEncoding.EncodeToString(make([]byte, n))
	case "SECRET":
		return signing
	case "HASH":
		return hashOf(size)
	case "PAIR":
		return "whsk_" + base64.StdEncoding.EncodeToString(ed25519.NewKeyFromSeed(make([]byte, 32)))
	}
	return getenv(name)
}

func slotsOfService() []slot {
	return []slot{
		{"server: {drain: §}", "1s|20m", "999ms|21m|+1s|-1s|xd|1|131072d|2097152h|2097153h"},
		{"server: {keep_tickets: §}", "1d|3650d|1d1h", "23h|3650d1s"},
		{"server: {max_body: §}", "1024|1KiB|16384KiB|16MiB", "1023|16777217|2147483647|2147483648|1a"},
		{"server: {listen: §}", "'localhost:65535'", "'localhost:65536'|'localhost:01'|'localhost:a'"},
		{"server: {data_dir: §}", letters(4096), letters(4097) + `|' a'|"a\tb"`},
		{"server: {trusted_proxies: [§]}", "10.0.0.0/8|'fc00::/7'", "10.0.0.0/7|'fc00::/6'|x"},
		{"server: {public_url: §}", "'http://localhost'", "'http://a.example'"},
		{"server: {§: 1}", "", letters(60) + "|" + letters(61)},
		{"database: {url: §}", "env:TEXT_65536", "env:TEXT_65537"},
		{"operations: {listen: §}", "'localhost:65535'", "'localhost:65536'|'localhost:a'|localhost|':1'"},
		{"operations: {listen: 'localhost:1', token: §}", "env:TEXT_24", "env:TEXT_23|env:PRIVATE_CA"},
		{"audit: {publish: {every: §}}", "1m|1d", "59s|1d1s"},
		{"audit: {publish: {url: §}}", "'http://localhost'|'https://a.example'", "'http://a.example'"},
		{"audit: {publish: {channel: §}}", "C012", "audit"},
		{"signing: {keys: [§]}", "env:whsk_32|env:PAIR", "env:whsk_31|env:whsk_64|env:whsec_32"},
		{"signing: {keys: [§]}", numbered(10, "env:PAIR_#"), numbered(11, "env:PAIR_#")},
		{"encryption: {keyset: §}", "'exec:/bin/sh " + numbered(15, "a") + "'|'exec:/bin/sh " + letters(4083) + "'", "'exec:/bin/sh " + letters(4084) + `'|"exec:/bin/sh\ta"`},
		{"egress: {callbacks: {allow_ports: [§]}}", "1|65535|0x10", "0|65536|001|07|-1|18446744073709551615"},
		{"egress: {callbacks: {proxy: §}}", "'http://a:1'", "'http://a'|'http://a:1/b'"},
		atMost(slack("app_id: A0, response_hosts: [§]"), 20, "a#.example"),
		{slack("app_id: A0, response_hosts: [§]"), "a.b", "a|A.b|a.1"},
		{"logins: [{issuer: 'https://a', audience: a, §}]", "client_id: a, roles: {claim: c, auditors: [a]}", "client_secret: env:TEXT_1|roles: {claim: c, operators: [a]}|client_id: a, roles: {claim: c}"},
	}
}

func slotsOfCallers() []slot {
	caller := func(text string) string { return "callers: [{name: bot, upstreams: [billing], " + text + "}]" }
	limit := func(name string) string { return callers("upstreams: [billing], limits: {" + name + ": §}") }
	origin := func(text string) string {
		return callbacks("secret: env:SECRET, origins: [{origin: 'https://a', " + text + "}]")
	}
	claims := func(text string) string { return caller("login: {issuer: '" + vendor + "', claims: " + text + "}") }
	return []slot{
		atMost(caller("keys: [§]"), 20, "{name: k#, sha256: env:HASH_#}"),
		atMost(caller("keys: [{name: k, sha256: env:HASH, networks: [§]}]"), 100, "10.#.0.0/16"),
		atMost(caller("login: [§]"), 20, "{issuer: '"+vendor+"', subject: s#}"),
		atMost(claims("{§}"), 20, "c#: x"),
		{claims("§"), "{" + letters(200) + ": x}", "{" + letters(201) + ": x}|{}|{1.5: x}|{a: 1, a: x}"},
		{caller("login: {issuer: §, subject: s}"), "", "elsewhere"},
		{limit("open"), "1|1000000", "0|1000001"},
		{limit("executing"), "1|10000", "0|10001"},
		{limit("waiting"), "1|100000", "0|100001"},
		{limit("submit"), "1/s", "0/s"},
		{callers("upstreams: [billing], callbacks: §"), "{}", "{secret: env:NEW_CALLBACK_SECRET}"},
		{callbacks("origins: ['https://a'], secret: §"), "env:whsec_24|env:whsec_64", "env:whsec_23|env:whsec_65|env:whsk_32|env:HASH"},
		atMost(callbacks("origins: ['https://a'], secrets: [§]"), 10, "env:SECRET_#"),
		{callbacks("secret: env:SECRET, origins: [§]"), "'https://a:443'", "'ftp://a'|'https://a:0'|'https://a:80'|'//a'|'https:'|'https://a?'|'https://a.localhost'|x, y|'ftp://a', 'ftp://b'"},
		{origin("concurrency: §"), "1|100", "0|101"},
		{origin("timeout: §"), "1s|30s", "31s"},
		{origin("disable_after: §"), "1h|30d", "59m|30d1s"},
		{origin("schedule: [§]"), "0s|1d", "1d1s"},
		atMost(origin("schedule: [§]"), 20, "#s"),
		{origin("verify: §"), "/a", "a|/a b|/.."},
		{origin("signature: §"), "hmac", "ed25519|rsa"},
		{origin("message_signature: §"), "none", "rfc9421"},
	}
}

func slotsOfPeople() []slot {
	works := func(text string) string {
		return "groups: [{name: security, members: [ana, bo, chen], hours: {" + text + "}}]"
	}
	return []slot{
		atMost(people("{name: dee, slack: [§]}"), 10, "U#"),
		{people("{name: dee, email: §}"), "d@example.com", "d|<d@example.com>"},
		{people("{name: dee, slack: U1, away: {until: §}}"), "2027-01-01", "soon"},
		{people("{name: dee, §}"), "", "key_sha256: env:HASH, keys: [{name: k, sha256: env:HASH_1}]|keys: [{name: k, sha256: env:HASH}, {name: k, sha256: env:HASH_1}]"},
		{people("{name: dee, key_sha256: §}"), "", "abcd|csp_a|" + otherHash + "z"},
		{works(berlin + ", days: [§]"), "sun", "son"},
		{works(berlin + ", holidays: [§]"), "2027-01-01", numbered(501, "a")},
		{works("timezone: UTC, to: '09:00', from: §"), "'08:59'", "'09:00'|'8:0'|'24:00'"},
		{works("from: '08:00', to: '24:00', timezone: §"), "UTC", "Local"},
	}
}

func slotsOfUpstreams() []slot {
	return []slot{
		{baseURL("§"), "'https://a:1'|'https://a:65535'|'https://" + letters(253) + "'", "'https://a:0'|'https://a:01'|'https://a:65536'|'https://a:'|'https://a.0x1'|'https://a.1'|'https://[::ffff:1.1.1.1]'|'https:///a'|'https://" + letters(254) + "'"},
		{upstream("timeout: §"), "100ms|15m", "99ms|901s"},
		{upstream("idle_timeout: §"), "100ms|1h", "99ms|61m"},
		{upstream("hold: §"), "0s|15m", "901s"},
		{upstream("max_response: §"), "1|8MiB", "0|8388609"},
		{upstream("concurrency: §"), "1|10000", "0|10001"},
		{upstream("breaker: {within: 1s, for: 1s, failures: §}"), "1|1000", "0|1001"},
		{upstream("success: [§]"), "100-599", "99|600|201-200|a-200|200-a"},
		atMost(upstream("request_headers: [§]"), 64, "x-#"),
		atMost(upstream("credentials: [§]"), 8, "{header: x-#, value: env:TEXT_1}"),
		{upstream("credentials: {header: x, value: env:TEXT_1, prefix: §}"), letters(64), letters(65) + "|ä"},
		{upstream("credentials: [{header: §, value: env:TEXT_1}, {header: x, value: env:TEXT_1}]"), "z", "X|te|proxy-a|countersign-a"},
		{upstream("credentials: {header: x, cache: 1s, value: §}"), "'exec:/bin/sh'", "env:TEXT_1"},
		{upstream("certificate: {key: env:CLIENT_KEY, certificate: §}"), "env:CLIENT_CERTIFICATE", "env:TEXT_1"},
	}
}

func slotsOfRules() []slot {
	const one = "{from: [bo], approvals: 1}"
	staged := func(text string) string { return stage("need: [" + one + "], " + text) }
	return []slot{
		{"rules: [§]", "", "a"},
		{rule("action: allow, expires_in: §"), "1s|30d", "30d1s"},
		{rule("action: allow, execute_within: §"), "1s|1d", "1d1s"},
		{rule("action: deny, reason: §"), letters(1000), letters(1001)},
		{rule("§, assurance: passkey"), "stages: [{name: a, need: [" + one + "]}]", "action: allow|expires_in: 1h|action: allow, stages: [{name: a, need: [" + one + "]}]"},
		atMost(rule("action: allow, redact: [§]"), 100, "body.a#"),
		atMost(rule("distinct: stage, stages: [§]"), 10, "{name: s#, need: ["+one+"]}"),
		atMost(staged("escalate: [§]"), 10, "{after: #m, to: [chen]}"),
		{stage("need: [§]"), "", numbered(11, one)},
		{stage("need: [{from: [bo], approvals: §}]"), "1", "0|100|101"},
		{stage("need: [{approvals: 1, from: [§]}]"), "bo", "nobody|ana"},
		{staged("denials: §"), "1", "0|2"},
		{staged("remind: {every: 1m, backoff: §}"), "1|10", "0|11"},
		{staged("remind: {every: §, backoff: 1, at_most: 1m}"), "1m", "61s"},
		{staged("remind: {every: §}"), "86399s", "1d"},
		{staged("escalate: [{after: 1m, to: [chen]}, {to: [chen], after: §}]"), "61s|86399s", "1m|1d"},
		{staged("escalate: [§]"), "{after: 1m, mode: replace, to: [ana]}, {after: 2m, to: [chen]}", "{after: 1m, mode: replace, to: [ana]}, {after: 2m, mode: replace, to: [chen]}"},
		{stage("need: [{from: [ana], approvals: 2}], escalate: [{after: 1m, to: [§]}]"), "bo, chen", "bo|nobody"},
		{stage("need: [" + one + ", " + one + "], escalate: [{after: 1m, mode: replace, need: [§]}]"), one, numbered(2, "{from: [chen], approvals: 1}")},
		{match("when: §"), `'path == "/` + letters(2037) + `"'`, `'path == "/` + letters(2038) + `"'`},
		{match("when: §"), "", `'path.indexOf("a") == path.lastIndexOf("a")'|'path.reverse() == strings.quote(path)'|'[path].join() == "".format([])'|'path.replace("a", "b") == ""'`},
		{match("when: §"), `'path != ""'|'now.getHours("+02:00") == 1'`, `'"get" != method'|'now.getHours("") == 1'|'now.getHours("Local") == 1'|'[a, b, c, d, e, f] == []'|'method in [` + numbered(6, `"m#"`) + `]'`},
	}
}

// The golden file has what is said of each refused value, and of a list in the place of any: that, and what follows from it.
func TestEveryFieldEnforcesItsBounds(t *testing.T) {
	t.Parallel()
	values := func(text string) []string { return strings.FieldsFunc(text, func(r rune) bool { return r == '|' }) }
	var said strings.Builder
	for _, slots := range [][]slot{slotsOfService(), slotsOfCallers(), slotsOfPeople(), slotsOfUpstreams(), slotsOfRules()} {
		for _, s := range slots {
			before, _, _ := strings.Cut(strings.Join(strings.Fields(s.text), " "), "§")
			fmt.Fprintf(&said, "%s§\n", before[max(0, len(before)-50):])
			for _, value := range values(s.taken) {
				assert.NoError(t, s.parse(value), before)
			}
			for _, value := range append(values(s.refused), "[[a]]") {
				var found policy.Problems
				assert.ErrorAs(t, s.parse(value), &found, "%s%s", before, value)
				for _, p := range found {
					p.File, p.Excerpt = fmt.Sprintf("  %-24.24s ", value), ""
					fmt.Fprintln(&said, p)
				}
			}
		}
	}
	golden(t, "testdata/bounds.golden", said.String())
}
