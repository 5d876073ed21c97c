package term

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/width"
)

const (
	gap     = 2  // between two columns
	idWidth = 30 // of the longest ID
	// A list keeps more than mainColumns columns only if each can be readable wide.
	mainColumns = 4
	readable    = 20
)

var (
	// word matches the text up to the next place where a line may break.
	word = regexp.MustCompile(`[^ \p{Han}\p{Hiragana}\p{Katakana}]+ *|. *`)
	// uncut matches an ID or a time at the start of a cell, and the space for an ellipsis after it.
	uncut  = regexp.MustCompile(`^([a-z]{3}_[0-9a-z]{12,} ?|tkt_\w+…\w+|\d{4}-\d\d-\d\d [\d:]+( \S+)?$)`)
	halfID = regexp.MustCompile(`\b(tkt|msg)_[0-9a-z]{0,25}$`)
)

// Columns aligns rows into columns, and omits nothing. In a terminal, a cell that does not fit continues on the next
// line. Words stay whole, so that an ID or a path can be copied. style, if set, colours each line of a cell.
func (s Style) Columns(indent string, rows [][]string, style func(row, column int, text string) string) string {
	widths := widest(rows, s.measure)
	if s.Width > 0 {
		s.shrink(widths, widest(rows, s.longestWord), len(indent))
	}
	return s.align(indent, rows, widths, style)
}

// List is Columns for a list with a header, whose items can be shown in full elsewhere. In a terminal, it cuts long cells,
// and omits the last columns if it must. It never cuts an ID, a time or the column STATE.
func (s Style) List(rows [][]string, style func(row, column int, text string) string) string {
	if s.Width == 0 {
		return s.Columns("", rows, style)
	}
	header := rows[0]
	widths := widest(rows, s.measure)
	least := widest(rows, func(cell string) int { return s.measure(uncut.FindString(cell)) })
	var wanted []int
	for i, name := range header {
		least[i] = max(least[i], len(name))
		if name == "STATE" {
			least[i] = widest(rows, s.longestWord)[i]
		}
		if name == "CALL" { // the title matters more than the columns after it
			wanted = append(wanted, min(widths[i], 2*readable))
			continue
		}
		wanted = append(wanted, max(least[i], min(widths[i], readable)))
	}
	n := len(header)
	for n > mainColumns && total(wanted[:n]) > s.Width {
		n--
	}
	for n > 1 && total(least[:n]) > s.Width {
		n--
	}
	if total(wanted[:n]) <= s.Width {
		least = wanted
	}
	s.shrink(widths[:n], least, 0)
	shown := make([][]string, len(rows))
	for r, row := range rows {
		for i, cell := range row[:n] {
			if header[i] != "STATE" {
				cell = s.cut(cell, widths[i])
			}
			shown[r] = append(shown[r], cell)
		}
	}
	return s.align("", shown, widths, style)
}

// Fits reports whether the terminal has room for the first columns of rows.
func (s Style) Fits(rows [][]string, columns int) bool {
	return total(widest(rows, s.measure)[:columns]) <= s.Width
}

func (s Style) align(indent string, rows [][]string, widths []int, style func(row, column int, text string) string) string {
	var b strings.Builder
	for r, row := range rows {
		rest := slices.Clone(row)
		for more := true; more; more = strings.Join(rest, "") != "" {
			line := indent
			for i := range rest {
				var cell string
				cell, rest[i] = s.breakLine(rest[i], widths[i])
				pad := strings.Repeat(" ", max(widths[i]-s.measure(cell), 0)+gap)
				if style != nil {
					cell = style(r, i, cell)
				}
				line += cell + pad
			}
			b.WriteString(strings.TrimRight(line, " ") + "\n")
		}
	}
	return b.String()
}

// shrink narrows the widest columns until the table fits, or each has its least width.
func (s Style) shrink(widths, least []int, indent int) {
	for limit := s.Width; limit > 0 && indent+total(widths) > s.Width; limit-- {
		for i := range widths {
			widths[i] = min(widths[i], max(limit, least[i]))
		}
	}
}

// breakLine splits off the words that fit, and at least one.
func (s Style) breakLine(text string, room int) (line, rest string) {
	if s.measure(text) <= room {
		return text, ""
	}
	for _, next := range word.FindAllString(text, -1) {
		if line != "" && s.measure(strings.TrimRight(line+next, " ")) > room {
			break
		}
		line += next
	}
	return strings.TrimRight(line, " "), text[len(line):]
}

func (s Style) cut(text string, room int) string {
	if s.measure(text) <= room {
		return text
	}
	for s.measure(text) >= room {
		_, size := utf8.DecodeLastRuneInString(text)
		text = text[:len(text)-size]
	}
	return halfID.ReplaceAllString(text, "") + "…"
}

// measure returns the columns that text takes in a terminal. For a pipe it counts characters.
func (s Style) measure(text string) (n int) {
	for _, r := range text {
		switch kind := width.LookupRune(r).Kind(); {
		case s.Width > 0 && unicode.In(r, unicode.Mn, unicode.Me):
		case s.Width > 0 && (kind == width.EastAsianWide || kind == width.EastAsianFullwidth):
			n += 2
		default:
			n++
		}
	}
	return n
}

// longestWord counts no more than an ID, so that one long URL does not widen the other rows.
func (s Style) longestWord(text string) (n int) {
	for _, w := range word.FindAllString(text, -1) {
		n = max(n, s.measure(strings.TrimRight(w, " ")))
	}
	return min(n, idWidth)
}

// widest returns the largest size in each column.
func widest(rows [][]string, size func(cell string) int) (widths []int) {
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], size(cell))
		}
	}
	return widths
}

func total(widths []int) int {
	sum := -gap
	for _, w := range widths {
		sum += w + gap
	}
	return sum
}
