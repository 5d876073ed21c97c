package phrase

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestDidYouMeanNamesTheFirstOfTheClosest(t *testing.T) {
	t.Parallel()
	assert.Equal(t, `did you mean "axx"?`, DidYouMean("abc", []string{"xxx", "axx", "ayy"}))
	assert.Equal(t, `did you mean "abx"?`, DidYouMean("abc", []string{"axx", "abx"}))
	assert.Empty(t, DidYouMean("abc", []string{"xxx"}))
}
