package termtext_test

import (
	"encoding/csv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/termtext"
)

func FuzzATextIsOneCellAndNoFormula(f *testing.F) {
	for _, seed := range []string{"plain", "=cmd|' /C calc'!A0", `a;""=1`, "a\r\n@b", "\",+1", "\t-1", "\xff"} {
		f.Add(seed)
	}
	alike := strings.NewReplacer("'", "", "\r", "")
	f.Fuzz(func(t *testing.T, text string) {
		line := termtext.CSVField("first") + "," + termtext.CSVField(text)
		rows, err := csv.NewReader(strings.NewReader(line)).ReadAll()
		require.NoError(t, err)
		require.Len(t, rows, 1)
		require.Len(t, rows[0], 2)
		require.Equal(t, alike.Replace(string([]rune(text))), alike.Replace(rows[0][1]))
		elsewhere := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(";\t\r\n", r) }) // as other countries separate
		for _, cell := range append(elsewhere, rows[0][1]) {
			require.NotZero(t, strings.IndexAny(strings.TrimLeft(cell, `"`), "=+-@"), "%q", cell)
		}
	})
}
