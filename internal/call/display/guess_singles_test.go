package display_test

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"countersign/internal/call/display"
)

const partNamed = "--b\r\nContent-Disposition: form-data; name="

func guessed(media, body string) (shown string, names []string) {
	call := display.Mask(ticketWith(media, body, display.Guessed))
	text, _ := call.BodyText()
	return strings.ReplaceAll(string(text), `"`+display.Marker+`"`, display.Marker), call.GuessedNames()
}

func TestGuessHidesAndNamesOneValue(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{jsonType, `{"name": "ana", "password": "hunter22"}`, "password"},
		{jsonType, `{"a": [{"dbPassword2": "hunter22"}]}`, "dbPassword2"},
		{jsonType, `{"access_tokens": ["hunter22"]}`, "access_tokens"},
		{jsonType, `{"password_confirmation": "hunter22"}`, "password_confirmation"},
		{jsonType, `{"credentials": {"password": {"value": "hunter22"}, "type": "basic"}}`, "password"},
		{jsonType, `{"secrets": {"DB": "hunter22"}}`, "secrets"},
		{jsonType, `{"env": [{"name": "DB_PASSWORD", "value": "hunter22"}, {"name": "MODE", "value": "on"}]}`, "DB_PASSWORD"},
		{jsonType, `{"payload": "{\"\u00e9\ud83d\ude00\":1,\"apiKey\":\"hunter22\"}"}`, "apiKey"},
		{jsonType, `{"argv": ["deploy", "--password", "hunter22", "now"]}`, "--password"},
		{jsonType, `{"sh": "deploy --token=hunter22 && rm -r /srv"}`, "--token"},
		{jsonType, `{"sh": "curl -H 'Authorization: Bearer hunter22' https:\/\/host"}`, "Authorization"},
		{jsonType, `{"url": "postgres://app:hunter22@db/shop"}`, "password"},
		{jsonType, `{"sql": "ALTER ROLE app PASSWORD 'hunter22' SUPERUSER"}`, "password"},
		{jsonType, `{"password": "hunter22", "confirm": "hunter22"}`, "password confirm"},
		{formType, `{"password": "hunter22"}`, "password"},
		{formType, `user%5Bpassword%5D=hunter22&name=ana`, "password"},
		{formType, `key=DEPLOY_TOKEN&value=hunter22`, "DEPLOY_TOKEN"},
		{formType, `url=https%3A%2F%2Fapp%3Ahunter22%40host%2Fa&b=1`, "password"},
		{"application/xml", `<user><password>hunter22</password><role>admin</role></user>`, "password"},
		{"application/yaml", "db:\n  password: hunter22\n  host: db\n", "password"},
		{multipartType, partNamed + "\"password\"\r\n\r\nhunter22\r\n" + partNamed + "\"file\"\r\n\r\n\xff\x00pw:x1\r\n--b--\r\n", "password"},
	} {
		shown, names := guessed(c[0], c[1])
		require.Equal(t, strings.NewReplacer(`"hunter22"`, display.Marker, "hunter22", display.Marker).Replace(c[1]), shown)
		require.Equal(t, strings.Fields(c[2]), names, c[1])
	}
}

func TestGuessHidesNothingThatApproversNeed(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{
		{jsonType, `{"token": "USDC", "token_owner": "mallory", "max_password_age": 900, "max_tokens": 5}`},
		{jsonType, `{"token": {"scopes": ["admin"], "access": "all"}}`},
		{jsonType, `{"value": "1000000.00", "type": "password"}`},
		{jsonType, `{"value": "DROP TABLE users", "name": "token"}`},
		{jsonType, `{"secrets": ["stripe", "db2"], "secret": "prod/root-db", "pwd": "/var/lib/prod", "env": ["ALLOW_EMPTY_PASSWORD=yes"]}`},
		{jsonType, `{"key": "123e4567-e89b-12d3-a456-426614174000", "code": "reports/2027/q1-summary.pdf", "url": "https://hooks.slack.com/services/T0/B0/x"}`},
		{jsonType, `{"sh": "TOKEN= reboot"}`},
		{jsonType, `{"sh": "password=\"$(rm -r /srv)\""}`},
		{jsonType, `{"sh": "curl https://host?token=$AWS_KEY"}`},
		{jsonType, `{"sql": "SELECT 'password '; DROP TABLE users; --'"}`},
		{"text/plain", `<password>; rm -r /srv #</`},
		{"application/xml", `<credentials><role>admin</role></credentials>`},
		{multipartType, partNamed + "\"file\"\r\n\r\n# form-data; name=\"password\"\r\n\r\n/sbin/reboot now\r\n--b--\r\n"},
	} {
		shown, names := guessed(c[0], c[1])
		require.Equal(t, c[1], shown)
		require.Empty(t, names)
	}
}

