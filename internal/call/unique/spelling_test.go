package unique_test

import (
	"testing"
	"unicode"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/width"
)

func TestUnicodeTablesAreThoseOfTheStoredDigests(t *testing.T) {
	t.Parallel()
	for name, version := range map[string]string{
		"unicode": unicode.Version, "norm": norm.Version, "width": width.UnicodeVersion, "cases": cases.UnicodeVersion,
	} {
		require.Equal(t, "15.0.0", version, "package %s has other tables of Unicode, as it does from Go 1.27 on. "+
			"The stored digests of unique depend on them, so an invoice with a newly assigned character could be paid twice. "+
			"Keep the old tables, or have Spellings return the digests under both", name)
	}
}
