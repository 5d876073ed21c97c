package yamlfile

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml/token"
)

// A reviewer must see what the parser reads, so invisible characters are refused outside comments.
// The lexer gets a copy of the text without them, and its tokens say where the comments are.

// tokenize lexes the file with each tab replaced by tab, and other odd characters by U+FFFD.
// Overlong lines are cut: checkCharacters refuses them unless the cut is inside a comment.
func (s *Source) tokenize(tab string) token.Tokens {
	lines := make([]string, len(s.lines))
	for i, line := range s.lines {
		lines[i] = strings.ReplaceAll(lexable(line), "\t", tab)
	}
	return lexLines(lines)
}

func lexable(line string) string {
	return strings.Map(func(r rune) rune {
		if r != '\t' && !isJoiner(r) && isOdd(r) {
			return utf8.RuneError
		}
		return r
	}, line[:min(len(line), maxLine)])
}

// commentColumn returns the column of a comment's #, or 0 if the token is not on the line it names.
func (s *Source) commentColumn(tk *token.Token) int {
	line := strings.ReplaceAll(lexable(Pos{Src: s, Line: tk.Position.Line}.text()), "\t", " ")
	before, ok := strings.CutSuffix(line, "#"+tk.Value)
	if !ok {
		return 0
	}
	return utf8.RuneCountInString(before) + 1
}

// checkCharacters reports overlong lines and invisible characters outside comments.
func (d *Decoder) checkCharacters(tokens token.Tokens) bool {
	comments := make(map[int]int)
	for _, tk := range tokens {
		if tk.Type == token.CommentType {
			comments[tk.Position.Line] = d.Src.commentColumn(tk)
		}
	}
	before, tabs := len(d.Problems), false
	for i, line := range d.Src.lines {
		at := Pos{Src: d.Src, Line: i + 1, Col: 1}
		if col := comments[at.Line]; col > 0 {
			line = line[:ByteOffset(line, col)]
			d.checkComment(Pos{Src: d.Src, Line: at.Line, Col: col}, at.text()[len(line):])
		}
		if len(line) > maxLine {
			d.Problem(at, "break it into several lines", "the line is longer than %s", FormatSize(maxLine))
		} else if at.Col = oddCharacter(line); at.Col > 0 {
			d.reportCharacter(at)
		}
		tabs = tabs || strings.Contains(line, "\t")
	}
	if tabs && len(d.Problems) == before {
		d.checkTabs(tokens)
	}
	return len(d.Problems) == before
}

// unicodeLineBreaks end a line in some editors and in YAML 1.1, but not here.
const unicodeLineBreaks = "\u0085\u2028\u2029"

// fieldInComment finds a field or a list item after a Unicode line break.
var fieldInComment = regexp.MustCompile(`[` + unicodeLineBreaks + `]\s*(- |[\w-]+:( |$))`)

// checkComment reports a comment whose rest an editor may show as a line of its own.
func (d *Decoder) checkComment(at Pos, comment string) {
	if !strings.ContainsAny(strings.TrimSpace(comment), unicodeLineBreaks) {
		return
	}
	report := d.Warn
	if fieldInComment.MatchString(comment) {
		report = d.Problem
	}
	report(at, "replace it with an ordinary line break", "the comment has a Unicode line break, and the text after it is still part of the comment")
}

func (d *Decoder) reportCharacter(at Pos) {
	r, _ := utf8.DecodeRuneInString(at.text()[ByteOffset(at.text(), at.Col):])
	if r == utf8.RuneError {
		d.Problem(at, "save the file as UTF-8", "the line has a byte that is not UTF-8")
		return
	}
	hint := "remove it"
	if r == 0 {
		hint = "save the file as UTF-8" // it is probably UTF-32, or UTF-16 without a byte order mark
	}
	d.Problem(at, hint, "the line has the invisible character %U", r)
}

// checkTabs reports the first tab that indents a block or is part of a value. Any other tab
// separates tokens as a space does.
func (d *Decoder) checkTabs(tokens token.Tokens) {
	wider := d.Src.tokenize("  ")
	depth, line := 0, 0
	for i, tk := range tokens {
		if tk.Type == token.CommentType {
			continue
		}
		if tk.Position.Line != line && depth == 0 {
			text := d.place(tk).text()
			if strings.HasPrefix(strings.TrimLeft(text, " "), "\t") {
				d.Problem(d.nextTab(tk.Position.Line), "indent with spaces", "the line is indented with a tab")
				return
			}
		}
		if i >= len(wider) || wider[i].Value != tk.Value {
			d.Problem(d.nextTab(max(line, 1)), `write a space, or \t inside double quotes`, "the value has a tab in it")
			return
		}
		depth, line = depth+bracketStep(tk), tk.Position.Line
	}
}

// nextTab returns the position of the first tab in or after a line.
func (d *Decoder) nextTab(from int) Pos {
	for line := from; line <= len(d.Src.lines); line++ {
		if before, _, ok := strings.Cut(d.Src.lines[line-1], "\t"); ok {
			return Pos{Src: d.Src, Line: line, Col: utf8.RuneCountInString(before) + 1}
		}
	}
	return Pos{Src: d.Src, Line: from, Col: 1}
}

// oddCharacter returns the column of the first invalid byte or odd character, or 0. It allows a
// tab, and a joiner between two non-ASCII characters, as in emoji and Persian.
func oddCharacter(line string) int {
	col := 0
	for i, r := range line {
		col++
		_, width := utf8.DecodeRuneInString(line[i:])
		joins := isJoiner(r) && i > 0 && i+width < len(line) && line[i-1] >= utf8.RuneSelf && line[i+width] >= utf8.RuneSelf
		if r == utf8.RuneError && width == 1 || r != '\t' && !joins && isOdd(r) {
			return col
		}
	}
	return 0
}

func isJoiner(r rune) bool { return r == '\u200c' || r == '\u200d' }

// isOdd reports whether an editor may hide a character, or let it change how others are shown.
func isOdd(r rune) bool {
	return r < ' ' || r >= 0x7f && r <= 0x9f ||
		r >= 0x200b && r <= 0x200f || r >= 0x2028 && r <= 0x202e || r >= 0x2060 && r <= 0x206f || r == 0xfeff
}

// ByteOffset returns where a column, counted in characters from 1, begins in a line.
func ByteOffset(line string, col int) int {
	for i := range line {
		if col--; col == 0 {
			return i
		}
	}
	return len(line)
}
