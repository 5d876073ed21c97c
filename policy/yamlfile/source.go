package yamlfile

import (
	"fmt"
	"path/filepath"
	"strings"
	"unicode"
)

// Source is the text of one file, kept for excerpts.
type Source struct {
	Name  string
	lines []string
	// hide says which parts of a line must not be quoted.
	hide map[int][]span
	// broken is set when the text is not valid YAML, so that hide may have missed something.
	broken bool
	// expanded is how much its aliases have expanded to; see maxExpansion.
	expanded int
}

// NewSource splits a file's text into lines.
func NewSource(name, text string) *Source {
	return &Source{Name: name, lines: strings.Split(text, "\n"), hide: make(map[int][]span)}
}

// Dir is what file: references are relative to.
func (s *Source) Dir() string { return filepath.Dir(s.Name) }

// Pos is a position in a file. The zero Pos means none.
type Pos struct {
	Src       *Source
	Line, Col int
}

// text returns the whole line. It may hold a secret, so it must not be shown.
func (p Pos) text() string {
	if p.Src == nil || p.Line < 1 || p.Line > len(p.Src.lines) {
		return ""
	}
	return p.Src.lines[p.Line-1]
}

// excerptWidth is how much of a line is quoted, in characters.
const excerptWidth = 120

// excerpt quotes the line with a caret under the column.
func (p Pos) excerpt() string {
	if p.Src == nil || p.Line < 1 || p.Line > len(p.Src.lines) {
		return ""
	}
	line, col := p.Src.blanked(p.Line, p.Col)
	runes := []rune(line)
	col = min(max(col, 1), len(runes)+1)
	if start := col - excerptWidth + 20; start > 0 {
		runes, col = append([]rune("…"), runes[start:]...), col-start+1
	}
	if len(runes) > excerptWidth {
		runes = append(runes[:excerptWidth:excerptWidth], '…')
	}
	for i, r := range runes {
		if !unicode.IsPrint(r) {
			runes[i] = '\ufffd' // the file must not control the terminal or reorder the line
		}
	}
	return fmt.Sprintf("%5d | %s\n      | %s^", p.Line, string(runes), strings.Repeat(" ", col-1))
}

// RelativeTo describes p for a message at other. It names the file only if that differs.
func (p Pos) RelativeTo(other Pos) string {
	if p.Src == nil || other.Src == nil || p.Src.Name == other.Src.Name {
		return fmt.Sprintf("line %d", p.Line)
	}
	return fmt.Sprintf("%s, line %d", p.Src.Name, p.Line)
}
