package service

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
)

func TestSoftLimitFollowsTheContainer(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int64{"536870912\n": 384 << 20, "max\n": memoryLimit, "9223372036854771712\n": memoryLimit} {
		assert.Equal(t, want, softLimit(fstest.MapFS{"memory.max": {Data: []byte(text)}}), text)
	}
	assert.EqualValues(t, memoryLimit, softLimit(fstest.MapFS{}))
}
