package openapitool

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const nullDocument = `
openapi: 3.0.3
paths:
  /orders/{id}:
    parameters: [{name: id, in: path, required: true, schema: {type: integer}}]
    post:
      operationId: update
      parameters:
        - {name: limit, in: query, schema: {type: integer}}
        - {name: mode, in: query, required: true, schema: {type: string, default: fast}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [total]
              properties:
                total: {type: number}
                count: {type: integer}
                note: {type: string, nullable: true}
                labels: {type: object, additionalProperties: {type: string}}
                lines: {type: array, items: {type: object, properties: {sku: {type: string, enum: [a]}}}}
                payer:
                  oneOf:
                    - {type: object, required: [iban], properties: {iban: {type: string}, name: {type: string}}}
                    - {type: object, required: [card], properties: {card: {type: string}, name: {type: string, nullable: true}, cvc: {type: string}}}
    patch:
      operationId: patch
      requestBody:
        content:
          application/merge-patch+json: {schema: {type: object, properties: {count: {type: integer}}}}
`

func TestNullMeansAbsent(t *testing.T) {
	t.Parallel()
	set := load(t, write(t, nullDocument), Options{})
	const target = "/orders/1?mode=fast"
	for arguments, want := range map[string]string{
		`{"id":1,"limit":null,"mode":null,"justification":null,"body":null}`:      target,
		`{"id":1,"body":{"total":1.50,"count":null,"note":null}}`:                 target + isJSON + `{"total":1.50,"note":null}`,
		`{"id":1,"body":{"total":1,"lines":[{"sku":null}]}}`:                      target + isJSON + `{"total":1,"lines":[{}]}`,
		`{"id":1,"body":{"total":1,"payer":{"card":"c","name":null,"cvc":null}}}`: target + isJSON + `{"total":1,"payer":{"card":"c","name":null}}`,
		`{"id":null}`:                                     "missing property 'id'",
		`{"id":1,"body":{"total":null}}`:                  "body: missing property 'total'",
		`{"id":1,"body":{"total":1,"lines":[null]}}`:      "body.lines.0: got null, want object",
		`{"id":1,"body":{"total":1,"labels":{"a":null}}}`: "body.labels.a: got null, want string",
	} {
		require.Equal(t, want, call(set, "update", arguments), arguments)
	}
	require.Equal(t, "body.count: got null, want integer", call(set, "patch", `{"id":1,"body":{"count":null}}`), "it would delete the field")
}
