package describe

import (
	"strings"

	"countersign/internal/call/display"
)

// writeURL writes a part of a URL. It decodes percent escapes if the call is being laid out for reading.
func (e *callWriter) writeURL(text string) {
	if e.lines != exactly {
		if decoded := display.URL(text); decoded != text {
			e.write(decoded, oneLine)
			e.decoded = true
			return
		}
	}
	e.write(text, asciiLine)
}

// ReadableAddress returns [Subject.Address] as an [Excerpt] shows it, in at most room units.
func (s Subject) ReadableAddress(room int) string {
	e := callWriter{screen: screen{room: room, ordered: true}, lines: 1}
	e.writeURL(s.Address())
	return e.out.String()
}

// ShortPath returns a path for a title, in at most room units.
func ShortPath(path string, room int) string {
	if decoded := display.URL(path); decoded != path {
		return ShortInOrder(decoded, room)
	}
	return ShortASCII(path, room)
}

// layOutBody writes a JSON body indented, or a form decoded. It returns false for any other body.
func (e *callWriter) layOutBody(parts []display.Part) bool {
	switch {
	case e.call.IsJSON() && e.call.ValidJSON():
		e.indentJSON(parts)
		return true
	case e.call.IsForm() && !e.call.ValidJSON():
		return e.decodeForm(parts)
	}
	return false
}

// newLine starts an indented line, if the limit allows another.
func (e *callWriter) newLine(depth int) {
	if e.linesUsed++; e.linesUsed >= e.lines {
		e.full = true
	}
	e.put("\n" + strings.Repeat("  ", depth))
}

// indentJSON changes only the white space between tokens, so the order and repeated names stay as they are sent.
func (e *callWriter) indentJSON(parts []display.Part) {
	depth, previous := 0, byte(0)
	for token := range display.JSONTokens(parts) {
		if e.full {
			return
		}
		if token.Text[0] <= ' ' {
			e.bodyShown += len(token.Text)
			continue
		}
		depth = e.spaceBetween(previous, token.Text[0], depth)
		previous = token.Text[0]
		if !token.Hidden {
			e.bodyShown += e.writeJSON(token.Text)
		} else if e.put(token.Text) {
			e.bodyHidden++
		}
	}
}

// spaceBetween writes the white space between two tokens, given their first bytes, and returns the new depth.
func (e *callWriter) spaceBetween(previous, next byte, depth int) int {
	opened, closes := previous == '{' || previous == '[', next == '}' || next == ']'
	switch {
	case opened && closes:
	case opened:
		depth++
		e.newLine(depth)
	case closes:
		depth--
		e.newLine(depth)
	case previous == ',':
		e.newLine(depth)
	case previous == ':':
		e.put(" ")
	}
	return depth
}

// decodeForm writes one field on each line.
func (e *callWriter) decodeForm(parts []display.Part) bool {
	body, _ := e.call.BodyText()
	fields, ok := display.FormFields(body)
	if !ok {
		return false
	}
	visible := 0
	for _, p := range parts {
		if p.Hidden {
			e.bodyHidden++
		} else {
			visible += len(p.Text)
		}
	}
	for i, f := range fields {
		if i > 0 {
			e.newLine(0)
		}
		if e.write(f.Name+" = "+f.Value, oneLine); e.full {
			break
		}
		e.bodyShown = min(e.bodyShown+f.Bytes, visible)
	}
	e.decoded = true
	return true
}

const (
	// maxLaidOut is the largest body, in bytes, that is shown laid out as well as exactly.
	maxLaidOut = 8 << 10
	// maxShortBody is the largest body, in bytes, that is easy to read on one line.
	maxShortBody = 80
)

// LaidOut returns the whole call laid out for reading, to show beside exact, the text of [Subject.Exact]. It returns
// false if the body is large, if the result exceeds room units, or if the exact bytes are as easy to read.
func (s Subject) LaidOut(exact string, room int) (string, bool) {
	size := display.Mask(s.Ticket).BodySize()
	if size > maxLaidOut {
		return "", false
	}
	e := s.reveal(room, maxLaidOut)
	text := e.out.String()
	if e.full || text == exact || size <= maxShortBody && !e.decoded && !e.call.IsForm() {
		return "", false
	}
	if head, body, _ := strings.Cut(text, "\n\n"); strings.HasPrefix(exact, head+"\n\n") { // only the body differs
		text = body
	}
	return text, true
}
