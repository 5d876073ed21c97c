package describe

import (
	"strings"

	"countersign/internal/call/display"
)

// writeURL writes a part of a URL. It decodes percent escapes if the call is being laid out for reading.
func (w *callWriter) writeURL(text string) {
	if w.lines != exactly {
		if decoded := display.URL(text); decoded != text {
			w.write(decoded, oneLine)
			w.decoded = true
			return
		}
	}
	w.write(text, asciiLine)
}

// ShortPath returns a path for a title, in at most room units.
func ShortPath(path string, room int) string {
	if decoded := display.URL(path); decoded != path {
		return ShortInOrder(decoded, room)
	}
	return ShortASCII(path, room)
}

// layOutBody writes a JSON body indented, or a form decoded. It returns false for any other body.
func (w *callWriter) layOutBody(parts []display.Part) bool {
	switch {
	case w.call.IsJSON() && w.call.ValidJSON():
		w.indentJSON(parts)
		return true
	case w.call.IsForm() && !w.call.ValidJSON():
		return w.decodeForm(parts)
	}
	return false
}

// newLine starts an indented line, if the limit allows another.
func (w *callWriter) newLine(depth int) {
	if w.linesUsed++; w.linesUsed >= w.lines {
		w.full = true
	}
	w.put("\n" + strings.Repeat("  ", depth))
}

// indentJSON changes only the white space between tokens, so the order and repeated names stay as they are sent.
func (w *callWriter) indentJSON(parts []display.Part) {
	depth, previous := 0, byte(0)
	for token := range display.JSONTokens(parts) {
		if w.full {
			return
		}
		if token.Text[0] <= ' ' {
			w.bodyShown += len(token.Text)
			continue
		}
		depth = w.spaceBetween(previous, token.Text[0], depth)
		previous = token.Text[0]
		if !token.Hidden {
			w.bodyShown += w.writeJSON(token.Text)
		} else if w.put(token.Text) {
			w.bodyHidden++
		}
	}
	for _, p := range parts {
		if p.Inner { // its marker was counted as a part of its string
			w.bodyHidden, w.bodyShown = w.bodyHidden+1, max(w.bodyShown-len(display.Marker), 0)
		}
	}
}

// spaceBetween writes the white space between two tokens, given their first bytes, and returns the new depth.
func (w *callWriter) spaceBetween(previous, next byte, depth int) int {
	opened, closes := previous == '{' || previous == '[', next == '}' || next == ']'
	switch {
	case opened && closes:
	case opened:
		depth++
		w.newLine(depth)
	case closes:
		depth--
		w.newLine(depth)
	case previous == ',':
		w.newLine(depth)
	case previous == ':':
		w.put(" ")
	}
	return depth
}

// decodeForm writes one field on each line.
func (w *callWriter) decodeForm(parts []display.Part) bool {
	body, _ := w.call.BodyText()
	fields, ok := display.FormFields(body)
	if !ok {
		return false
	}
	visible := 0
	for _, p := range parts {
		if p.Hidden {
			w.bodyHidden++
		} else {
			visible += len(p.Text)
		}
	}
	for i, f := range fields {
		if i > 0 {
			w.newLine(0)
		}
		if w.write(f.Name+" = "+f.Value, oneLine); w.full {
			break
		}
		w.bodyShown = min(w.bodyShown+f.Bytes, visible)
	}
	w.decoded = true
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
