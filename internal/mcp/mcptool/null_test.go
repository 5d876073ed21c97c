package mcptool_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/mcp/mcptool"
)

func TestWithoutNulls(t *testing.T) {
	t.Parallel()
	const definition = `{"inputSchema":{"type":"object","$defs":{"n":{"type":"integer"}},"properties":{
		"head":{"$ref":"#/$defs/n"},"tail":{"type":"integer"},"note":{"type":["string","null"]},
		"labels":{"additionalProperties":{"$ref":"#/$defs/n"}}}}}`
	for arguments, want := range map[string]string{
		`{"head":null,"note":null,"tail":12345678901234567}`: `{"note":null,"tail":12345678901234567}`,
		`{"other":null,"tail":null}`:                         `{"other":null}`,
		`{"labels":{"a":null}}`:                              `{"labels":{"a":null}}`,
	} {
		got, err := mcptool.WithoutNulls([]byte(definition), []byte(arguments))
		require.NoError(t, err)
		require.Equal(t, want, string(got))
	}
}
