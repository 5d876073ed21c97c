package policy_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/call/preset"
	"countersign/policy"
)

const stageForBo = "[{name: one, need: [{from: [bo], approvals: 1}]}]"

// apiUpstream returns the section upstreams. kind is a preset, or aws/SERVICE.
func apiUpstream(kind, baseURL string) string {
	name, service, isAWS := strings.Cut(kind, "/")
	text := fmt.Sprintf("upstreams:\n  - name: billing\n    preset: %s\n    base_url: %q\n", name, baseURL)
	if isAWS {
		text += "    auth: {aws: {region: eu-west-1, service: " + service + ", access_key_id: AKIA, secret_access_key: env:UPSTREAM_SECRET}}\n"
	}
	return text
}

// starter loads init's rules, after the given ones.
func starter(t *testing.T, kind, baseURL string, rules ...string) *policy.Config {
	t.Helper()
	name, service, _ := strings.Cut(kind, "/")
	s := preset.Starter{Preset: name, Service: service, Upstream: "billing", Stages: stageForBo}
	text := "rules:\n"
	for _, rule := range rules {
		text += "  - " + rule + "\n"
	}
	return parse(t, map[string]string{"upstreams": apiUpstream(kind, baseURL) + s.Settings(), "rules": text + s.Rules()})
}

// wire reads a call that is written as in HTTP: a request line, headers, an empty line and the body.
func wire(text string) approvals.Call {
	head, body, _ := strings.Cut(text, "\n\n")
	lines := strings.Split(head, "\n")
	method, target, _ := strings.Cut(lines[0], " ")
	call := approvals.Call{Upstream: "billing", Method: method, Body: []byte(body)}
	call.Path, call.Query, _ = strings.Cut(target, "?")
	for _, line := range lines[1:] {
		name, value, _ := strings.Cut(line, ": ")
		call.Headers = append(call.Headers, approvals.Header{Name: name, Value: value})
	}
	return call
}

func explainWire(c *policy.Config, text string) policy.Explanation {
	bot, _ := c.Caller("bot")
	return c.Explain(bot, "", wire(text), noon)
}

const (
	jsonBody     = "\nContent-Type: application/json\n\n"
	formBody     = "\nContent-Type: application/x-www-form-urlencoded\n\n"
	protobufBody = "\nContent-Type: application/vnd.kubernetes.protobuf\n\n"
	deployments  = "/apis/apps/v1/namespaces/prod/deployments"
	secrets      = "/api/v1/namespaces/prod/secrets" //nolint:gosec // a path
)

func target(name, body string) string {
	return "POST /\nX-Amz-Target: " + name + "\nContent-Type: application/x-amz-json-1.0\n\n" + body
}

func protobufField(number protowire.Number, parts ...string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), strings.Join(parts, "")))
}

func protobufObject(fields ...string) string { return "k8s\x00" + protobufField(2, fields...) }

func protobufName(name string) string { return protobufField(1, protobufField(1, name)) }

func gzipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err := w.Write([]byte(text))
	must(err)
	must(w.Close())
	return b.String()
}

