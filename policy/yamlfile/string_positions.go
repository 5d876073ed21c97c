package yamlfile

import (
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"
)

// StringPos maps positions in a YAML string to positions in its file.
type StringPos struct {
	value Pos
	// lines has an entry for each line of the string. If it is nil, only the start of the value is known.
	lines []innerLine
}

// innerLine locates one line of a string: its line in the file, the column of each character, and the column after the
// last.
type innerLine struct {
	line    int
	columns []int
}

// Pos returns the position of a character, given its line (from 1) and column (from 0) in the string. It falls back to
// the start of the value.
func (i StringPos) Pos(line, col int) Pos {
	if line < 1 || line > len(i.lines) {
		return i.value
	}
	l := i.lines[line-1]
	return Pos{Src: i.value.Src, Line: l.line, Col: l.columns[min(max(col, 0), len(l.columns)-1)]}
}

// Locate locates a string in its file. It handles one line, plain or quoted, and | blocks.
func (d *Decoder) Locate(n ast.Node, text string) StringPos {
	out := StringPos{value: d.At(n)}
	first, col, spell := out.value.Line, out.value.Col, plainWidth
	if block, ok := n.(*ast.LiteralNode); ok {
		first, col = block.Start.Position.Line+1, 0
	}
	switch n.GetToken().Type { //nolint:exhaustive // the others are plain
	case token.SingleQuoteType:
		col, spell = col+1, singleWidth
	case token.DoubleQuoteType:
		col, spell = col+1, doubleWidth
	}
	for i, line := range strings.Split(text, "\n") {
		raw := d.LineOf(first + i)
		if col == 0 { // the first line of a block sets its indentation
			col = 1 + len(raw) - len([]rune(strings.TrimLeft(string(raw), " ")))
		}
		columns, ok := spelled(raw, []rune(line), col, spell)
		if !ok || i > 0 && n.Type() != ast.LiteralType {
			return StringPos{value: out.value}
		}
		out.lines = append(out.lines, innerLine{line: first + i, columns: columns})
	}
	return out
}

// LineOf returns line n of the current file, or nil.
func (d *Decoder) LineOf(n int) []rune {
	if n < 1 || n > len(d.Src.lines) {
		return nil
	}
	return []rune(d.Src.lines[n-1])
}

// spelled returns the column of each character of text, and of the position after it. It returns
// false when the line does not contain text at col.
func spelled(raw, text []rune, col int, width func(raw []rune, r rune) int) ([]int, bool) {
	columns := make([]int, 0, len(text)+1)
	for _, r := range text {
		if col < 1 || col > len(raw) {
			return nil, false
		}
		n := width(raw[col-1:], r)
		if n == 0 {
			return nil, false
		}
		columns = append(columns, col)
		col += n
	}
	return append(columns, col), true
}

// plainWidth, singleWidth and doubleWidth return how many source characters encode r in a plain,
// single-quoted or double-quoted string, or 0 when the source has another character.
func plainWidth(raw []rune, r rune) int {
	if raw[0] != r {
		return 0
	}
	return 1
}

func singleWidth(raw []rune, r rune) int {
	if r == '\'' && len(raw) > 1 && raw[0] == r && raw[1] == r {
		return 2
	}
	return plainWidth(raw, r)
}

func doubleWidth(raw []rune, r rune) int {
	if raw[0] != '\\' || len(raw) < 2 {
		return plainWidth(raw, r)
	}
	switch raw[1] {
	case 'x':
		return 4
	case 'u':
		return 6
	case 'U':
		return 10
	}
	return 2
}
