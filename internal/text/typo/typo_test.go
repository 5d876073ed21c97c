package typo_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"countersign/internal/text/typo"
)

func TestEachSlipOfTheFingersCountsOnce(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("a", 64)
	for pair, want := range map[[2]string]int{
		{"", "abc"}: 3, {"abc", "abc"}: 0, {"abc", "bc"}: 1, {"abc", "ab"}: 1, {"abc", "axc"}: 1, {"ab", "ba"}: 1, {"abcd", "badc"}: 2,
		{"ab", "bx"}: 2, {"kitten", "sitting"}: 3, {long, long}: 0, {long, long + "a"}: 64,
	} {
		assert.Equal(t, want, typo.Distance(pair[0], pair[1]), pair)
		assert.Equal(t, want, typo.Distance(pair[1], pair[0]), pair)
	}
}
