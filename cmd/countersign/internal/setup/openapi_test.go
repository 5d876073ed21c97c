package setup

import (
	"os"
	"path/filepath"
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
	rules, skipped, err := draftRules(file, "")
	require.NoError(t, err)
	require.Equal(t, []string{"POST /orders/{id}:cancel", "DELETE /orders/{other}"}, skipped)
	require.Len(t, rules, 4)
	require.Equal(t, "/v1/orders/~all", rules[1].Path)
	require.Equal(t, []string{"write-2", "/v1/orders/{order_id}", "Delete body an order"}, []string{rules[2].Name, rules[2].Path, rules[2].Title})
	require.Equal(t, []approvals.SummaryField{{Label: "in", Value: "body['in']"}, {Label: "amount", Value: "body.amount"}}, rules[3].Fields)
	require.Equal(t, "/refunds", callPath("/v1", "/v1", "/refunds"))

	api, err := ParseUpstream("s3=https://s3.eu-west-1.amazonaws.com", "", func(string) string { return "set" })
	require.NoError(t, err)
	files, err := (&installation{Options: Options{Listen: "127.0.0.1:8080", DataDir: "data"}, API: api, Rules: rules}).render()
	require.NoError(t, err)
	config, err := policy.ParseUnresolved(ConfigFile, []byte(files[ConfigFile]))
	require.NoError(t, err)
	require.Empty(t, config.Warnings())
}
