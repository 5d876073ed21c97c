package main

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRewriteChangesOnlyImports(t *testing.T) {
	t.Parallel()
	const source = "package p\n\nimport (\n\t\"%[1]s\"\n\tstore \"%[1]s/db\"\n\t\"countersigned/other\"\n)\n\nconst lock = \"countersign/migrate\"\n"
	got, err := rewriteImports("p.go", fmt.Appendf(nil, source, "countersign"), modulePath("https://example.com/acme/gate/"))
	require.NoError(t, err)
	require.Equal(t, fmt.Sprintf(source, "example.com/acme/gate"), string(got))
}

func TestPublishRefusesWhatGoCannotFetch(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{{"", "v1.0.0"}, {"countersign", "v1.0.0"}, {"example.com/a", "1215b06"}, {"example.com/a", "v1.2"}, {"example.com/a", "v2.0.0"}} {
		require.ErrorContains(t, publish(t.Context(), c[0], c[1], t.TempDir()), "give an address and a tag", "%v", c)
	}
}
