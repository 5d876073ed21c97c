package mcp

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestJustificationArgumentIsOfferedAndNotPassedOn(t *testing.T) {
	t.Parallel()
	for _, schema := range []string{`{"type":"object"}`, `{"type":"object","properties":{"justification":{"type":"number"}}}`} {
		offered, err := json.Marshal(withJustification(json.RawMessage(schema)))
		require.NoError(t, err)
		require.Contains(t, string(offered), `"countersign_justification":{`)
	}

	rest, text, err := takeJustification([]byte(`{"justification":1.50,"countersign_justification":"CHG-1"}`))
	require.NoError(t, err)
	require.Equal(t, "CHG-1", text)
	require.Equal(t, `{"justification":1.50}`, string(rest))

	_, _, err = takeJustification([]byte(`{"countersign_justification":[]}`))
	require.Error(t, err)
}
