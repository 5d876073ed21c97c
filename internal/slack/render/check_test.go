package render_test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/slack/render"
)

func TestCheckCardHasEachKindOfElementOfARealCard(t *testing.T) {
	t.Parallel()
	card := render.CheckCard("h_0123456789abcdef0123456789abcdef", "Press it.", "U0BOT", time.Unix(1_800_000_000, 0))
	require.NoError(t, render.Lint(card))
	files, err := filepath.Glob("testdata/card_*.json")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		golden, err := os.ReadFile(file) //nolint:gosec // a golden file
		require.NoError(t, err)
		for _, kind := range regexp.MustCompile(`"type": ("\w+")|("\w+"): \{`).FindAllStringSubmatch(string(golden), -1) {
			require.Contains(t, string(card.JSON()), kind[1]+kind[2], file)
		}
	}
}