// Each case is a call, its operation, the rule that decides it or "denied", and its title.
func TestStarterRules(t *testing.T) {
	t.Parallel()
	const fetch, push = "\nContent-Type: application/x-git-upload-pack-request", "\nContent-Type: application/x-git-receive-pack-request\n\n"
	for api, cases := range map[string][][4]string{
		"kubernetes https://cluster.internal": {
			{"GET /version", "get /version", "read"},
			{"GET /apis/apps/v1", "get /apis/apps/v1", "read"},
			{"GET " + deployments + "?watch=true", "watch deployments", "read"},
			{"GET /api/v1/namespaces/prod", "get namespaces", "read"},
			{"GET /api/v1/namespaces/secrets/pods/web/log?follow=true", "get pods/log", "read"},
			{"GET /api/v1/namespaces/prod/pods/web/exec?command=sh", "get pods/exec", "write", "Get exec of pod web in prod"},
			{"GET /api/v1/nodes/n1/proxy/run", "get nodes/proxy", "write", "Get proxy of node n1"},
			{"GET /api/v1/proxy/nodes/n1", "get nodes/proxy", "write", "Get proxy of node n1"},
			{"GET " + secrets + "/db", "get secrets", "secrets", "Get secret db in prod"},
			{"GET /api/v1/secrets/", "list secrets", "secrets", "List secrets"},
			{"GET /api/v1/watch/namespaces/prod/secrets", "watch secrets", "secrets", "Watch secrets in prod"},
			{"PATCH " + secrets + "/db?dryRun=All" + jsonBody + "{}", "patch secrets", "secrets", "Dry run: Patch secret db in prod"},
			{"POST /apis/authorization.k8s.io/v1/selfsubjectaccessreviews" + protobufBody + protobufObject(), "create selfsubjectaccessreviews", "other-reads"},
			{"POST /apis/acme.io/v1/selfsubjectaccessreviews", "create selfsubjectaccessreviews.acme.io", "write", "Create selfsubjectaccessreview"},
			{"PATCH " + deployments + "/web?dryRun=All&fieldManager=kubectl" + jsonBody + "{}", "patch deployments", "other-reads"},
			{"PATCH " + deployments + "/web?dryRun=All;x" + jsonBody + "{}", "patch deployments", "write", "Patch deployment web in prod"},
			{"PATCH " + deployments + "/web?dryrun=All" + jsonBody + "{}", "patch deployments", "write", "Patch deployment web in prod"},
			{"POST /api/v1/namespaces/prod/pods/web/proxy?dryRun=All", "create pods/proxy", "write", "Create proxy of pod web in prod"},
			{"POST /api/v1/namespaces/prod/serviceaccounts/ci/token?dryRun=All", "create serviceaccounts/token", "write", "Create token of serviceaccount ci in prod"},
			{"DELETE " + deployments + "/web?dryRun=All", "delete deployments", "other-reads"},
			{"DELETE " + deployments + "/web" + jsonBody + `{"dryRun":["All"]}`, "delete deployments", "other-reads"},
			{"DELETE " + deployments + "/web?dryRun=All" + jsonBody + `{"dryRun":["All"]}`, "delete deployments", "other-reads"},
			{"DELETE " + deployments + "/web?dryRun=All" + jsonBody + `{"propagationPolicy":"Background"}`, "delete deployments", "denied"},
			{"DELETE " + deployments + "/web" + jsonBody + `{"dryRun":["All"],"dryRun":[]}`, "delete deployments", "write", "Delete deployment web in prod"},
			{"DELETE " + deployments + "/web" + jsonBody + `{"dryRun":[]}`, "delete deployments", "write", "Delete deployment web in prod"},
			{"DELETE " + deployments, "deletecollection deployments", "write", "Delete all deployments in prod"},
			{"DELETE /api/v1/namespaces/prod", "delete namespaces", "write", "Delete namespace prod"},
			{"PUT /api/v1/namespaces/prod/finalize", "update namespaces/finalize", "write", "Update finalize of namespace prod"},
			{"PATCH /apis/networking.k8s.io/v1/namespaces/prod/ingresses/web\nContent-Type: application/apply-patch+yaml\n\n{}", "patch ingresses", "write", "Apply ingress web in prod"},
			{"POST " + deployments + jsonBody + `{"metadata":{"generateName":"web-"}}`, "create deployments", "write", "Create deployment web-… in prod"},
			{"POST " + deployments + jsonBody + `{"metadata":{"name":"a","name":"b","generateName":"c"}}`, "create deployments", "write", "Create deployment in prod"},
			{"POST " + deployments + protobufBody + protobufObject(protobufName("web")), "create deployments", "write", "Create deployment web in prod"},
			{"POST " + deployments + protobufBody + protobufObject(protobufName("first"), protobufName("last")), "create deployments", "write", "Create deployment last in prod"},
			{"POST " + deployments + protobufBody + "k8s\x00\x12\xff", "create deployments", "write", "Create deployment in prod"},
			{"POST /logs", "", "write"},
		},
		"kubernetes https://rancher.internal/k8s/clusters/c1":        {{"GET " + secrets, "list secrets", "secrets", "List secrets in prod"}},
		"kubernetes https://cluster.internal/api/v1/namespaces/prod": {{"GET /secrets/db", "get secrets", "secrets", "Get secret db in prod"}},
		"aws/dynamodb https://dynamodb.eu-west-1.amazonaws.com": {
			{target("DynamoDB_20120810.DescribeTable", `{"TableName":"orders"}`), "dynamodb:DescribeTable", "read"},
			{target("DynamoDB_20120810.Query", "{}"), "dynamodb:Query", "read"},
			{target("DynamoDB_20120810.DeleteTable", `{"TableName":"orders"}`), "dynamodb:DeleteTable", "write", "Delete table orders"},
			{target("DynamoDB_20120810.PutItem", `{"TableName":"orders"}`), "dynamodb:PutItem", "write", "Put item in table orders"},
			{target("DynamoDB_20120810.BatchWriteItem", `{"TableName":"decoy"}`), "dynamodb:BatchWriteItem", "write", "Batch write item"},
			{target("DynamoDB_20120810.DeleteTable.GetItem", "{}"), "", "write"},
			{target("DynamoDB_20120810.GetItem\nX-Amz-Target: DynamoDB_20120810.DeleteTable", "{}"), "", "write"},
			{"POST /" + formBody + "Action=GetItem", "", "write"},
			{"GET /\nX-Amz-Target: DynamoDB_20120810.DeleteTable", "", "denied"},
		},
		"aws/ec2 https://ec2.eu-west-1.amazonaws.com": {
			{"POST /\nContent-Type: application/x-www-form-urlencoded; charset=utf-8\n\nAction=DescribeInstances&Version=2016-11-15", "ec2:DescribeInstances", "read"},
			{"POST /" + formBody + "Action=TerminateInstances&InstanceId.1=i-1", "ec2:TerminateInstances", "write", "Terminate instances"},
			{"POST /" + formBody + "Action=GetPasswordData", "ec2:GetPasswordData", "secrets", "Get password data"},
			{"POST /" + formBody + "Action=DescribeInstances&Action=TerminateInstances", "", "write"},
			{target("EC2.DescribeInstances", `{"a":"&Action=TerminateInstances&"}`), "", "write"},
			{"GET /?Action=TerminateInstances&InstanceId.1=i-1", "", "denied"},
			{"GET /?x=1;%41ction=TerminateInstances", "", "denied"},
			{"GET /" + formBody + "Action=TerminateInstances", "", "denied"},
			{"POST /?Action=TerminateInstances" + formBody + "Action=DescribeInstances", "", "denied"},
		},
		"aws/sts https://sts.amazonaws.com": {
			{"POST /" + formBody + "Action=GetCallerIdentity", "sts:GetCallerIdentity", "read"},
			{"POST /" + formBody + "Action=GetSessionToken", "sts:GetSessionToken", "write", "Get session token"},
		},
		"aws/secretsmanager https://secrets.internal": {
			{target("secretsmanager.ListSecrets", "{}"), "secretsmanager:ListSecrets", "read"},
			{target("secretsmanager.GetSecretValue", `{"SecretId":"db"}`), "secretsmanager:GetSecretValue", "secrets", "Get secret value db"},
		},
		"aws/monitoring https://monitoring.eu-west-1.amazonaws.com": {
			{"POST /service/GraniteServiceVersion20100801/operation/ListMetrics\nContent-Type: application/cbor\n\n\xa0", "monitoring:ListMetrics", "read"},
		},
		"aws/lambda https://lambda.eu-west-1.amazonaws.com": {
			{"GET /2015-03-31/functions?action=x", "", "write"},
			{target("Lambda.GetFunction", "{}"), "", "write"},
		},
		"aws/s3 https://s3.eu-west-1.amazonaws.com": {
			{"GET /", "s3:ListBuckets", "read"},
			{"GET /b/?list-type=2&prefix=a%2F&delimiter=%2F&encoding-type=url", "s3:ListObjectsV2", "read"},
			{"HEAD /b/a/k", "s3:HeadObject", "read"},
			{"GET /b?session", "", "write"},
			{"POST /b/k?uploads", "s3:CreateMultipartUpload", "upload-parts"},
			{"POST /b/k?uploads\nX-Amz-Acl: public-read", "s3:CreateMultipartUpload", "write", "Create multipart upload k in b"},
			{"PUT /b/k?x-id=UploadPart&uploadId=u.1&partNumber=2\n\ndata", "s3:UploadPart", "upload-parts"},
			{"PUT /b/k?uploadId=&partNumber=2\n\ndata", "", "write"},
			{"PUT /b/k?uploadId=u&partNumber=x\n\ndata", "", "write"},
			{"PUT /b/k?uploadId=u&partNumber=2&acl", "", "write"},
			{"PUT /b/k?partNumber%26uploadId", "", "write"},
			{"PUT /b/k?uploadId=u&partNumber=2\nX-Amz-Copy-Source: other/k", "s3:UploadPartCopy", "write", "Upload part copy k in b"},
			{"DELETE /b/k?uploadId=u", "s3:AbortMultipartUpload", "upload-parts"},
			{"DELETE /b/k?uploadId", "", "write"},
			{"POST /b/a/k?uploadId=u", "s3:CompleteMultipartUpload", "write", "Complete multipart upload a/k in b"},
			{"POST /b?delete", "s3:DeleteObjects", "write", "Delete objects in b"},
			{"PUT /b?policy", "s3:PutBucketPolicy", "write", "Put bucket policy b"},
			{"GET /?Action=CreateUser", "", "denied"},
		},
		"aws/s3 https://b.s3.eu-west-1.amazonaws.com": {{"DELETE /k", "s3:DeleteObject", "write", "Delete object k in b"}},
		"github https://api.github.com": {
			{"GET /repos/acme/shop/issues", "", "read"},
			{"GET /repos/acme/shop/secret-scanning/alerts", "secretScanning.alerts", "secrets", "Read leaked secrets of acme/shop"},
			{"GET /repositories/42/secret-scanning/alerts/1", "secretScanning.alerts", "secrets", "Read leaked secrets of 42"},
			{"DELETE /repos/acme/shop", "repos.delete", "write", "Delete repository acme/shop"},
			{"DELETE /repos/acme/shop/git/refs/heads%2Fmain", "git.deleteRef", "write", "Delete heads/main in acme/shop"},
			{"POST /graphql" + jsonBody + `{"query":"{viewer{login}}"}`, "graphql.query", "other-reads"},
			{"POST /graphql" + jsonBody + `{"query":"{repository{tempCloneToken}}"}`, "graphql.query", "other-reads"},
			{"POST /graphql" + jsonBody + `{"query":"{repository{a:,#\n\u0074empCloneToken}}"}`, "graphql.query", "write"},
			{"POST /graphql" + jsonBody + `{"query":"mutation{a}"}`, "graphql.mutation", "write"},
			{"POST /graphql" + jsonBody + `{"id":"7"}`, "", "write"},
			{"POST /acme/shop.git/git-upload-pack" + fetch + "\nContent-Encoding: gzip\n\n" + gzipped("0014command=fetch"), "git.fetch", "other-reads"},
			{"POST /repos/acme/git-upload-pack" + fetch, "repos.update", "write", "Update repository acme/git-upload-pack"},
			{"POST /acme/shop/git-receive-pack" + push + "0000", "git.push", "other-reads"},
			{"POST /acme/shop/git-receive-pack" + push + "00a1…", "git.push", "write", "Push to acme/shop"},
		},
		"github https://code.internal/api/v3": {{"PUT /repos/acme/shop/pulls/7/merge", "pulls.merge", "write", "Merge pull request #7 in acme/shop"}},
		"gitlab https://gitlab.com": {
			{"GET /api/v4/projects/42", "", "read"},
			{"GET /api/v4/projects/acme%2Fshop/variables.json", "variables.show", "secrets", "Read CI variables of projects/acme/shop"},
			{"GET /api/v4/admin/ci/variables/TOKEN", "variables.show", "secrets", "Read CI variables of admin/ci"},
			{"GET /api/graphql?query=%7Ba%7D", "", "write"},
			{"DELETE /api/v4/projects/acme%2Fshop", "projects.remove", "write", "Delete project acme/shop"},
			{"POST /acme/sub/shop.git/git-upload-pack" + fetch + "\nContent-Encoding: gzip\n\n" + gzipped("0014command=fetch"), "git.fetch", "other-reads"},
			{"POST /api/v4/projects/1/repository/files/a.git/git-upload-pack" + fetch, "", "write"},
			{"GET /api/v4/user?sudo=root", "", "denied"},
			{"GET /api/v4/user?sudo[]=root", "", "denied"},
			{"POST /api/v4/projects" + formBody + "name=a&sud%6f=root", "", "denied"},
			{"POST /api/v4/projects" + jsonBody + `{"\u0073udo":"root"}`, "", "denied"},
			{"POST /api/v4/projects\nContent-Type: multipart/form-data; boundary=b\n\n--b\r\nContent-Disposition: form-data; name=\"sudo\"\r\n\r\nroot\r\n--b--\r\n", "", "denied"},
			{"POST /api/v4/projects" + jsonBody + `{"description":"sudo=root","a":{"sudo":1}}`, "", "write"},
		},
		"gitlab https://code.internal/gitlab/api/v4": {{"GET /groups/1/variables", "variables.show", "secrets", "Read CI variables of groups/1"}},
		"stripe https://api.stripe.com": {
			{"GET /v1/charges", "", "read"},
			{"GET /v1/payment_intents", "clientSecrets.read", "secrets", "Read payment intents and their client secrets"},
			{"GET /v1/setup_intents/seti_1", "clientSecrets.read", "secrets", "Read setup intents and their client secrets"},
			{"GET /v1/checkout/sessions/cs_1", "clientSecrets.read", "secrets", "Read session cs_1 and its client secret"},
			{"GET /v1/events", "clientSecrets.read", "secrets", "Read events, which can have client secrets"},
			{"GET /v1/charges?expand%5B0%5D=data.payment_%69ntent", "clientSecrets.read", "secrets"},
			{"GET /v1/invoices/in_1" + formBody + "expand[]=confirmation_secret", "clientSecrets.read", "secrets"},
			{"GET /v1/charges?expand[]=data.customer&payment_intent=pi_1", "", "read"},
			{"GET /v1/checkout/sessions/cs_1/line_items", "", "read"},
			{"GET /v1/issuing/cards/ic_1?expand[]=number", "issuing.cards.retrieve", "secrets", "Read card ic_1"},
			{"POST /v1/charges/ch_1/refunds", "refunds.create", "write", "Refund charge ch_1"},
		},
		"openai https://api.openai.com/v1":    {{"POST /chat/completions", "chat.completions.create", "write", "Create chat completion"}},
		"anthropic https://api.anthropic.com": {{"POST /v1/messages/count_tokens", "messages.countTokens", "other-reads"}},
		"generic https://billing.internal":    {{"GET /chat.delete", "", "write"}, {"HEAD /a", "", "write"}, {"OPTIONS /a", "", "write"}},
	} {
		t.Run(api, func(t *testing.T) {
			t.Parallel()
			kind, baseURL, _ := strings.Cut(api, " ")
			c := starter(t, kind, baseURL)
			require.Empty(t, c.Warnings())
			for _, want := range cases {
				e := explainWire(c, want[0])
				got := [4]string{want[0], e.Operation, e.Plan.Rule}
				if e.Plan.Action == approvals.ActionDeny {
					got[2] += "denied"
				}
				if e.Summary != nil {
					got[3] = e.Summary.Title
				}
				if got != want {
					t.Errorf("got  %q\nwant %q\n%s", got, want, e.Plan.Reason)
				}
			}
		})
	}
}

