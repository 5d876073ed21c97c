package unique_test

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/call/unique"
)

// The expected digest comes from release 0.12.0, built with Unicode 15. If newer tables change a spelling, an invoice with that
// character could be paid twice.
func TestSpellingsAreThoseOfTheStoredDigests(t *testing.T) {
	t.Parallel()
	all := sha256.New()
	for r := rune(0); r < 0x20000; r += 13 {
		s := unique.Spellings("k", []string{"e" + string(r) + "\u030107" + string(r) + string(r)})
		_, _ = fmt.Fprintf(all, "%x %x\n", r, sha256.Sum256(fmt.Append(nil, s.Equal, s.Similar)))
	}
	require.Equal(t, "d892b1f443ce56f775c4d8f54b4dfc9136a9c9a0cc14143c00677c570bba0a8b", fmt.Sprintf("%x", all.Sum(nil)))
}
