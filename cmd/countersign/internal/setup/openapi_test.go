package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

func TestDraftedRulesLoad(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "api.yaml")
	require.NoError(t, os.WriteFile(file, []byte(`openapi: 3.1.0
servers: [{url: "https://shop.example/v1"}]
paths:
  /orders/{order-id}:
    get: {summary: Read}
    delete: {operationId: write, summary: "Delete {{ body }} an order"}
  /orders/{other}: {delete: {}}
  /orders/~all: {delete: {}}
  /orders/{id}:cancel: {post: {}}
  /loop: {put: {requestBody: {$ref: "#/components/loop"}}}
  /refunds:
    post:
      summary: Refund
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/refund"}}}}
components:
  loop: {$ref: "#/components/loop"}
  refund:
    required: [in, password]
    properties: {amount: {type: integer}, in: {type: string}, password: {type: string}}
`), 0o600))
	api, err := ParseUpstream("s3=https://s3.eu-west-1.amazonaws.com", "", func(string) string { return "set" })
	require.NoError(t, err)
	var out strings.Builder
	in := &installation{Options: Options{Listen: "127.0.0.1:8080", DataDir: "data", OpenAPI: file, Stdout: &out}, API: api}
	in.Operations = []string{"POST *"}
	require.NoError(t, in.draftRules())
	require.Len(t, in.Rules, 2)
	in.Operations = nil
	require.NoError(t, in.draftRules())
	require.Contains(t, out.String(), `"DELETE /orders/{other}" shares the rule write-2`)
	require.Len(t, in.Rules, 5)
	require.Equal(t, "/v1/orders/~all", in.Rules[1].Path)
	require.Equal(t, []approvals.SummaryField{{Label: "in", Value: "body['in']"}, {Label: "amount", Value: "body.amount"}}, in.Rules[4].Fields)

	files, err := in.render()
	require.NoError(t, err)
	config, err := policy.ParseUnresolved(ConfigFile, []byte(files[ConfigFile]))
	require.NoError(t, err)
	require.Empty(t, config.Warnings())
}
