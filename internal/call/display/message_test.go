package display_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"countersign/approvals"
	"countersign/internal/call/display"
)

const jsonType = "application/json"

func ticketWith(media, body string, redact ...string) approvals.Ticket {
	call := approvals.Call{Method: "POST", Path: "/users", Headers: []approvals.Header{{Name: "Content-Type", Value: media}}, Body: []byte(body)}
	return approvals.Ticket{Call: call, Plan: approvals.Plan{Redact: redact}}
}

func TestMasksOnlyTheSecretOfABody(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{
		{jsonType, `{"name": "ana",  "password": "hunter22"}`},
		{jsonType, `{"config": {"url": "https://ci.example", "secret": "hunter22"}}`},
		{jsonType, `{"authorization_header": "hunter22", "active": true}`},
		{jsonType, `[{"newPassword2": "hunter22"}, {"pass\u0077ord": "hunter22"}]`},
		{jsonType, `{"credentials": {"a": ["hunter22"]}}`},
		{jsonType, `{"env": [{"value": "hunter22", "name": "DB_PASSWORD"}, {"name": "MODE", "value": "on"}]}`},
		{jsonType, `[{"op": "replace", "path": "/user/password", "value": "hunter22"}]`},
		{jsonType, `{"payload": "{\"apiKey\":\"hunter22\"}"}`},
		{jsonType, `{"query": "mutation { reset(password: \"hunter22\") { id } }"}`},
		{jsonType, `{"command": ["deploy", "--token=hunter22", "now"]}`},
		{jsonType, `{"command": ["deploy", "--password", "hunter22", "now"]}`},
		{jsonType, `{"password_new": "hunter22", "clientSecretV2": "hunter22", "API_KEY_PROD": "hunter22", "SECRET_KEY_BASE": "hunter22"}`},
		{jsonType, `{"access_tokens": ["hunter22"], "STRIPE_KEY": "hunter22", "tls.key": "hunter22", "slack_webhook_url": "hunter22"}`},
		{jsonType, `{"DATABASE_URL": "postgres://app:hunter22@db:5432/x"}`},
		{jsonType, `{"password": "hunter22", "cut": `},
		{"text/plain", "{\"id\": 1}\n{\"password\": \"hunter22\"}\n"},
		{formType, `user%5Bpassword%5D=hunter22&name=ana`},
		{"application/xml", `<user><ns:password>hunter22</ns:password><name>ana</name></user>`},
		{"application/yaml", "db:\n  password: hunter22\n  host: db\n"},
		{"multipart/form-data; boundary=b", "--b\r\nContent-Disposition: form-data; name=\"password\"\r\n\r\nhunter22\r\n--b--\r\n"},
	} {
		masked, found := display.ForMessage(ticketWith(c[0], c[1]))
		require.Equal(t, strings.ReplaceAll(c[1], "hunter22", display.MaskMarker), string(masked.Call.Body))
		require.True(t, found.Masks, c[1])
	}
	masked, _ := display.ForMessage(ticketWith("application/yaml", "tls:\n  private_key: |\n    one\n\n    two\n  host: db\n"))
	require.Equal(t, "tls:\n  private_key: [masked]\n  host: db\n", string(masked.Call.Body))
}

func TestMaskEndsWithTheQuotesAroundAField(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]string{
		`curl -H "Authorization: Bearer hunter22" https://host/delete-all`: `curl -H "Authorization: [masked]" https://host/delete-all`,
		`curl -H 'X-Api-Key: hunter22' -H 'Accept: a' /b; rm -r c`:         `curl -H 'X-Api-Key: [masked]' -H 'Accept: a' /b; rm -r c`,
		`env "PASSWORD=it's \"a\" b" ./wipe`:                               `env "PASSWORD=[masked]" ./wipe`,
		`"password": correct"horse`:                                        `"password": [masked]`,
		`password: correct "horse" staple`:                                 `password: [masked]`,
	} {
		masked, _ := display.ForMessage(approvals.Ticket{Call: approvals.RunRequest{Command: []string{"sh", "-c", script}}.Call("deploy")})
		require.JSONEq(t, string(approvals.RunRequest{Command: []string{"sh", "-c", want}}.Call("deploy").Body), string(masked.Call.Body))
	}
}

