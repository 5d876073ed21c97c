package manual

import (
	"errors"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"countersign/policy/configschema"
)

var compiledSchema = sync.OnceValues(func() (*jsonschema.Schema, error) {
	document, err := jsonschema.UnmarshalJSON(strings.NewReader(configschema.JSON))
	if err != nil {
		return nil, err
	}
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("schema.json", document); err != nil {
		return nil, err
	}
	return compiler.Compile("schema.json")
})

// CheckSchema returns what the configuration's JSON Schema finds wrong with the documents of a YAML text.
func CheckSchema(t *testing.T, text string) (wrong error) {
	t.Helper()
	schema, err := compiledSchema()
	require.NoError(t, err)
	decoder := yaml.NewDecoder(strings.NewReader(text))
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return wrong
		}
		require.NoError(t, err, text)
		wrong = errors.Join(wrong, schema.Validate(asJSON(document.Content[0])))
	}
}

// asJSON keeps the structure of a node. It does not resolve merges, as some editors do not, and reads each scalar as text.
func asJSON(n *yaml.Node) any {
	switch n.Kind { //nolint:exhaustive // the others are scalars
	case yaml.AliasNode:
		return asJSON(n.Alias)
	case yaml.SequenceNode:
		items := []any{}
		for _, item := range n.Content {
			items = append(items, asJSON(item))
		}
		return items
	case yaml.MappingNode:
		object := map[string]any{}
		for i := 0; i < len(n.Content); i += 2 {
			object[n.Content[i].Value] = asJSON(n.Content[i+1])
		}
		return object
	}
	if n.Tag == "!!null" {
		return nil
	}
	return n.Value
}
