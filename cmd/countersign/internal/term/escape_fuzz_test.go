package term

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func FuzzNoTextSpeaksToTheTerminal(f *testing.F) {
	for _, seed := range []string{"plain", "\x1b[2J", "a\r\nforged line", "\u009b31m", "\u202egpj.exe", "\xff\x9b", "\U000e0041\u2028"} {
		f.Add(seed)
	}
	obeyed := func(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp) }
	f.Fuzz(func(t *testing.T, text string) {
		encoded, err := json.Marshal(text)
		require.NoError(t, err)
		for _, shown := range []string{Line(text), JSON(string(encoded))} {
			require.True(t, utf8.ValidString(shown))
			require.False(t, strings.ContainsFunc(shown, obeyed), "%q", shown)
		}
		require.JSONEq(t, string(encoded), JSON(string(encoded)))
	})
}

func TestLineSpellsOutLettersThatImitateLatin(t *testing.T) {
	t.Parallel()
	require.Equal(t, `cus_\u0430cme Вера`, Line("cus_\u0430cme Вера"))
}
