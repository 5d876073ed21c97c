package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/cmd/countersign/internal/term"
)

func TestOnlyGraveWarningsAreRed(t *testing.T) {
	t.Parallel()
	p := term.Style{Color: true}
	got := formatWarnings(p, client.Ticket{Warnings: []string{"grave", "minor"}, MinorWarnings: []string{"minor"}})
	require.Equal(t, p.Bad("Warning:")+" grave\n"+p.Bold("Note:")+" minor\n", got)
}
