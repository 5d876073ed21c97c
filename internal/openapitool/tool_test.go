package openapitool_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/openapitool"
)

const document = `
openapi: 3.0.3
info: {title: Shop, version: "1"}
paths:
  /orders/{id}:
    parameters: [{name: id, in: path, required: true, schema: {type: integer}}]
    put:
      operationId: orders.update
      parameters:
        - {name: tags, in: query, schema: {type: array, items: {type: string}}}
        - {name: only, in: query, explode: false, schema: {type: array, items: {type: string}}}
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/Order"}}}}
  /refunds:
    post:
      requestBody: {content: {application/x-www-form-urlencoded: {schema: {type: object}}}}
components:
  schemas:
    Order:
      type: object
      required: [id, total]
      properties:
        id: {type: integer, readOnly: true}
        total: {type: number, minimum: 0, exclusiveMinimum: true}
        note: {type: string, nullable: true, pattern: "(?=lookahead)"}
        parent: {$ref: "#/components/schemas/Order"}
`

var methods = []string{"GET", "POST", "PUT"}

func TestArgumentsBecomeARequest(t *testing.T) {
	t.Parallel()
	tools, err := openapitool.Load([]byte(document), openapitool.Selection{Prefix: "shop", Methods: methods})
	require.NoError(t, err)
	refund, update := tools[0], tools[1]
	require.Equal(t, []string{"shop_POST_refunds", "shop_orders_update"}, []string{refund.Name, update.Name})
	require.NotContains(t, string(update.InputSchema), "$ref")

	r, err := update.Request([]byte(`{"id":12345678901234567,"tags":["a","b"],"only":["c","d"],"body":{"total":1.50,"note":null,"parent":{}},"justification":"why"}`))
	require.NoError(t, err)
	require.Equal(t, []string{"/orders/12345678901234567", "only=c%2Cd&tags=a&tags=b", `{"total":1.50,"note":null,"parent":{}}`, "why"},
		[]string{r.Path, r.Query.Encode(), string(r.Body), r.Justification})

	r, err = refund.Request([]byte(`{"body":{"amount":5,"items":[{"id":"a"}]}}`))
	require.NoError(t, err)
	require.Equal(t, "amount=5&items%5B0%5D%5Bid%5D=a", string(r.Body))
	require.Equal(t, "application/x-www-form-urlencoded", r.Headers["Content-Type"])

	for _, bad := range []string{`{"id":1}`, `{"id":"1","body":{"total":1}}`, `{"id":1,"body":{"total":0}}`, `{"id":1,"body":{"total":1},"more":1}`} {
		_, err := update.Request([]byte(bad))
		require.Error(t, err, bad)
	}
}

func TestLoadSaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	_, err := openapitool.Load([]byte(document), openapitool.Selection{Operations: []string{"nope"}, Methods: methods})
	require.ErrorContains(t, err, `no operation "nope"`)
	_, err = openapitool.Load([]byte(document), openapitool.Selection{Operations: []string{"orders.update"}, Methods: []string{"GET"}})
	require.ErrorContains(t, err, "needs the method PUT")
	_, err = openapitool.Load([]byte(`{"swagger": "2.0"}`), openapitool.Selection{Methods: methods})
	require.ErrorContains(t, err, "not an OpenAPI 3 document")
}

func TestLoadReadsCountersignsOwnDocument(t *testing.T) {
	t.Parallel()
	own, err := os.ReadFile("../../openapi.yaml")
	require.NoError(t, err)
	tools, err := openapitool.Load(own, openapitool.Selection{Prefix: "gate", Operations: []string{"submitTicket", "listTickets"}, Methods: methods})
	require.NoError(t, err)
	r, err := tools[0].Request([]byte(`{"page_size":5}`))
	require.NoError(t, err)
	require.Equal(t, "/v1/tickets?page_size=5", r.Path+"?"+r.Query.Encode())
}
