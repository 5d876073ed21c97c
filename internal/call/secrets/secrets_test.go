package secrets_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"countersign/approvals"
	"countersign/internal/call/secrets"
)

const (
	jsonType = "application/json"
	formType = "application/x-www-form-urlencoded"
)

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
		masked, found := secrets.Mask(ticketWith(c[0], c[1]))
		require.Equal(t, strings.ReplaceAll(c[1], "hunter22", secrets.Marker), string(masked.Call.Body))
		require.True(t, found.Masks, c[1])
	}
	masked, _ := secrets.Mask(ticketWith("application/yaml", "tls:\n  private_key: |\n    one\n\n    two\n  host: db\n"))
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
		masked, _ := secrets.Mask(approvals.Ticket{Call: approvals.RunRequest{Command: []string{"sh", "-c", script}}.Call("deploy")})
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
		masked, found := secrets.Mask(ticket)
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
	ticket.Callback = &approvals.Callback{URL: "https://ci.example/hook?token=hunter55"}
	ticket.Summary = &approvals.Summary{Title: "Set " + long[:100] + "…", Fields: []approvals.SummaryField{{Label: "Value", Value: "hunter33"}}}
	ticket.Preview = &approvals.Preview{
		Fields:  []approvals.SummaryField{{Label: "env[0].name", Value: `"API_KEY"`}, {Label: "env[0].value", Value: `"hunter66"`}},
		Changes: []approvals.FieldChange{{Name: "config", Old: `{"secret":"hunter77"}`, New: `{"secret":"hunter8…`}},
		Summary: &approvals.Summary{Title: "Replace hunter66"},
	}
	ticket = ticket.ForApprovers()
	texts := func(x approvals.Ticket) string {
		return fmt.Sprint(string(x.Call.Body), x.Call.Query, x.Call.FormValues, x.Justification, *x.Callback, *x.Summary, x.ShownPreview().Fields,
			x.ShownPreview().Changes, x.ShownSummary())
	}
	before := texts(ticket)
	masked, _ := secrets.Mask(ticket)
	require.NotContains(t, texts(masked), "hunter")
	require.Contains(t, texts(masked), "login:ana")
	require.Equal(t, before, texts(ticket), "the ticket itself is unchanged")
}

func TestAnyTextIsUnchangedOrCountsAsMasked(t *testing.T) {
	t.Parallel()
	pieces := []string{"password", "name", "value", "form-data; ", ":", "=", "<", ">", "</", `"`, "'", `\`, "{", "}", "[", "]", ",", " ", "|", "\n", "\r\n", "&", "x", "ü"}
	rapid.Check(t, func(t *rapid.T) {
		body := strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 30).Draw(t, "body"), "")
		masked, found := secrets.Mask(ticketWith(rapid.SampledFrom([]string{jsonType, formType, "text/plain"}).Draw(t, "type"), body))
		require.True(t, found.Masks || string(masked.Call.Body) == body)
	})
}