func TestLeavesOrdinaryCallsComplete(t *testing.T) {
	t.Parallel()
	for _, ticket := range []approvals.Ticket{
		ticketWith(jsonType, `{"must_change_password": true, "password": "", "secret": null, "max_tokens": 500, "key": "PROJ", "bypass": "x", "shipping": "dhl"}`),
		ticketWith(jsonType, `{"NextToken": "a", "ClientRequestToken": "b", "page_token": "c", "secret_name": "db", "password_policy": "strict"}`),
		ticketWith(jsonType, `{"SecretId": "arn:aws:secretsmanager:eu-west-1:1:secret:db", "note": "reset the password at 12:30"}`),
		ticketWith(jsonType, `{"token_type": "a", "access_key_id": "b", "passwordResetRequired": "no", "tokenizer": "c", "PUBLIC_KEY": "d", "project_key": "e"}`),
		ticketWith(jsonType, `{"url": "https://ci.example:8443/a@b", "from": "mailto:ana@example.com", "args": ["--password", "--verbose"]}`),
		ticketWith(jsonType, `{"password": "hunter22"}`, "body.password"),
		ticketWith(formType, `password=hunter22&name=ana`, "body.password"),
	} {
		masked, found := display.ForMessage(ticket)
		require.False(t, found.Masks, "%s", ticket.Call.Body)
		require.Equal(t, ticket, masked)
	}
}

func TestMasksASecretWhereverTheTicketQuotesIt(t *testing.T) {
	t.Parallel()
	long := "hunter22-" + strings.Repeat("k", 300)
	ticket := ticketWith(jsonType, `{"password": "`+long+`", "value": "is hunter33"}`)
	ticket.Call.Query, ticket.Justification = "access_token=hunter44&page=2", "use hunter44"
	ticket.Call.FormValues = map[string]string{"new_password": "hunter33", "login": "ana"}
	ticket.Summary = &approvals.Summary{Title: "Set " + long[:100] + "…", Fields: []approvals.SummaryField{{Label: "Value", Value: "hunter33"}}}
	ticket.Preview = &approvals.Preview{
		Fields:  []approvals.SummaryField{{Label: "env[0].name", Value: `"API_KEY"`}, {Label: "env[0].value", Value: `"hunter66"`}},
		Changes: []approvals.FieldChange{{Name: "config", Old: `{"secret":"hunter77"}`, New: `{"secret":"hunter8…`}},
		Summary: &approvals.Summary{Title: "Replace hunter66"},
	}
	ticket = ticket.ForApprovers()
	texts := func(x approvals.Ticket) string {
		return fmt.Sprint(string(x.Call.Body), x.Call.Query, x.Call.FormValues, x.Justification, *x.Summary, x.ShownPreview().Fields,
			x.ShownPreview().Changes, x.ShownSummary())
	}
	before := texts(ticket)
	masked, _ := display.ForMessage(ticket)
	require.NotContains(t, texts(masked), "hunter")
	require.Contains(t, texts(masked), "login:ana")
	require.Equal(t, before, texts(ticket), "the ticket itself is unchanged")
}

func TestAnyTextIsUnchangedOrCountsAsMasked(t *testing.T) {
	t.Parallel()
	pieces := []string{"password", "name", "value", "form-data; ", ":", "=", "<", ">", "</", `"`, "'", `\`, "{", "}", "[", "]", ",", " ", "|", "\n", "\r\n", "&", "x", "ü"}
	rapid.Check(t, func(t *rapid.T) {
		body := strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 30).Draw(t, "body"), "")
		masked, found := display.ForMessage(ticketWith(rapid.SampledFrom([]string{jsonType, formType, "text/plain"}).Draw(t, "type"), body))
		require.True(t, found.Masks || string(masked.Call.Body) == body)
	})
}

func TestMasksSecretsInCommandsAndPairs(t *testing.T) {
	t.Parallel()
	const part = "--b\r\nContent-Disposition: form-data; name="
	for _, c := range [][2]string{
		{jsonType, `{"sql": "ALTER ROLE app WITH PASSWORD 'hunter22' VALID UNTIL 'infinity'"}`},
		{jsonType, `{"sql": "create user a identified with caching_sha2_password by 'hunter22'"}`},
		{"text/plain", `CREATE USER a IDENTIFIED BY "hunter22"`},
		{jsonType, `{"script": "curl -sS -u a:hunter22 'https://host/a?b=1&c=<2>'"}`},
		{"text/plain", "curl https://host \\\n  --user 'a:hunter22' -v"},
		{"text/plain", `SET PASSWORD FOR 'a'@'b' = 'hunter22' REPLACE 'hunter22'`},
		{"text/plain", `SELECT PASSWORD('hunter22')`},
		{"text/plain", `ALTER ROLE a PASSWORD $$hunter22$$`},
		{"text/plain", `ALTER USER a IDENTIFIED BY hunter22;`},
		{"text/plain", `curl https://host -u hunter22: -d amount`},
		{formType, `key=DEPLOY_TOKEN&value=hunter22`},
		{formType, `v[0][value]=hunter22&v[0][key]=DB_PASSWORD&v[1][key]=MODE&v[1][value]=on`},
		{"multipart/form-data; boundary=b", part + "\"key\"\r\n\r\nDEPLOY_TOKEN\r\n" + part + "\"value\"\r\n\r\nhunter22\r\n--b--\r\n"},
		{jsonType, `{"type": "password", "value": "hunter22"}`},
	} {
		masked, found := display.ForMessage(ticketWith(c[0], c[1]))
		require.Equal(t, strings.ReplaceAll(c[1], "hunter22", display.MaskMarker), string(masked.Call.Body))
		require.True(t, found.Masks, c[1])
	}
	masked, _ := display.ForMessage(ticketWith(jsonType, `["curl", "-u", "a:hunter22", "https://host"]`))
	require.NotContains(t, string(masked.Call.Body), "hunter22")
	for _, body := range []string{`{"run": "docker run -u 1000:1000 app"}`, `["docker", "-u", "1000:1000"]`, `{"type": "text", "value": "x"}`, `{"number": "4242424242424243"}`, `{"note": "identified by phone"}`} {
		_, found := display.ForMessage(ticketWith(jsonType, body))
		require.False(t, found.Masks, body)
	}
}