func TestGuessKeepsPagingTokensInAQuery(t *testing.T) {
	t.Parallel()
	const paging = "pageToken=a1&next_token=b2&pagination_token=c3&page%5Btoken%5D=d4&%24skiptoken=e5&continuation-token=f6"
	require.Equal(t, paging+"&pwd=[redacted]", display.NewRedaction([]string{display.Guessed}).Query(paging+"&pwd=hunter22"))
}

func TestGuessKnowsASecretByItsForm(t *testing.T) {
	t.Parallel()
	random := strings.Repeat("aB3d", 6)
	rules := display.NewRedaction([]string{display.Guessed})
	require.Equal(t, "key=[redacted]&sig=[redacted]&code=SUMMER", rules.Query("key="+random+"&sig="+random+"%2B%3D&code=SUMMER"))
	for _, value := range []string{"ghp_" + random, "sk_live_" + random, "-----BEGIN PRIVATE KEY-----\\n" + random + "\\n-----END PRIVATE KEY-----\\n"} {
		shown, _ := guessed(jsonType, `{"k": "`+value+`"}`)
		require.Equal(t, `{"k": [redacted]}`, shown)
	}
	_, found := display.ForMessage(ticketWith(jsonType, `{"url": "https://hooks.slack.com/services/T0/B0/x"}`))
	require.True(t, found.Masks)
}

func TestGuessLeavesJSONValid(t *testing.T) {
	t.Parallel()
	pieces := []string{"password", "name", "value", "form-data; ", ":", "=", "<", ">", "</", `"`, "'", `\`, "{", "}", "[", "]", ",", " ", "\r\n", "&", "x1", "ü", "😀", "://", "@", "%"}
	rapid.Check(t, func(t *rapid.T) {
		text := strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 30).Draw(t, "text"), "")
		inner, _ := json.Marshal(map[string]string{"password": text, "a": text})
		body, _ := json.Marshal([]string{text, string(inner)})
		call := display.Mask(ticketWith(jsonType, string(body), display.Guessed))
		shown, complete := call.BodyText()
		require.True(t, complete && json.Valid(shown), "%s", shown)
		parts, _ := call.Body()
		var tokens strings.Builder
		for token := range display.JSONTokens(parts) {
			tokens.WriteString(token.Text)
		}
		require.Equal(t, string(shown), tokens.String())
		for media, body := range map[string]string{formType: "a=" + url.QueryEscape(text) + text, multipartType: text, "text/xml": text} {
			shown, names := guessed(media, body)
			require.Equal(t, len(names) > 0, shown != body)
		}
	})
}

func BenchmarkGuess(b *testing.B) {
	const item = `{"customer_id":"cus_42","amount":4900,"currency":"eur","callback_url":"https://shop.example/a?b=1","created_at":"2027-01-08T10:00:00Z","note":"it's late"}`
	for name, body := range map[string]string{"Small": item, "Large": "[" + strings.Repeat(item+",", 6000) + item + "]"} {
		b.Run(name, func(b *testing.B) {
			ticket := ticketWith(jsonType, body, display.Guessed)
			b.SetBytes(int64(len(body)))
			for b.Loop() {
				display.Mask(ticket).GuessedNames()
			}
		})
	}
}

// If each value read its whole name again, these bodies would take many minutes.
func TestGuessReadsOnlyTheEndOfALongName(t *testing.T) {
	t.Parallel()
	long, zeros := strings.Repeat("ü", 200_000), strings.Repeat("0,", 50_000)+"0"
	for _, c := range [][2]string{
		{jsonType, `{"` + long + `":[` + zeros + `],"password":"hunter22"}`},
		{jsonType, `{"` + long + `_secrets":[` + strings.Repeat("[],", 5_000) + `[]],"password":"hunter22"}`},
		{jsonType, `{"args":["--` + long + `",[` + zeros + `]],"password":"hunter22"}`},
		{jsonType, `{"name":"` + long + `",` + strings.Repeat(`"name":"a",`, 50_000) + `"password":"hunter22"}`},
		{"application/x-www-form-urlencoded", "name=" + long + "_token" + strings.Repeat("&value=", 5_000) + "&password=hunter22"},
	} {
		shown, names := guessed(c[0], c[1])
		require.Equal(t, []string{"password"}, names)
		require.False(t, strings.Contains(shown, "hunter22"), "%.20s", c[1]) //nolint:testifylint // NotContains would print the body
	}
}
