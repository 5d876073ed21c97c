package preset_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/call/preset"
	"countersign/internal/call/request"
)

const (
	asJSON      = "application/json"
	asForm      = "application/x-www-form-urlencoded"
	asMultipart = "multipart/form-data; boundary=b"
)

// secretCase is a call to a preset, or to aws/SERVICE. line is a method and a target, or the action of an AWS JSON call.
type secretCase struct{ api, line, media, body string }

func (c secretCase) describe() (approvals.Call, preset.Operation) {
	name, service, _ := strings.Cut(c.api, "/")
	call := approvals.Call{Method: "POST", Path: "/", Body: []byte(c.body), Headers: []approvals.Header{{Name: "Content-Type", Value: c.media}}}
	if method, target, ok := strings.Cut(c.line, " "); ok {
		call.Method = method
		call.Path, call.Query, _ = strings.Cut(target, "?")
	} else {
		call.Headers = []approvals.Header{{Name: "Content-Type", Value: "application/x-amz-json-1.1"}, {Name: "X-Amz-Target", Value: "Service." + c.line}}
	}
	return call, preset.API{Preset: name, Service: service}.Describe(call, strings.Split(call.Path, "/")[1:], request.Read(call))
}

func part(name, value string) string {
	return fmt.Sprintf("--b\r\nContent-Disposition: form-data; name=%q\r\n\r\n%s\r\n--b--\r\n", name, value)
}

// In each call, "canary" must be hidden and "kept" must stay visible.
func TestSecretFieldsAreHidden(t *testing.T) {
	t.Parallel()
	var many strings.Builder
	for i := range 60 {
		fmt.Fprintf(&many, `"k%d_password":"canary",`, i)
	}
	for _, c := range []secretCase{
		{"aws/secretsmanager", "PutSecretValue", "", `{"SecretId":"kept","SecretString":"canary","ClientRequestToken":"kept"}`},
		{"aws/secretsmanager", "CreateSecret", "", `{"Name":"kept","\u0053ecretBinary":"canary","SecretString":"arn:canary"}`},
		{"aws/secretsmanager", "PutSecretValue", "", `{"SecretString":"canary"`},
		{"aws/", "PutSecretValue", "", `{"SecretString":"canary"}`},
		{"aws/ssm", "PutParameter", "", `{"Name":"kept","Type":"SecureString","Value":"canary","Tags":[{"Key":"a","Value":"kept"}]}`},
		{"aws/ssm", "PutParameter", "", `{"Name":"kept","Overwrite":true,"Value":"canary"}`},
		{"aws/ssm", "PutParameter", "", `{"Type":"String","Type":"SecureString","Value":"canary"}`},
		{"aws/kms", "Encrypt", "", `{"KeyId":"kept","Plaintext":"canary"}`},
		{"aws/iam", "POST /", asForm, "Action=CreateLoginProfile&UserName=kept&Password=canary&UserName.password=canary"},
		{"aws/iam", "GET /?Action=CreateLoginProfile&UserName=kept&Password=canary", asForm, ""},
		{"aws/elasticache", "POST /", asForm, "Action=CreateUser&UserId=kept&Passwords.member.1=canary&AuthenticationMode.Passwords.member.2=canary"},
		{"aws/sns", "POST /", asForm, "Action=CreatePlatformApplication&Attributes.entry.1.key=kept&Attributes.entry.1.value=canary"},
		{"aws/lambda", "PUT /2015-03-31/functions/f/configuration", asJSON, `{"Environment":{"Variables":{"DB_PASSWORD":"canary","GH_TOKEN":"canary","MODE":"kept"}}}`},
		{"aws/lambda", "PUT /f", asJSON, "{" + many.String() + `"a":1}`},
		{"aws/appstream", "POST /service/S/operation/CreateDirectoryConfig", "application/cbor", "\xa1oAccountPasswordfcanary"},
		{"github", "POST /repos/acme/shop/hooks", asJSON, `{"config":{"url":"kept","secret":"canary"}}`},
		{"github", "POST /credentials/revoke", asJSON, `{"credentials":["canary","canary"]}`},
		{"gitlab", "POST /api/v4/projects/1/variables", asJSON, `{"key":"kept","value":"canary"}`},
		{"gitlab", "PUT /api/v4/admin/ci/variables/KEY?value=canary&masked=kept", asJSON, ""},
		{"gitlab", "POST /api/v4/groups/1/variables", asMultipart, part("value", "canary")},
		{"gitlab", "POST /api/v4/users", asMultipart, part("password", "canary")},
		{"gitlab", "POST /api/v4/projects/1/hooks", asJSON, `{"url":"kept","token":"canary","custom_headers":[{"key":"a","value":"canary"}]}`},
		{"gitlab", "POST /api/v4/projects/1/terraform/state/prod", asJSON, `{"lineage":"kept","resources":[{"a":"canary"}]}`},
		{"gitlab", "POST /api/v4/projects/1/remote_mirrors", asForm, "enabled=kept&url=https://me:canary@example.com/a.git"},
		{"stripe", "POST /v1/apps/secrets", asForm, "name=kept&payload=canary"},
		{"stripe", "POST /v1/payment_intents", asForm, "amount=kept&payment_method_data%5Bcard%5D%5Bnumber%5D=canary"},
		{"openai", "POST /v1/responses", asJSON, `{"tools":[{"server_url":"kept","authorization":"canary","headers":{"X-A":"canary"}}]}`},
		{"anthropic", "POST /v1/messages", asJSON, `{"mcp_servers":[{"url":"kept","authorization_token":"canary"}]}`},
		{"kubernetes", "POST /apis/authentication.k8s.io/v1/tokenreviews", asJSON, `{"kind":"kept","spec":{"token":"canary"}}`},
	} {
		call, op := c.describe()
		shown, complete := display.NewRedaction(op.Redact).Call(call)
		text := shown.Query + string(shown.Body)
		require.True(t, complete, "it can be approved: %v", c)
		require.NotContains(t, fmt.Sprint(text, op), "canary", c)
		require.Equal(t, strings.Count(c.line+c.body, "kept"), strings.Count(text, "kept"), "%v: %s", c, text)
	}
}

