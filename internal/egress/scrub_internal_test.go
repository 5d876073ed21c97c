package egress

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func scrubbing(values ...string) scrubber {
	var all []Credential
	for _, v := range values {
		all = append(all, Credential{Value: NewSecret(v)})
	}
	return newScrubber(all)
}

func TestExactlyTheCredentialIsScrubbed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ credential, text, want string }{
		{"wxyz", "wxyzwxyz-wxy", "[redacted][redacted]-wxy"},
		{"xyz", "xyz 78797a", "xyz 78797a"},
		{"Basic dXNlcjpwYXNz", "user:pass pass user", "[redacted] [redacted] user"},
		{"Bearer dXNlcjpwYXNz", "user:pass", "user:pass"},
		{"/AB/C/", "%2fAB%2fC%2f", "[redacted]"},
		{"éabé", "%c3%a9ab%c3%a9", "[redacted]"},
		{"wxyz", "%77%78%79%7A", "[redacted]"},
		{"wxyz", "d3h5eg==.", "[redacted]."},
		{"a+b=c", `a\u002Bb=c a+b\u003dc`, "[redacted] [redacted]"},
	} {
		got, changed := scrubbing(c.credential).text(c.text)
		require.Equal(t, c.want, got)
		require.Equal(t, c.want != c.text, changed, c.text)
	}
}

func TestCredentialInsideBase64IsScrubbed(t *testing.T) {
	t.Parallel()
	for before, want := range map[string]string{"": "[redacted]X5+", "~": "fn[redacted]F+fg==", "~~": "fn5[redacted]fn4="} {
		got, _ := scrubbing("secret1").text(base64.StdEncoding.EncodeToString([]byte(before + "secret1~~")))
		require.Equal(t, want, got)
	}
}

func TestPartialCredentialAtTheEndIsScrubbed(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{"-abcdefg": "-abcdefg", "-abcdefgh": "-[redacted]", "abcdefghijk": "[redacted]"} {
		got, changed := scrubbing("abcdefghijkl", "bcdefghijk-and-more").tail([]byte(text))
		require.Equal(t, want, string(got))
		require.Equal(t, want != text, changed, text)
	}
}

func TestAStreamHoldsBackOnlyWhatMayBeginACredential(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{"": 0, "w": 1, "--wxy": 3, "-wwx": 2, "wx-": 0, "wxyz": 0} {
		require.Equal(t, want, scrubbing("wxyz").partialSuffix([]byte(text)), text)
	}
}

func TestACredentialThatBeginsBeforeTheCutIsReadToItsEnd(t *testing.T) {
	t.Parallel()
	require.Zero(t, scrubbing().overlap())
	require.EqualValues(t, len("%77%78%79%7A")-1, scrubbing("wxyz").overlap())
	for limit, want := range []string{"", "-", "-[redacted]"} {
		got, _ := scrubbing("wxyz").bytes([]byte("-wxyz-"), limit)
		require.Equal(t, want, string(got))
	}
}

func TestCauseIsKeptUnlessItIsTooLongOrHasASecret(t *testing.T) {
	t.Parallel()
	s, most := scrubbing("wxyz"), strings.Repeat("-", 1024)
	plain := errors.New(most)
	require.Same(t, plain, s.cause(plain))
	require.EqualError(t, s.cause(errors.New(most+"-")), most+" (shortened)")
	require.EqualError(t, s.cause(errors.New(most[10:]+"wxyz")), most[10:]+"[redacted]")
}
