package openapitool

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/call/callcheck"
)

var methods = []string{"DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT"}

func write(t *testing.T, document string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "api.yaml")
	require.NoError(t, os.WriteFile(path, []byte(document), 0o600))
	return path
}

func load(t *testing.T, path string, o Options) *Set {
	t.Helper()
	o.Prefix, o.Methods = "x", methods
	set, err := Load(path, o)
	require.NoError(t, err)
	return set
}

func names(set *Set) (out []string) {
	for _, tool := range set.Tools {
		out = append(out, strings.TrimPrefix(tool.Name, "x_"))
	}
	return out
}

// call returns a tool's request on one line, or its error.
func call(set *Set, name, arguments string) string {
	for _, tool := range set.Tools {
		if tool.Name != "x_"+name {
			continue
		}
		r, err := tool.Request([]byte(arguments))
		if err != nil {
			return err.Error()
		}
		target := strings.TrimSuffix(r.Path+"?"+r.Query.Encode(), "?")
		return strings.TrimSpace(fmt.Sprint(target, " ", strings.TrimSuffix(strings.TrimPrefix(fmt.Sprint(r.Headers), "map["), "]"), " ", string(r.Body)))
	}
	return "no such tool"
}

const (
	isJSON = " Content-Type:application/json "
	isForm = " Content-Type:application/x-www-form-urlencoded "
)

func TestArgumentsBecomeARequest(t *testing.T) {
	t.Parallel()
	set := load(t, "testdata/shop.yaml", Options{Allowed: callcheck.Allowlist{
		Names: []string{"if-match"}, Credentials: []string{"X-Api-Key"}, Ignored: []string{"x-version"}, Parameter: "key",
	}})
	require.Empty(t, set.Warnings)
	for _, c := range [][3]string{
		{
			"orders_update", `{"id":12345678901234567,"tags":["a","b"],"only":["c","d"],"body":{"total":1.50,"note":null,"state":null,"parent":{}}}`,
			"/orders/12345678901234567?only=c%2Cd&tags=a&tags=b" + isJSON + `{"total":1.50,"note":null,"state":null,"parent":{}}`,
		},
		{"orders_update", `{"id":1}`, "missing property 'body'"},
		{"orders_update", `{"id":"1","body":{"total":1}}`, "id: got string, want integer"},
		{"orders_update", `{"id":1,"body":{"total":0}}`, "body.total: must be more than 0"},
		{"orders_update", `{"id":1,"body":{"total":1,"state":"x"}}`, `body.state: must be one of ["open","paid",null]`},
		{"orders_update", `{"id":1,"body":{"total":1},"more":1}`, "additional properties 'more' not allowed"},
		{"orders_get", `{"id":1}`, "/orders/1?since=2026-01-02"},
		{"orders_get", `{"id":1,"since":"now","If-Match":"7"}`, "/orders/1?since=now If-Match:7"},
		{"POST_refunds", `{"body":{"amount":5,"items":[{"id":"a"}]}}`, "/refunds" + isForm + "amount=5&items%5B0%5D%5Bid%5D=a"},
		{"createNote", `{"body":{"tag":["a","b"],"csv":["a","b"],"json":["a"]}}`, "/notes" + isForm + "csv=a%2Cb&json=%5B%22a%22%5D&tag=a&tag=b"},
		{"createNote", `{"body":{"deep":{"a":1},"plain":{"a":1}}}`, "/notes" + isForm + "deep%5Ba%5D=1&plain=%7B%22a%22%3A1%7D"},
		{"listNotes", `{"day":"1","day_lt":"2","query_day":"3"}`, "/notes?day=1&day%3C=2&day%3E=3"},
		{"listNotes", `{"filter":{"a":1}}`, "/notes?filter=%7B%22a%22%3A1%7D"},
		{"createThing", `{"body":{}}`, "/things" + isJSON + "{}"},
		{"patchThing", `{"name":"a/b","body":{}}`, "/things/a%2Fb Content-Type:application/merge-patch+json {}"},
		{"patchThing", `{"name":"a","body":[{}]}`, "/things/a Content-Type:application/json-patch+json [{}]"},
		{"patchThing", `{"name":"a","body":"a: 1"}`, "/things/a Content-Type:application/apply-patch+yaml a: 1"},
		{"patchThing", `{"name":"a","body":{},"content_type":"application/strategic-merge-patch+json"}`, "/things/a Content-Type:application/strategic-merge-patch+json {}"},
		{"patchThing", `{"name":"a","body":{},"content_type":"application/json-patch+json"}`, "as application/json-patch+json, body: got object, want array"},
		{"putFile", `{"path":"a b/c","body":"AP9oaQ=="}`, "/files/a%20b/c Content-Type:application/octet-stream \x00\xffhi"},
		{"putFile", `{"path":"a","body":"plain text"}`, "body: must be base64, because the operation takes a file"},
		{"putFile", `{"path":"a/../b"}`, `path: must not be empty, "." or "..", or have such a segment`},
		{"putFile", `{"path":""}`, `path: must not be empty, "." or "..", or have such a segment`},
		{"styles", `{"a":["x","y,z"],"b":["x","y"],"c":["x","y"]}`, "/styles/x,y%2Cz/.x.y/;c=x,y"},
	} {
		if got := call(set, c[0], c[1]); got != c[2] {
			t.Errorf("%s %s\n got: %s\nwant: %s", c[0], c[1], got, c[2])
		}
	}
	for _, tool := range set.Tools {
		require.NotContains(t, string(tool.InputSchema), "$ref")
		require.NotContains(t, string(tool.InputSchema), "Authorization")
	}
}