func TestStricterRulesCoverWhatAnOperationIncludes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ kind, operation, call, why string }{
		{"kubernetes", "delete pods", "DELETE /api/v1/namespaces/prod/pods", "deletecollection pods includes"},
		{"kubernetes", "delete pods", "POST /api/v1/namespaces/prod/pods/web/eviction", "create pods/eviction includes"},
		{"kubernetes", "delete deployments.apps", "DELETE " + deployments + "/web", "delete deployments includes"},
		{"kubernetes", "delete certificates", "DELETE /apis/cert-manager.io/v1/certificates/a", "includes"},
		{"aws/s3", "s3:DeleteObject", "POST /b?delete", "s3:DeleteObjects includes"},
		{"aws/s3", "s3:putobject", "PUT /b/k\nX-Amz-Copy-Source: a/k", "s3:CopyObject includes"},
		{"aws/s3", "s3:DeleteObject", "DELETE /b/k?unknown", "unknown"},
		{"aws/dynamodb", "dynamodb:Delete*", target("DynamoDB_20120810.TransactWriteItems", "{}"), "dynamodb:DeleteItem"},
		{"aws/ec2", "ec2:Terminate*", "POST /" + formBody + "Action=A&Action=B", "unknown"},
	} {
		load := func(first, second string) *policy.Config {
			return parse(t, map[string]string{"upstreams": apiUpstream(c.kind, "https://api.internal"), "rules": fmt.Sprintf(
				"rules:\n  - {name: named, match: {operation: %q}, %s}\n  - {name: rest, match: {}, %s}\n", c.operation, first, second)})
		}
		e := explainWire(load("action: deny", "action: allow"), c.call)
		require.Equal(t, "named", e.Plan.Rule, c.call)
		require.Contains(t, e.Steps[0].Why, c.why)
		require.Equal(t, "rest", explainWire(load("action: allow", "stages: "+stageForBo), c.call).Plan.Rule, "an allow rule matches only the name")
		require.Equal(t, "rest", explainWire(load("stages: "+stageForBo, "action: deny"), c.call).Plan.Rule, "a denial is not lifted")
	}
}

