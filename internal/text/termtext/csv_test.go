package termtext_test

import (
	"encoding/csv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/text/termtext"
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

func TestCSVTextMarksWhatASpreadsheetWouldConvert(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"0012345", "12345678901234567890", "1e5", "3/4", " =2+2", "=A1", "-5", "$1,200.50", "50%", "(12)", "2026-03-02T09:00:00Z", "9:30 PM", "MARCH1", "2 Sep 2026", "TRUE",
	} {
		require.Equal(t, `"'`+text+`"`, termtext.CSVText(text))
	}
	for _, text := range []string{"", "cus_42", "3 refunds", "Refund 42.00 EUR", "May", "true story", "/refunds/7"} {
		require.Equal(t, `"`+text+`"`, termtext.CSVText(text))
	}
}