func TestSwagger2(t *testing.T) {
	t.Parallel()
	set := load(t, write(t, `
swagger: 2.0
basePath: /v2
parameters: {ids: {name: ids, in: query, type: array, items: {type: integer}}}
definitions: {Pet: {type: object, required: [name], properties: {name: {type: string, x-nullable: true}}}}
paths:
  /pets:
    get: {operationId: list, parameters: [{$ref: "#/parameters/ids"}, {name: tag, in: query, type: array, collectionFormat: multi}]}
    post: {operationId: add, parameters: [{name: pet, in: body, required: true, schema: {$ref: "#/definitions/Pet"}}]}
    put: {operationId: form, parameters: [{name: a, in: formData, required: true, type: array, collectionFormat: pipes}]}
    patch: {operationId: upload, parameters: [{name: a, in: formData, type: file}]}
`), Options{BaseURL: &url.URL{Host: "pets.example"}})
	require.Equal(t, "/v2/pets?ids=1%2C2&tag=a&tag=b", call(set, "list", `{"ids":[1,2],"tag":["a","b"]}`))
	require.Equal(t, "/v2/pets"+isJSON+`{"name":null}`, call(set, "add", `{"body":{"name":null}}`))
	require.Equal(t, "body: missing property 'name'", call(set, "add", `{"body":{}}`))
	require.Equal(t, "/v2/pets"+isForm+"a=x%7Cy", call(set, "form", `{"body":{"a":["x","y"]}}`))
	require.Equal(t, []string{`operation "upload" is left out: its body is "multipart/form-data", which a tool cannot send`}, set.Warnings)
}

func TestOpenAPI31(t *testing.T) {
	t.Parallel()
	set := load(t, write(t, `
openapi: 3.1.0
components: {schemas: {Base: {properties: {id: {readOnly: true}}}}}
paths:
  /a/{undeclared}:
    post:
      operationId: a
      requestBody:
        content:
          application/json:
            schema:
              allOf:
                - $ref: "#/components/schemas/Base"
                - {required: [id], properties: {n: {type: [integer, "null"], exclusiveMinimum: 3}, kind: {const: x}, any: true}}
`), Options{})
	require.Equal(t, "/a/1"+isJSON+`{"n":null,"any":1}`, call(set, "a", `{"undeclared":"1","body":{"n":null,"any":1}}`))
	require.Equal(t, `body.kind: must be one of ["x"]; body.n: must be more than 3`, call(set, "a", `{"undeclared":"1","body":{"n":3,"kind":"y"}}`))
}

func TestPathsIncludeTheServersPath(t *testing.T) {
	t.Parallel()
	for base, want := range map[string]string{"": "/api/v1/notes", "/api": "/v1/notes", "/api/v1": "/notes", "/api/v1/": "/notes", "/other": "/notes"} {
		set := load(t, "testdata/shop.yaml", Options{BaseURL: &url.URL{Host: "shop.internal", Path: base}})
		require.Equal(t, want, call(set, "listNotes", `{}`), base)
	}
}

func TestSelection(t *testing.T) {
	t.Parallel()
	for selector, want := range map[string][]string{
		"tag:orders": {"orders_get", "orders_update"}, "create*": {"createNote", "createThing"}, "* /notes": {"createNote", "listNotes"},
		"POST /refunds": {"POST_refunds"}, "GET /notes": {"listNotes"}, "orders.get": {"orders_get"},
	} {
		require.Equal(t, want, names(load(t, "testdata/shop.yaml", Options{Operations: []string{selector}})), selector)
	}
	set, err := Load("testdata/shop.yaml", Options{Prefix: "x", Operations: []string{"tag:orders"}, Methods: []string{"GET"}})
	require.NoError(t, err)
	require.Equal(t, []string{"orders_get"}, names(set))
	for selector, want := range map[string]string{"nope": `no operation "nope"`, "tag:nope": `no operation "tag:nope"`, "orders.update": "needs the method PUT"} {
		_, err := Load("testdata/shop.yaml", Options{Operations: []string{selector}, Methods: []string{"GET"}})
		require.ErrorContains(t, err, want)
	}
}