func TestAnIncludedOperationNeverWeakensAnotherRule(t *testing.T) {
	t.Parallel()
	const batch = "D.BatchWriteItem"
	puts := "{name: puts, match: {operation: dynamodb:PutItem}, stages: " + stageForBo + "}"
	for want, later := range map[string]string{
		"deletes": "{name: deletes, match: {operation: dynamodb:DeleteItem}, action: deny}",
		"batches": "{name: batches, match: {operation: dynamodb:BatchWriteItem}, stages: [{name: two, need: [{from: [security], approvals: 2}]}]}",
		"puts":    `{name: allowed, match: {operation: "dynamodb:Batch*"}, action: allow}`,
	} {
		require.Equal(t, want, explainWire(starter(t, "aws/dynamodb", "https://tables.internal", puts, later), target(batch, "{}")).Plan.Rule)
	}
}

func TestARuleTellsTablesApart(t *testing.T) {
	t.Parallel()
	c := starter(t, "aws/dynamodb", "https://tables.internal",
		`{name: scratch, match: {operation: "dynamodb:Delete*", reads: false, when: 'body.TableName == "scratch"'}, action: allow}`)
	require.Equal(t, "scratch", explainWire(c, target("D.DeleteTable", `{"TableName":"scratch"}`)).Plan.Rule)
	require.Equal(t, "write", explainWire(c, target("D.DeleteTable", `{"TableName":"orders"}`)).Plan.Rule)
	steps := explainWire(c, target("D.CreateTable", `{"TableName":"scratch"}`)).Steps
	require.Equal(t, "the operation is dynamodb:CreateTable, the rule requires dynamodb:Delete*", steps[0].Why)
	require.Contains(t, steps[1].Why, "requires a read")
}

