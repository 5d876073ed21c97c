package termtext_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/text/termtext"
)

func TestEscapeAndWriterAgreeAtEverySplit(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"\x1b[31mred\x1b[0m":     `\u001b[31mred\u001b[0m`,
		"\u009b2J\x7f\a":         `\u009b2J\u007f\u0007`,
		"pay\u202eevil":          `pay\u202eevil`,
		"shown\rhidden\r":        `shown\u000dhidden\u000d`,
		"\x9b2J\xe2\x82":         `\x9b2J\xe2\x82`,
		"a\tb\r\nü € 👩\u200d💻\n": "a\tb\r\nü € 👩\u200d💻\n",
	} {
		require.Equal(t, want, termtext.Escape(text))
		for split := range len(text) {
			var out strings.Builder
			w := termtext.NewWriter(&out)
			for _, part := range []string{text[:split], text[split:]} {
				_, err := w.Write([]byte(part))
				require.NoError(t, err)
			}
			require.NoError(t, w.Flush())
			require.Equal(t, want, out.String(), "split at %d", split)
		}
	}
}
