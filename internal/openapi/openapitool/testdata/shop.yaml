openapi: 3.0.3
info: {title: Shop, version: "1"}
servers: [{url: "https://shop.example/api/{version}", variables: {version: {default: v1}}}]
paths:
  /orders/{id}:
    parameters: [{name: id, in: path, required: true, schema: {type: integer}}]
    put:
      operationId: orders.update
      tags: [orders]
      parameters:
        - {name: tags, in: query, schema: {type: array, items: {type: string}}}
        - {name: only, in: query, explode: false, schema: {type: array, items: {type: string}}}
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/Order"}}}}
    get:
      operationId: orders.get
      tags: [orders]
      parameters:
        - {name: Authorization, in: header, required: true, schema: {type: string}}
        - {name: X-Api-Key, in: header, required: true, schema: {type: string}}
        - {name: X-Version, in: header, required: true, schema: {type: string}}
        - {name: If-Match, in: header, schema: {type: string}}
        - {name: key, in: query, required: true, schema: {type: string}}
        - {name: since, in: query, required: true, schema: {type: string, default: 2026-01-02}}
  /refunds:
    post:
      requestBody: {content: {application/x-www-form-urlencoded: {schema: {type: object}}}}
  /things/{name}:
    patch:
      operationId: patchThing
      parameters: [{name: name, in: path, required: true, schema: {type: string}}]
      requestBody:
        content:
          application/apply-patch+yaml: {schema: {type: object}}
          application/json-patch+json: {schema: {type: object}}
          application/merge-patch+json: {schema: {type: object}}
          application/strategic-merge-patch+json: {schema: {type: object}}
  /things:
    post:
      operationId: createThing
      requestBody: {content: {application/hal+json: {schema: {type: object}}, application/json: {schema: {type: object}}}}
  /notes:
    post:
      operationId: createNote
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                tag: &list {type: array, items: {type: string}}
                csv: *list
                json: *list
                deep: {type: object}
                plain: {type: object}
            encoding:
              csv: {explode: false}
              json: {contentType: application/json}
              deep: {style: deepObject, explode: true}
    get:
      operationId: listNotes
      parameters:
        - {name: "day", in: query, schema: {type: string}}
        - {name: "day<", in: query, schema: {type: string}}
        - {name: "day>", in: query, schema: {type: string}}
        - {name: filter, in: query, content: {application/json: {schema: {type: object}}}}
  /files/{path}:
    put:
      operationId: putFile
      parameters: [{name: path, in: path, required: true, x-multi-segment: true, schema: {type: string}}]
      requestBody: {content: {application/octet-stream: {schema: {type: string, format: binary}}}}
  /styles/{a}/{b}/{c}:
    get:
      operationId: styles
      parameters:
        - {name: a, in: path, required: true, schema: *list}
        - {name: b, in: path, required: true, style: label, explode: true, schema: *list}
        - {name: c, in: path, required: true, style: matrix, schema: *list}
components:
  schemas:
    Order:
      type: object
      required: [id, total]
      properties:
        id: {type: integer, readOnly: true}
        total: {type: number, minimum: 0, exclusiveMinimum: true}
        note: {type: string, nullable: true, pattern: "(?=lookahead)"}
        state: {type: string, nullable: true, enum: [open, paid]}
        parent: {$ref: "#/components/schemas/Order"}