func TestMistakesInOperationsAreReported(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ kind, first, second, want string }{
		{"github", "operation: repos.delte", "", `did you mean "repos.delete"`},
		{"aws/s3", "operation: s3:ListBucket", "", `no operation "s3:ListBucket"`},
		{"aws/monitoring", `operation: "cloudwatch:*"`, "", "monitoring:"},
		{"aws/lambda", `operation: "lambda:Delete*"`, "", "match methods and path"},
		{"generic", `operation: "*"`, "", "no preset names the operations"},
		{"kubernetes", "operation: remove pods", "", `no operation "remove pods"`},
		{"kubernetes", "operation: delete deployment", "", "not a plural"},
		{"kubernetes", "operation: []", "", "operation is empty"},
		{"kubernetes", "reads: null", "", "reads"},
		{"kubernetes", `operation: "delete *"`, "operation: [delete pods, Delete secrets]", `rule "second" can never match`},
		{"generic", "reads: true", "reads: true, path: /a", `rule "second" can never match`},
	} {
		rules := fmt.Sprintf("rules:\n  - {name: first, match: {%s}, action: deny}\n  - {name: second, match: {%s}, action: allow}\n", c.first, c.second)
		require.ErrorContains(t, problems(t, sections(map[string]string{"upstreams": apiUpstream(c.kind, "https://api.internal"), "rules": rules})), c.want)
	}
}