func TestCardKeepsItsLastDigitsAndItsCodeMasksNoAmount(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"card_number", "cardNumber", "number", "credit_card"} {
		ticket := ticketWith(jsonType, `{"`+name+`": "4111 1111 1111 1111", "cvc": "737", "amount": 737}`)
		ticket.Justification = "order 737, card 4111-111111111111"
		ticket.Summary = &approvals.Summary{
			Title:  "Pay 737.00 EUR with 4111 1111 1111 1111",
			Fields: []approvals.SummaryField{{Label: "Amount", Value: "737"}, {Label: "CVC", Value: "737"}},
		}
		masked, _ := display.ForMessage(ticket)
		require.JSONEq(t, `{"`+name+`": "[masked]1111", "cvc": "[masked]", "amount": 737}`, string(masked.Call.Body))
		require.Equal(t, "Pay 737.00 EUR with [masked]1111", masked.Summary.Title)
		require.Equal(t, []approvals.SummaryField{{Label: "Amount", Value: "737"}, {Label: "CVC", Value: display.MaskMarker}}, masked.Summary.Fields)
		require.Equal(t, "order 737, card [masked]1111", masked.Justification)
	}
}

func TestMasksAQuoteThatIsCutOrEscaped(t *testing.T) {
	t.Parallel()
	ticket := ticketWith(formType, `password=hunter%2622-long`)
	ticket.Summary = &approvals.Summary{Title: "Set hunt… now"}
	ticket.Justification = "sent hunter%2622-long by curl -u a:other"
	masked, _ := display.ForMessage(ticket)
	require.Equal(t, "Set [masked] now", masked.Summary.Title)
	require.Equal(t, "sent [masked] by curl -u a:[masked]", masked.Justification)
}

func TestMasksTheSecretsOfAReplacedTicket(t *testing.T) {
	t.Parallel()
	old, ticket := ticketWith(jsonType, `{"password": "hunter22"}`), ticketWith(jsonType, `{"password": "other"}`)
	ticket.Summary, ticket.Justification = &approvals.Summary{Title: "Rotate"}, "hunter22 has leaked"
	masked, _ := display.ForMessage(ticket, old)
	require.Equal(t, "[masked] has leaked", masked.Justification)
	masked, _ = display.ForMessage(ticket, approvals.Ticket{ShreddedAt: time.Unix(1, 0)})
	require.Equal(t, display.MaskMarker, masked.Justification)
	require.Equal(t, "Rotate", masked.Summary.Title)
}

func TestMasksARedactedSecretOnlyInTheRequestersTexts(t *testing.T) {
	t.Parallel()
	ticket := ticketWith(jsonType, `{"password": "hunter22"}`, "body.password")
	ticket.Justification = "rotate to hunter22"
	masked, found := display.ForMessage(ticket)
	require.Equal(t, "rotate to [masked]", masked.Justification)
	require.False(t, found.Masks)
	guess := found.Question(approvals.Question{Text: "is it hunter22?", Answer: "it is hunter22"})
	require.Equal(t, approvals.Question{Text: "is it hunter22?", Answer: "it is [masked]"}, guess, "a mask must not confirm an approver's guess")
}

func TestMasksAGuessedSecretInEveryText(t *testing.T) {
	t.Parallel()
	ticket := ticketWith(jsonType, `{"password": "hunter22"}`, display.Guessed)
	ticket.Ending = &approvals.Ending{Reason: "hunter22 has leaked"}
	masked, found := display.ForMessage(ticket)
	require.Equal(t, "[masked] has leaked", masked.Ending.Reason)
	require.False(t, found.Masks)
}
