package repeat_test

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/repeat"
)

func submission(method, target, contentType, body string, headers ...approvals.Header) approvals.Submission {
	path, query, _ := strings.Cut(target, "?")
	return approvals.Submission{Caller: "bot", Call: approvals.Call{
		Upstream: "api", Method: method, Path: path, Query: query, Body: []byte(body),
		Headers: append(headers, approvals.Header{Name: "Content-Type", Value: contentType}),
	}}
}

// The values are those that commit 5142a22 stores.
func TestIdentityMatchesStoredRows(t *testing.T) {
	t.Parallel()
	id := repeat.Identify(submission("POST", "/refunds?a=1", "text/plain", "amount=5", approvals.Header{Name: "X-Request-Id", Value: "r"}), "stripe")
	require.Equal(t, "aab5cd7ea327d4e6ea71fd984d53d6a7f7114d617fe6996694f6afc10b12e657", hex.EncodeToString(id.Bucket[:]))
	require.Equal(t, "e282e8a4a8378317e995332c2e72d03a4229993e9dde165aa4645ec0d747cd7d", hex.EncodeToString(id.Digest[:]))
}

func TestIdentityIgnoresAWSTokens(t *testing.T) {
	t.Parallel()
	const form, json = "application/x-www-form-urlencoded; charset=utf-8", "application/x-amz-json-1.1"
	for name, c := range map[string]struct {
		method, target, contentType, header, body string
		ignored                                   bool
	}{
		"Form":         {"POST", "/", form, "", "Action=RunInstances&ClientToken=@&MinCount=1", true},
		"OperationID":  {"POST", "/", form, "", "Action=UpdateStackSet&OperationId=@", true},
		"Unmarked":     {"POST", "/", form, "", "Action=CreateStack&ClientRequestToken=@", true},
		"JSON":         {"POST", "/", json, "X-Amz-Target: secretsmanager.CreateSecret", `{"Name":{"a":[1]}, "ClientRequestToken" : "@","b":2}`, true},
		"REST":         {"POST", "/clusters", "application/json", "", `{"clientRequestToken":"@"}`, true},
		"PUT":          {"PUT", "/backup-jobs", "application/json", "", `{"IdempotencyToken":"@"}`, true},
		"GreedyPATCH":  {"PATCH", "/userSettings/arn%3Aaws/a/b", "application/json", "", `{"clientToken":"@"}`, true},
		"XML":          {"POST", "/v20180820/jobs", "application/xml", "", `<Job><A>1</A><ClientRequestToken>@</ClientRequestToken></Job>`, true},
		"CBOR":         {"POST", "/service/ComputeOptimizerAutomationService/operation/StartAutomationEvent", "application/cbor", "", "\xa1\x6bclientToken\x78\x24@", true},
		"Query":        {"DELETE", "/assets/1?clientToken=@&force=true", "", "", "", true},
		"Header":       {"PUT", "/bucket/a/b?renameObject", "", "X-Amz-Client-Token: @", "", true},
		"Target":       {"POST", "/", form, "", "Action=StopStackSetOperation&OperationId=@", false},
		"MarkedTarget": {"POST", "/", json, "X-Amz-Target: AmazonAthena.StopQueryExecution", `{"QueryExecutionId":"@"}`, false},
		"NoSuchToken":  {"POST", "/", json, "X-Amz-Target: DynamoDB_20120810.PutItem", `{"ClientRequestToken":"@"}`, false},
		"NestedJSON":   {"POST", "/", json, "X-Amz-Target: secretsmanager.CreateSecret", `{"Item":{"ClientRequestToken":"@"}}`, false},
		"NestedXML":    {"POST", "/v20180820/jobs", "application/xml", "", `<A><B><ClientRequestToken>@</ClientRequestToken></B></A>`, false},
		"OtherField":   {"POST", "/", form, "", "Action=RunInstances&Tag.1.ClientToken=@", false},
		"S3Object":     {"PUT", "/bucket/a.json", "application/json", "", `{"ClientToken":"@"}`, false},
		"S3Metadata":   {"PUT", "/bucket/a", "", "X-Amz-Meta-Client-Token: @", "", false},
		"LambdaInvoke": {"POST", "/2015-03-31/functions/f/invocations", "application/json", "", `{"ClientToken":"@"}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			identify := func(token, preset string) repeat.Identity {
				s := submission(c.method, strings.ReplaceAll(c.target, "@", token), c.contentType, strings.ReplaceAll(c.body, "@", token))
				if name, value, found := strings.Cut(c.header, ": "); found {
					s.Call.Headers = append(s.Call.Headers, approvals.Header{Name: name, Value: strings.ReplaceAll(value, "@", token)})
				}
				before := repeat.Identify(s, "")
				id := repeat.Identify(s, preset)
				require.Equal(t, before, repeat.Identify(s, ""), "the call that is sent keeps its token")
				return id
			}
			a, b := identify("0b5e2f6a-8c1d-4e3f-9a7b-5c6d7e8f9a01", "aws"), identify("terraform-2026030212000000000000000a", "aws")
			require.Equal(t, c.ignored, a.Digest == b.Digest && a.Bucket == b.Bucket)
			require.Equal(t, c.ignored, a.Token != b.Token)
			require.Equal(t, c.ignored, repeat.KeyOfClient("", "", a) == repeat.GeneratedKey)
			require.NotEqual(t, identify("order-1", "aws").Digest, identify("order-2", "aws").Digest, "the program's own tokens")
			require.NotEqual(t, identify("one", "generic").Digest, identify("two", "generic").Digest)
		})
	}
}

func TestUUIDIsGeneratedOnlyByAnSDKThatMakesThem(t *testing.T) {
	t.Parallel()
	const uuid, python = "0b5e2f6a-8c1d-4e3f-9a7b-5c6d7e8f9a0b", "Stripe/v1 PythonBindings/11.4.0"
	for _, c := range []struct {
		key, client string
		want        repeat.Key
	}{
		{uuid, python, repeat.GeneratedKey},
		{uuid, "Stripe/v1 .NetBindings/47.0.0", repeat.GeneratedKey},
		{uuid, "Stripe/v1 NodeBindings/18.0.0", repeat.ChosenKey},
		{uuid, "Stripe/v1 GoBindings/82.0.0", repeat.ChosenKey},
		{uuid, "curl/8.5.0", repeat.ChosenKey},
		{"8ba60458-900b-91c8-dd2c-7a4aee18c53e", "Stripe/v1 PythonBindings/15.3.1", repeat.GeneratedKey},
		{"order-" + uuid, python, repeat.ChosenKey},
		{"", python, repeat.NoKey},
		{"stainless-node-retry-" + uuid, "OpenAI/JS 5.0.0", repeat.GeneratedKey},
		{"stripe-node-retry-" + uuid, "Stripe/v1 NodeBindings/18.0.0", repeat.GeneratedKey},
		{"1772452800000000000_Ab-c_1", "Stripe/v1 GoBindings/82.0.0", repeat.GeneratedKey},
	} {
		for _, preset := range []string{"stripe", ""} {
			require.Equal(t, c.want, repeat.KeyOfClient(c.key, c.client, repeat.Identity{Preset: preset}), "%+v", c)
		}
	}
}

func TestEffectOf(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]repeat.Effect{
		"GET /a": repeat.Reads, "HEAD /a": repeat.Reads, "POST /a.git/git-upload-pack": repeat.Reads,
		"PUT /a": repeat.Sets, "PATCH /a": repeat.Sets, "DELETE /a": repeat.Sets, "POST /a.git/git-receive-pack": repeat.Sets,
		"POST /refunds": repeat.Adds,
	} {
		method, path, _ := strings.Cut(line, " ")
		require.Equal(t, want, repeat.EffectOf(approvals.Call{Method: method, Path: path}), line)
	}
}
