package cli

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestE2ESubmitCancelsWhatNoRerunCouldFind(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	for _, c := range []struct {
		flags                  []string
		onInterrupt, onTimeout int
	}{
		{nil, exitEnded, exitEnded},
		{[]string{"--no-cancel-on-interrupt"}, exitNotDone, exitEnded},
		{[]string{"--no-cancel-on-timeout"}, exitEnded, exitNotDone},
		{[]string{"--idempotency-key", "a"}, exitNotDone, exitNotDone},
	} {
		submit := slices.Concat([]string{"submit", "billing", "POST", "/a", "--wait"}, c.flags)
		r := launch(t, o.as("bot"), submit...)
		require.Equal(t, c.onInterrupt, r.interrupt(t, "submitted the call"), "an interrupt with %q: %s", c.flags, r.stderr)
		r = o.run(t, "bot", append(submit, "--timeout", "1ns")...)
		require.Equal(t, c.onTimeout, r.code, "a timeout with %q: %s", c.flags, r.stderr)
	}
	r := o.run(t, "bot", "submit", "billing", "POST", "/a", "--wait", "--idempotency-key", "a", "--timeout", "1ns", "--cancel-on-timeout")
	require.Equal(t, exitEnded, r.code, "the flag overrules the key: %s", r.stderr)
}
