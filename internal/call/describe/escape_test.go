package describe_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/call/describe"
)

func TestProseKeepsEmojiAndSpellsOutWhatCanDeceive(t *testing.T) {
	t.Parallel()
	const family = "\U0001f469\u200d\U0001f469\u200d\U0001f467\u200d\U0001f466"
	const scotland = "\U0001f3f4\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f"
	for _, text := range []string{
		"\u2764\ufe0f", "\u26a0\ufe0f now", "\u2714\ufe0e", "step 1\ufe0f\u20e3", family, scotland,
		"\U0001f9d1\U0001f3fd\u200d\U0001f4bb", "\U0001f3f3\ufe0f\u200d\U0001f308", "\u2764\ufe0f\u200d\U0001f525",
	} {
		require.Equal(t, text, describe.Spelled(text))
	}
	for text, want := range map[string]string{
		"a\r\nb\r\n":                     "a\nb\n",
		"a\rb":                           `a\u000db`,
		"a\r\r\nb":                       `a\u000d` + "\nb",
		"a\ufe0f":                        `a\ufe0f`,
		"1\ufe0f0":                       `1\ufe0f0`,
		"a\u200db":                       `a\u200db`,
		"\u2764\ufe0f\ufe0f":             "\u2764\ufe0f" + `\ufe0f`,
		"\u2764\ufe01\U000e0100":         "\u2764" + `\ufe01\U000e0100`,
		"\u2764\u200dx":                  "\u2764" + `\u200dx`,
		"\u2764\ufe0f\u202ex":            "\u2764\ufe0f" + `\u202ex`,
		"\U0001f3f4\U000e0068\U000e007f": "\U0001f3f4" + `\U000e0068\U000e007f`,
	} {
		require.Equal(t, want, describe.Spelled(text), "%+q", text)
	}
}