func TestAFaultAffectsOnlyItsOperation(t *testing.T) {
	t.Parallel()
	path := write(t, `
servers: [{url: "https://api.example"}]
paths:
  /a:
    get: {operationId: good, responses: {"200": {$ref: "#/nowhere"}}}
    post: {operationId: upload, requestBody: {content: {multipart/form-data: {}}}}
    put: {operationId: broken, parameters: [{$ref: "other.yaml#/p"}]}
    patch: {operationId: elsewhere, servers: [{url: "https://files.example"}]}
    delete: {operationId: header, parameters: [{name: X-Tenant, in: header, required: true, schema: {$ref: "#/nowhere"}}]}
  /b: {$ref: b.yaml}
`)
	set := load(t, path, Options{BaseURL: &url.URL{Host: "api.example"}})
	require.Equal(t, []string{"good", "header"}, names(set))
	require.Equal(t, []string{
		`the path "/b" is left out: the reference "b.yaml" is not in this file`,
		`operation "header": its calls need the header "X-Tenant"; add it to request_headers, set_headers or credentials`,
		`operation "header": the reference "#/nowhere" is not in this file, so a part of its arguments is not checked`,
		`operation "elsewhere" is left out: it is served by "files.example", which needs an upstream of its own`,
		`operation "upload" is left out: its body is "multipart/form-data", which a tool cannot send`,
		`operation "broken" is left out: the reference "other.yaml#/p" is not in this file`,
	}, set.Warnings)
	require.Empty(t, load(t, path, Options{Operations: []string{"good"}}).Warnings)
	require.Equal(t, []*Tool{}, load(t, path, Options{Operations: []string{"upload"}}).Tools, "nil would offer the tool for any request")
}

func TestLongIDsGetDistinctNames(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("a", 70)
	path := write(t, fmt.Sprintf("paths: {/a: {get: {operationId: %s1}, put: {operationId: %[1]s2}}}", long))
	both := load(t, path, Options{}).Tools
	require.NotEqual(t, both[0].Name, both[1].Name)
	require.Len(t, both[0].Name, maxName)
	require.Equal(t, []string{long[:62]}, names(load(t, path, Options{Operations: []string{long + "2"}})), "the released name")
}

func TestSchemasAreBounded(t *testing.T) {
	t.Parallel()
	document := `paths: {/a: {post: {operationId: a, requestBody: {content: {application/json: {schema: {$ref: "#/s0"}}}}}}}`
	for i := range 40 {
		document += fmt.Sprintf("\ns%d: {type: object, description: %s, properties: {a: &r%[1]d {$ref: '#/s%[3]d'}, b: *r%[1]d, c: *r%[1]d}}", i, strings.Repeat("x", 500), i+1)
	}
	set := load(t, write(t, document), Options{})
	require.LessOrEqual(t, len(set.Tools[0].InputSchema), MaxSchema)
	require.Contains(t, string(set.Tools[0].InputSchema), "xxx")
	require.Equal(t, "body.a.b.c.a.b: got number, want object", call(set, "a", `{"body":{"a":{"b":{"c":{"a":{"b":1}}}}}}`))
}

func TestLoadRefusesWhatIsNoDocument(t *testing.T) {
	t.Parallel()
	aliases := "a0: &a0 [x, x]"
	for i := range 40 {
		aliases += fmt.Sprintf("\na%d: &a%[1]d [*a%d, *a%[2]d]", i+1, i)
	}
	for document, want := range map[string]string{
		"": "has no paths", `{"swagger": "2.0"}`: "has no paths", "[1]": "has no paths", "a: [": "cannot be read as JSON or YAML",
		aliases: "cannot be read as JSON or YAML", "a: &a [*a]": "cannot be read as JSON or YAML",
	} {
		_, err := Load(write(t, document), Options{Methods: methods})
		require.ErrorContains(t, err, want)
	}
}

