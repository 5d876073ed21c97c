//go:build linux || darwin

package doctor

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestALowDiskGetsAWarning(t *testing.T) {
	t.Parallel()
	free, known := freeDisk(t.TempDir())
	require.True(t, known)
	require.Positive(t, free)
	_, known = freeDisk("")
	require.False(t, known)

	var out strings.Builder
	d := &doctor{reporter: reporter{out: &out, json: true}}
	d.reportDisk(2 << 30)
	require.Empty(t, out.String())
	d.reportDisk(500 << 20)
	require.Contains(t, out.String(), "has 500 MiB left")
}
