package urlpath

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryCaseOfALetterFoldsToOne(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{"A": "a", "Z": "z", "@[A": "@[a", "İ": "i", "ı": "i", "\u212a": "k", "ä": "Ä"} {
		require.Equal(t, want, Fold(text))
	}
}

func TestOnlyWhatFollowsADotInsideANameIsAFormat(t *testing.T) {
	t.Parallel()
	for pair, want := range map[[2]string]bool{
		{"a", "A.x"}: true, {"a.a", "a.b"}: true, {"v1", "v1.2"}: true,
		{"v1.1", "v1.2"}: false, {"v1.1", "v1.x"}: false, {"a", "a."}: false, {"", ".x"}: false, {"a.x", "b.x"}: false, {"a", "b.x"}: false,
	} {
		require.Equal(t, want, differInFormat(pair[0], pair[1]), pair)
		require.Equal(t, want, differInFormat(pair[1], pair[0]), pair)
	}
	require.True(t, MayHaveFormat("a.x"))
	require.False(t, MayHaveFormat(".x"))
}