func TestADocumentIsParsedOncePerContent(t *testing.T) {
	t.Parallel()
	path := write(t, "paths: {/a: {get: {operationId: a}, put: {operationId: b}}}")
	first := load(t, path, Options{})
	require.Same(t, first, load(t, path, Options{}))
	require.NoError(t, os.WriteFile(path, []byte("paths: {/a: {get: {operationId: c}, put: {operationId: b}}}"), 0o600))
	require.Equal(t, []string{"b", "c"}, names(load(t, path, Options{})))
	require.Equal(t, []string{"b"}, names(load(t, path, Options{Operations: []string{"b"}})))
}

func TestUnquotedTextStaysAsItIsWritten(t *testing.T) {
	t.Parallel()
	set := load(t, write(t, `
text: {type: string}
paths:
  /a:
    get:
      operationId: a
      parameters:
        - {name: a, in: query, required: true, schema: {type: string, default: 01234, enum: [01234, 1.10, 0x1F, 089, True]}}
        - {name: b, in: query, required: true, schema: {$ref: "#/text", default: +049}}
        - {name: c, in: query, required: true, schema: {type: array, items: {type: string}, default: [007]}}
        - {name: n, in: query, required: true, schema: {type: integer, default: 010, enum: [010], minimum: 010}}
`), Options{})
	require.Equal(t, "/a?a=01234&b=%2B049&c=007&n=10", call(set, "a", `{}`))
	for _, text := range []string{"01234", "1.10", "0x1F", "089", "True"} {
		require.Equal(t, "/a?a="+text+"&b=%2B049&c=007&n=10", call(set, "a", `{"n":10,"a":"`+text+`"}`))
	}
	require.Contains(t, string(set.Tools[0].InputSchema), `"default":"01234"`)
}

func TestAnItemCannotHoldItsDelimiter(t *testing.T) {
	t.Parallel()
	set := load(t, write(t, `
paths:
  /a/{label}:
    post:
      operationId: a
      parameters:
        - {name: label, in: path, style: label, explode: true, schema: {default: x}}
        - {name: csv, in: query, explode: false}
        - {name: pipes, in: query, style: pipeDelimited}
        - {name: h, in: header, explode: true}
      requestBody: {content: {application/x-www-form-urlencoded: {encoding: {f: {explode: false}}}}}
`), Options{Allowed: callcheck.Allowlist{Names: []string{"h"}}})
	for arguments, want := range map[string]string{
		`{"csv":["a,b","c"]}`:    `csv: an item must not contain ","`,
		`{"csv":{"a":"b,c"}}`:    `csv: an item must not contain ","`,
		`{"pipes":["a|b"]}`:      `pipes: an item must not contain "|"`,
		`{"label":["a.b"]}`:      `label: an item must not contain "."`,
		`{"h":["a,b"]}`:          `h: an item must not contain ","`,
		`{"h":{"a=b":"c"}}`:      `h: a name must not contain "="`,
		`{"body":{"f":["a,b"]}}`: `body.f: an item must not contain ","`,
		`{"csv":"a,b"}`:          "/a/.x?csv=a%2Cb",
		`{"pipes":["a,b","c"]}`:  "/a/.x?pipes=a%2Cb%7Cc",
	} {
		require.Contains(t, call(set, "a", arguments), want)
	}
}

func TestARequiredCookieMustComeFromTheUpstream(t *testing.T) {
	t.Parallel()
	path := write(t, `
paths:
  /a:
    get: {operationId: optional, parameters: [{name: sid, in: cookie}]}
    put: {operationId: required, parameters: [{name: sid, in: cookie, required: true}]}
`)
	set := load(t, path, Options{})
	require.Equal(t, []string{"optional"}, names(set))
	require.Contains(t, set.Warnings[0], `"required" is left out: it needs the cookie "sid"`)
	require.Len(t, load(t, path, Options{Allowed: callcheck.Allowlist{Credentials: []string{"cookie"}}}).Tools, 2)
}

func TestPatternsKnowUnicodeSpaces(t *testing.T) {
	t.Parallel()
	for pattern, texts := range map[string][2]string{ // one that matches, and one that does not
		`^\S+\s\S+$`: {`山田\u3000太郎`, `a\u3000b c`},
		`^[\s-a]+$`:  {`\u00a0-a\ufeff`, "A"},
		`^[^\S\n]$`:  {`\u2003`, "é"},
		`^\\s\[\s]$`: {`\\s[\u2028]`, `\\ [ ]`},
	} {
		set := load(t, write(t, `paths: {/a: {get: {operationId: a, parameters: [{name: q, in: query, schema: {pattern: '`+pattern+`'}}]}}}`), Options{})
		require.Contains(t, call(set, "a", `{"q":"`+texts[0]+`"}`), "/a?q=", pattern)
		require.Contains(t, call(set, "a", `{"q":"`+texts[1]+`"}`), "does not match pattern", pattern)
	}
}
