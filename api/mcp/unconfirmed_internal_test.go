package mcp

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api/problem"
)

func TestUnconfirmedSubmitIsNotCalledUnmade(t *testing.T) {
	t.Parallel()
	text := notSubmittedText(problem.Of(problem.New(problem.NoResult, "its call may still be sent")))
	require.Equal(t, "The call has NOT been confirmed: its call may still be sent", text)
}