func TestSecretValuesAreHiddenUnderEveryRule(t *testing.T) {
	t.Parallel()
	const object = `{"metadata":{"name":"db","annotations":{"kubectl.kubernetes.io/last-applied-configuration":"{\"data\":\"canary\"}"}},` +
		`"data":{"password":"canary"},"stringData":{"user":"canary"}}`
	inProtobuf := "POST " + secrets + protobufBody + protobufObject(protobufName("db"), protobufField(2, protobufField(1, "password"), protobufField(2, "canary")))
	for _, rule := range []string{"action: allow", "action: deny", "stages: " + stageForBo, "redact: [body.data], stages: " + stageForBo} {
		c := starter(t, "kubernetes", "https://api.internal", "{name: mine, match: {caller: bot, methods: [POST, PUT, PATCH]}, "+rule+"}")
		for _, call := range []string{
			"POST " + secrets + jsonBody + object,
			"PUT " + secrets + "/sh.helm.release.v1.web.v1" + jsonBody + `{"type":"helm.sh/release.v1","data":{"release":"canary"}}`,
			"PATCH " + secrets + "/db\nContent-Type: application/strategic-merge-patch+json\n\n" + object,
			"PATCH " + secrets + "/db\nContent-Type: application/json-patch+json\n\n" + `[{"op":"add","path":"/data/a","value":"canary"}]`,
			"PATCH " + secrets + "/db\nContent-Type: application/apply-patch+yaml\n\n" + object,
			"PATCH " + secrets + "/db\nContent-Type: application/apply-patch+yaml\n\ndata:\n  a: canary\n",
			"POST " + secrets + jsonBody + `{"kind":"SecretList","items":[` + object + `]}`,
			inProtobuf,
		} {
			e := explainWire(c, call)
			shown, complete := display.NewRedaction(e.Plan.Redact).Call(wire(call))
			require.True(t, complete, call)
			require.NotContains(t, fmt.Sprintf("%s %+v", shown.Body, e.Summary), "canary", call)
			require.Equal(t, rule == "action: deny", e.Plan.Action == approvals.ActionDeny, call)
			require.True(t, c.ResultIsSecret(approvals.Ticket{Call: wire(call)}))
		}
	}
	c := starter(t, "kubernetes", "https://api.internal")
	summary := explainWire(c, inProtobuf).Summary
	require.Equal(t, "Create secret db in prod", summary.Title)
	require.Equal(t, []approvals.SummaryField{{Label: "Type", Value: "Opaque"}, {Label: "Keys", Value: "password"}}, summary.Fields)
	require.Empty(t, explainWire(c, "POST /api/v1/namespaces/prod/configmaps"+jsonBody+object).Plan.Redact)

	c = starter(t, "kubernetes", "https://api.internal",
		`{name: own, match: {methods: [DELETE], path: "`+secrets+`/{name}"}, preview: {path: "`+secrets+`/{name}"}, stages: `+stageForBo+"}",
		`{name: other, match: {methods: [DELETE]}, preview: {path: "`+secrets+`"}, stages: `+stageForBo+"}")
	for call, response := range map[string]string{"DELETE " + secrets + "/db": object, "DELETE /api/v1/namespaces/prod": `{"items":[` + object + `]}`} {
		preview := fmt.Sprintf("%+v", c.ReadPreview(approvals.Ticket{Caller: "bot", Call: wire(call), Plan: explainWire(c, call).Plan}, []byte(response)))
		require.Contains(t, preview, "password")
		require.NotContains(t, preview, "canary")
	}
}

