package policy

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/policy/phrase"
)

func TestACommentBeginsOutsideOfTextsOnly(t *testing.T) {
	t.Parallel()
	for _, code := range []string{``, `""`, `'//'`, `"\"//"`, `"'"`, `r"\"`, `bR'\'`, `b"\"//"`, `rrr"\"//"`, `"""a"//"""`, `''''//'''`, `""""""`} {
		require.Equal(t, -1, comment(code), code)
		require.Equal(t, len(code), comment(code+"//"), code)
	}
	require.Equal(t, -1, comment(`"//`))
}

func TestLongMessagesAreCut(t *testing.T) {
	t.Parallel()
	five := map[string]bool{"a": true, "b": true, "c": true, "d": true, "e": true}
	assert.Equal(t, "a, b, c, d, e", listPeople(five))
	assert.Equal(t, "a, b, c, d or e", phrase.List(phrase.SortedKeys(five), "or"))
	five["f"] = true
	assert.Equal(t, "a, b, c, d, e and 1 more", listPeople(five))
	assert.Equal(t, "a, b, c, d, e or 1 more", phrase.List(phrase.SortedKeys(five), "or"))
	most := strings.Repeat("a", 300)
	assert.Equal(t, most, phrase.OneLine(most))
	assert.Equal(t, most+"…", phrase.OneLine(most+"a"))
}

func TestFailuresAreCounted(t *testing.T) {
	t.Parallel()
	assert.Equal(t, 2, failures([]CaseResult{{}, {OK: true}, {}}))
}

func TestOnlyAPlainAddressOfAListedDomainIsTrusted(t *testing.T) {
	t.Parallel()
	for email, want := range map[string]bool{"~@A.example": true, "@a.example": false, "a.example": false, "b @a.example": false, "\x7f@a.example": false} {
		assert.Equal(t, want, inEmailDomains(Slack{EmailDomains: []string{"a.example"}}, email), email)
	}
}
