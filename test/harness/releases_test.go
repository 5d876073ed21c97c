package harness_test

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/test/harness"
)

func TestPagesListEveryRelease(t *testing.T) {
	t.Parallel()
	upgrading, err := os.ReadFile("../../UPGRADING.md")
	require.NoError(t, err)
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	require.NoError(t, err)
	var rows []string
	for _, r := range harness.Releases {
		rows = append(rows, fmt.Sprintf("| %s | %s | %d |", r.Version, r.Commit, r.Schema))
		dated := regexp.MustCompile(`(?m)^## ` + regexp.QuoteMeta(r.Version) + ` \(\d{4}-\d\d-\d\d\)$`)
		require.True(t, dated.Match(changelog), "the changelog has no date for %s", r.Version)
	}
	require.Equal(t, rows, regexp.MustCompile(`(?m)^\| \d+\.\d+\.\d+ \|.*$`).FindAllString(string(upgrading), -1))
}

func TestReleaseIsFoundByVersionOrCommit(t *testing.T) {
	t.Parallel()
	last := harness.LastRelease()
	for _, name := range []string{"last", last.Version, last.Commit} {
		found, ok := harness.FindRelease(name)
		require.True(t, ok, name)
		require.Equal(t, last, found)
	}
	_, ok := harness.FindRelease("0.0.1")
	require.False(t, ok)
	require.True(t, last.AtLeast(last.Version))
	require.True(t, last.AtLeast("0.2.0"))
	require.False(t, harness.Releases[0].AtLeast("0.2.0"))
}

func TestCheckoutWithoutHistorySaysWhatItNeeds(t *testing.T) {
	t.Setenv("GIT_DIR", t.TempDir())
	_, err := harness.Checkout(t.Context(), "0.5.0")
	require.ErrorIs(t, err, harness.ErrNoHistory)
	require.ErrorContains(t, err, "4862f758")
	require.ErrorContains(t, err, "git fetch --unshallow")
}