func TestRedactionAppliesToTitlesAndCanMakeACallUnapprovable(t *testing.T) {
	t.Parallel()
	c := starter(t, "kubernetes", "https://api.internal", "{name: mine, match: {methods: [POST]}, redact: [body.metadata], stages: "+stageForBo+"}")
	require.Equal(t, "Create deployment in prod", explainWire(c, "POST "+deployments+jsonBody+`{"metadata":{"name":"web"}}`).Summary.Title)
	denied := explainWire(c, "POST "+deployments+protobufBody+protobufObject(protobufName("web"))).Plan
	require.Equal(t, approvals.ActionDeny, denied.Action)
	require.Contains(t, denied.Reason, "no one could approve")
	waiting := approvals.Ticket{Caller: "bot", CreatedAt: noon, Call: wire("POST " + deployments + protobufBody + protobufObject())}
	require.Equal(t, approvals.ActionApprove, c.Today(waiting).Action, "a new redaction does not end a ticket")
}

func TestMoneyUsesStripesUnitsOnAStripeUpstream(t *testing.T) {
	t.Parallel()
	for kind, want := range map[string]string{"stripe": "500 MGA 5.00 ISK 5.00 UGX 500 JPY", "generic": "5.00 MGA 500 ISK 500 UGX 500 JPY"} {
		c := starter(t, kind, "https://api.internal", `{name: mine, match: {methods: [POST]}, stages: `+stageForBo+
			`, summary: {title: "{{ money(500, 'mga') }} {{ money(500, 'isk') }} {{ money(form.amount, form.currency) }} {{ money(500, 'jpy') }}"}}`)
		require.Equal(t, want, explainWire(c, "POST /v1/refunds"+formBody+"amount=500&currency=ugx").Summary.Title)
	}
}