func TestCallsWithoutASecretHideNothing(t *testing.T) {
	t.Parallel()
	for _, c := range []secretCase{
		{"aws/secretsmanager", "ListSecrets", "", `{"NextToken":"a"}`},
		{"aws/secretsmanager", "GetSecretValue", "", `{"SecretId":"db"}`},
		{"aws/ssm", "PutParameter", "", `{"Type":"String","Value":"a"}`},
		{"aws/rds", "POST /", asForm, "Action=ModifyDBInstance&ManageMasterUserPassword=true&DBInstanceIdentifier[password]=a"},
		{"aws/apigateway", "PUT /restapis/1", asJSON, `{"credentials":"arn:aws:iam::1:role/admin"}`},
		{"aws/s3", "PUT /bucket/key", asJSON, `{"password":"a"}`},
		{"gitlab", "GET /api/v4/projects/1/repository/tree?page_token=a", asJSON, ""},
		{"gitlab", "POST /api/v4/projects/1/uploads", asMultipart, part("file", `password = "a"`)},
		{"gitlab", "POST /api/v4/projects/1/remote_mirrors", asForm, "url=https://example.com/a.git"},
		{"github", "POST /acme/shop/git-receive-pack", "application/x-git-receive-pack-request", "00a1 secret"},
		{"anthropic", "POST /v1/messages", asJSON, `{"max_tokens":1,"tools":[{"input_schema":{"properties":{"password":{"type":"string"}}}}]}`},
		{"generic", "POST /users", asJSON, `{"password":"a"}`},
	} {
		_, op := c.describe()
		require.Empty(t, op.Redact, c)
	}
}

func TestMirrorWithALoginStillShowsItsDestination(t *testing.T) {
	t.Parallel()
	_, op := secretCase{"gitlab", "POST /api/v4/projects/1/remote_mirrors", asJSON, `{"url":"https://me:pw@example.com/a.git"}`}.describe()
	require.Equal(t, "https://example.com/a.git", op.Details[0].Value)
}
