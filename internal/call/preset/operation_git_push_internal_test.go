package preset

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPushNamesItsRefs(t *testing.T) {
	t.Parallel()
	none, before, after := strings.Repeat("0", 40)+" ", strings.Repeat("a", 40)+" ", strings.Repeat("b", 40)+" "
	const capabilities = "\x00 report-status side-band-64k"
	for _, c := range []struct {
		want  string
		lines []string
	}{
		{"Update branch main acme/shop", []string{"shallow " + before, before + after + "refs/heads/main" + capabilities}},
		{"Delete branch a/b acme/shop", []string{before + none + "refs/heads/a/b" + capabilities}},
		{"Create tag v1 acme/shop", []string{none + after + "refs/tags/v1\n"}},
		{
			"Change 3 refs (delete 2, update 1) acme/shop Delete branch y, ref refs/notes/x Update branch main",
			[]string{before + after + "refs/heads/main" + capabilities, before + none + "refs/heads/y", before + none + "refs/notes/x"},
		},
		{"Push to acme/shop", []string{before + after + "refs/heads/main", "push-cert" + capabilities}},
		{"Push to acme/shop", []string{before + after + "refs/heads/main in acme/sandbox"}},
	} {
		var body []byte
		for _, line := range c.lines {
			body = fmt.Appendf(body, "%04x%s", len(line)+4, line)
		}
		require.Equal(t, "Push to acme/shop", describePush("acme/shop", body).Action, "without the end of the commands")
		op := describePush("acme/shop", append(body, "0000PACK"...))
		words := []string{op.Action, op.Object.Value, op.Place}
		for _, d := range op.Details {
			words = append(words, d.Label, d.Value)
		}
		require.Equal(t, c.want, strings.Join(strings.Fields(strings.Join(words, " ")), " "))
		require.False(t, op.Reads)
	}
}