func TestAMalformedSecretIsHiddenToo(t *testing.T) {
	t.Parallel()
	c := starter(t, "kubernetes", "https://api.internal")
	shown := func(call string) string {
		e := explainWire(c, call)
		out, complete := display.NewRedaction(e.Plan.Redact).Call(wire(call))
		require.True(t, complete, call)
		return fmt.Sprintf("%s %+v %v", out.Body, e.Summary, e.Plan.Redact)
	}
	for _, body := range []string{
		`{"metadata":{"annotations":{"kubernetes.io/change-cause":"kubectl patch canary"}}}`, `{"metadata":{"annotations":"canary"}}`,
		`{"stringData":"canary"}`, `{"stringData":[{"a":"canary"}]}`, `{"string_data":{"a":"canary"}}`, `{"data":{},"data":"canary"}`,
		`{"metadata":{"stringData":{"a":"canary"}}}`, `{"spec":{"a":"canary"}}`, `["canary"]`, `"canary"`, `{"data a":"canary"}`,
		`{"metadata":{"annotations a":"canary"}}`,
	} {
		require.NotContains(t, shown("POST "+secrets+jsonBody+body), "canary", body)
	}
	for _, path := range []string{"/api/v1/namespaces/prod/Secrets", "/api/v1/namespaces/prod/configmaps", "/secrets"} {
		require.NotContains(t, shown("POST "+path+jsonBody+`{"kind":"Secret","stringData":{"a":"canary"}}`), "canary", path)
	}
	require.NotContains(t, shown("PATCH /api/v1/namespaces/prod/Secrets/db"+jsonBody+`{"data":{"a":"canary"}}`), "canary")
	ordinary := shown("POST " + secrets + jsonBody + `{"metadata":{"name":"db","creationTimestamp":null,"labels":{"app":"web"},` +
		`"annotations":{"kubernetes.io/service-account.name":"admin"}},"data":{"password":"canary"}}`)
	for _, want := range []string{`"app":"web"`, `"password":"[redacted]"`, "Service account Value:admin"} {
		require.Contains(t, ordinary, want)
	}
}

func TestStripeStarterSuggestsRetriesThatLoad(t *testing.T) {
	t.Parallel()
	settings := preset.Starter{Preset: "stripe"}.Settings()
	require.Contains(t, settings, "add 503 to retry_on")
	followed := strings.NewReplacer("# idempotent", "idempotent", "[401,", "[503, 401,").Replace(settings)
	require.True(t, parse(t, map[string]string{"upstreams": apiUpstream("stripe", "https://api.stripe.com") + followed}).Upstreams[0].Idempotent)
}
