package policy_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"

	"countersign/policy"
)

func parseFixtureText(t *testing.T, text string) policy.Fixture {
	t.Helper()
	f, err := policy.ParseFixture("cases.yaml", []byte(text))
	require.NoError(t, err)
	return f
}

func TestOrdinaryFixtureFormsMakeTheSameCalls(t *testing.T) {
	t.Parallel()
	const second = "  - name: reading is free"
	config, clean := loadText(t, edited(t)), input(t, "reference-fixture.yaml")
	for name, pairs := range map[string][]string{
		"empty documents": {"cases:", "---\n# note\n---\ncases:", second, "---\n---\ncases:\n" + second},
		"spellings":       {"POST", "post", `"true"`, "true", `"2030-01-07T12:00:00Z"`, "2030-01-07 13:00:00+01:00", "10m", "10 min"},
		"empty fields":    {"method: GET,", "method: GET, query: {}, body: null, on_behalf_of: '',", second, second + "\n    decisions: []"},
		"offset":          {"12:00:00Z", "13:00:00+0100"},
		"anchors":         {"    call:\n", "    call:\n      <<: &bot {caller: bot}\n", "{caller: bot, upstream", "{<<: *bot, upstream"},
	} {
		want, got := parseFixtureText(t, clean), parseFixtureText(t, strings.NewReplacer(pairs...).Replace(clean))
		require.Len(t, got.Cases, len(want.Cases), name)
		for i, result := range got.Run(config) {
			require.True(t, result.OK, name)
			require.Equal(t, want.Cases[i].Call, got.Cases[i].Call, name)
			require.Equal(t, want.Cases[i].At, got.Cases[i].At, name)
		}
	}
}

func TestUpdateKeepsLineEnds(t *testing.T) {
	t.Parallel()
	config := loadText(t, edited(t))
	crlf := strings.ReplaceAll(input(t, "reference-fixture.yaml"), "\n", "\r\n")
	for name, save := range map[string]func(string) string{
		"CRLF":            func(text string) string { return text },
		"CR":              func(text string) string { return strings.ReplaceAll(text, "\n", "") },
		"mixed":           func(text string) string { return strings.Replace(text, "\r", "", 5) },
		"Latin-1 comment": func(text string) string { return strings.ReplaceAll(text, "\r", " # caf\xe9\r") },
	} {
		f := parseFixtureText(t, save(strings.Replace(crlf, "rule: large-refund", "rule: old", 1)))
		text, replaced := f.Update(config, f.Run(config))
		require.Equal(t, 1, replaced, name)
		require.Equal(t, save(crlf), string(text), name)
	}
}

func TestUpdateWritesUTF8(t *testing.T) {
	t.Parallel()
	config, want := loadText(t, edited(t)), input(t, "reference-fixture.yaml")
	for _, saved := range []encoding.Encoding{unicode.UTF8BOM, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)} {
		old, err := saved.NewEncoder().String(strings.Replace(want, "rule: large-refund", "rule: old", 1))
		require.NoError(t, err)
		f := parseFixtureText(t, old)
		text, _ := f.Update(config, f.Run(config))
		require.Equal(t, want, string(text), saved)
	}
}

func TestUpdateLeavesSharedExpectationsAlone(t *testing.T) {
	t.Parallel()
	const text = `cases:
  - {name: a, call: &get {caller: bot, upstream: billing, method: GET, path: /a}, expect: &e {rule: read-only}}
  - {name: b, call: {<<: *get, method: POST, path: /refunds, body: {amount: 1}}, expect: *e}
  - {name: c, call: *get, expect: {action: deny}}
`
	config, f := loadText(t, edited(t)), parseFixtureText(t, text)
	updated, replaced := f.Update(config, f.Run(config))
	require.Equal(t, 1, replaced)
	require.Equal(t, strings.Replace(text, "deny", "allow", 1), string(updated))
}
