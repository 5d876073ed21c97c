package shorten_test

import (
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/text/shorten"
)

func TestCutKeepsWholeCharacters(t *testing.T) {
	t.Parallel()
	require.Equal(t, "größe", shorten.Runes("größe", 5))
	require.Equal(t, "grö…", shorten.Runes("größe", 4))
	require.Equal(t, "größe", shorten.Bytes("größe", 7))
	require.Equal(t, "gr…", shorten.Bytes("größe", 3))
}

func TestPairShowsEachDifferenceOrSaysThatThereAreMore(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(75, 2)) //nolint:gosec // seeded
	for range 500 {
		var before, after strings.Builder
		edits := 1 + random.IntN(8)
		for i := range edits + 1 {
			for range random.IntN(300) {
				shared := string("abcdefgh "[random.IntN(9)])
				before.WriteString(shared)
				after.WriteString(shared)
			}
			if i < edits {
				before.WriteString("0")
				after.WriteString("11")
			}
		}
		a, b := shorten.Pair(before.String(), after.String(), 200)
		require.NotEqual(t, a, b)
		for digit, text := range map[string]string{"0": a, "11": b} {
			text, more := strings.CutSuffix(text, shorten.MoreChanges)
			require.LessOrEqual(t, len([]rune(text)), 200)
			require.True(t, more && edits > 3 || strings.Count(text, digit) == edits, text)
		}
	}
}

func TestPairOfUnrelatedTextsTakesLittleMemory(t *testing.T) { //nolint:paralleltest // it measures allocations
	random := rand.New(rand.NewPCG(84, 2)) //nolint:gosec // seeded
	letters := make([]byte, 2_000_000)
	for i := range letters {
		letters[i] = "abcdefgh "[random.IntN(9)]
	}
	text := string(letters)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	a, _ := shorten.Pair(text[:len(text)/2], text[len(text)/2:], 500)
	runtime.ReadMemStats(&after)
	require.Equal(t, text[:500]+shorten.MoreChanges, a)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, 15*uint64(len(text)))
}
