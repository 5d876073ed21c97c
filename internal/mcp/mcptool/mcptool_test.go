package mcptool_test

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/mcp/mcptool"
)

func withInput(schema string) []byte { return []byte(`{"name":"t","inputSchema":` + schema + `}`) }

func TestDigestIgnoresDifferencesWithoutMeaning(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{`{"required":["a","b"]}`, `{"required":["b","a"]}`, true},
		{`{"$defs":{"x":{"enum":[1,"a",null],"type":["string","null"]}}}`, `{"$defs":{"x":{"type":["null","string"],"enum":[null,"a",1.0]}}}`, true},
		{`{"required":[]},"description":null`, `{},"_meta":{"a":1}`, true},
		{`{"maximum":100.0}`, `{"maximum":100}`, true},
		{`{"maximum":100}`, `{"maximum":10}`, false},
		{`{"required":["a"]}`, `{"required":["a","b"]}`, false},
		{`{"default":{"required":["a","b"]}}`, `{"default":{"required":["b","a"]}}`, false},
		{`{"prefixItems":[{"const":1},{"const":2}]}`, `{"prefixItems":[{"const":2},{"const":1}]}`, false},
		{`{"const":null}`, `{}`, false},
	} {
		a, err := mcptool.Read(withInput(c.a))
		require.NoError(t, err)
		b, err := mcptool.Read(withInput(c.b))
		require.NoError(t, err)
		require.Equal(t, c.same, a.Digest == b.Digest, "%s %s", c.a, c.b)
	}
}

func TestExactDigestIsTheReleasedOne(t *testing.T) {
	t.Parallel()
	tool, err := mcptool.Read([]byte(`{"name":"t", "icons":[], "title":null, "inputSchema":{"required":["b","<a>"],"maximum":1.0}}`))
	require.NoError(t, err)
	require.Equal(t, fmt.Sprintf("%x", sha256.Sum256([]byte(`{"inputSchema":{"maximum":1.0,"required":["b","<a>"]},"name":"t","title":null}`))), tool.ExactDigest)
}

func TestOfferedSchemasFitTheRevision(t *testing.T) {
	t.Parallel()
	for written, want := range map[string]string{
		`{}`: `{"type":"object"}`, `null`: `{"type":"object"}`, `[]`: `{"type":"object"}`,
		`{"type":"object","properties":[],"required":null}`:            `{"type":"object"}`,
		`{"type":["object","null"],"properties":{"a":true,"b":false}}`: `{"properties":{"a":{},"b":{"not":{}}},"type":"object"}`,
		`{"type":"object","properties":{"z":{},"a":{}}}`:               `{"type":"object","properties":{"z":{},"a":{}}}`,
	} {
		require.Equal(t, want, string(mcptool.Encode(mcptool.Offer(withInput(written), "").InputSchema)))
	}
	const list = `{"type":"array","items":{"$ref":"#/$defs/a"},"$defs":{"a":{}}}`
	for _, c := range []struct{ written, revision, want string }{
		{list, mcptool.Stateless, list},
		{list, "2025-11-25", `{"type":"object","required":["result"],"properties":{"result":` + strings.Replace(list, "#", "#/properties/result", 1) + `}}`},
		{`{"anyOf":[{"type":"object"},{"type":"string"}]}`, "2025-11-25", `null`},
		{`{"type":"object","properties":{"a":{"$ref":"#/$defs/gone"}}}`, mcptool.Stateless, `null`},
		{`null`, mcptool.Stateless, `null`},
	} {
		tool := mcptool.Offer([]byte(`{"name":"t","annotations":{"readOnlyHint":"yes"},"outputSchema":`+c.written+`}`), c.revision)
		require.JSONEq(t, c.want, string(mcptool.Encode(tool.OutputSchema)))
		require.Nil(t, tool.Annotations)
	}
}

func TestCheckArguments(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "schema.json")
	require.NoError(t, os.WriteFile(file, []byte("false"), 0o600))
	const draft7 = `{"$schema":"http://json-schema.org/draft-07/schema#",`
	const branch = `{"type":"array","items":{"$ref":"#/$defs/a"}}`
	for _, c := range []struct{ schema, arguments, want string }{
		{`{"required":["a"]}`, `{}`, "missing property 'a'"},
		{draft7 + `"properties":{"a":{"type":"integer"}}}`, `{"a":"1"}`, "at '/a': got string, want integer"},
		{`{"properties":{"a":{"type":"integer"}}}`, `{"a":12345678901234567890123}`, ""},
		{`{"properties":{"a":{"multipleOf":0.01}}}`, `{"a":19.99}`, ""},
		{`{"properties":{"a":{"maximum":1}}}`, `{"a":1e999999999}`, ""},
		{draft7 + `"properties":{"a":{"format":"uri"}}}`, `{"a":"a b"}`, ""},
		{`{"properties":{"a":{"type":"string","enum":["x"],"nullable":true}}}`, `{"a":null}`, ""},
		{`{"properties":{"a":{"pattern":"^(?!x)"}}}`, `{"a":"y"}`, ""},
		{`{"properties":{"a":{"not":{"pattern":"^(?!x)"}}}}`, `{"a":"x"}`, ""},
		{`{"properties":{"a":{"pattern":"^(?!x)"}},"required":["b"]}`, `{"a":"y"}`, "missing property 'b'"},
		{`{"properties":{"a":{"type":"int"}}}`, `{"a":1}`, ""},
		{`{"$ref":"file://` + file + `"}`, `{}`, ""},
		{`{"properties":{"a":{"$ref":"#/$defs/a"}},"$defs":{"a":{"anyOf":[` + branch + `,` + branch + `]}}}`, `{"a":` + strings.Repeat("[", 60) + "1" + strings.Repeat("]", 60) + `}`, ""},
	} {
		if err := mcptool.CheckArguments(withInput(c.schema), []byte(c.arguments)); c.want == "" {
			require.NoError(t, err, c.schema)
		} else {
			require.EqualError(t, err, c.want, c.schema)
		}
	}
}

func TestCheckParamHeaders(t *testing.T) {
	t.Parallel()
	definition := withInput(`{"properties":{"in":{"properties":{"a":{"x-mcp-header":"A"}}}}}`)
	for _, c := range []struct {
		value  string
		header []string
		ok     bool
	}{
		{`"eu"`, []string{"eu"}, true},
		{`"eu"`, []string{"us"}, false},
		{`"eu"`, nil, false},
		{`"eu"`, []string{"eu", "us"}, false},
		{`"Hello"`, []string{"=?base64?SGVsbG8=?="}, true},
		{`"Hello"`, []string{"=?base64?SGVsbG8?="}, false},
		{`""`, []string{""}, true},
		{`null`, nil, true},
		{`null`, []string{"null"}, false},
		{`42.0`, []string{"42"}, true},
		{`"42.0"`, []string{"42"}, false},
		{`true`, []string{"true"}, true},
	} {
		err := mcptool.CheckParamHeaders(definition, []byte(`{"in":{"a":`+c.value+`}}`), http.Header{"Mcp-Param-A": c.header})
		require.Equal(t, c.ok, err == nil, "%+v: %v", c, err)
	}
}
