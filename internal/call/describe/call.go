package describe

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/mcp/toolcall"
	"countersign/internal/text/plural"
)

// Excerpt is a call as far as a screen has room for it, with a summary of what is not shown.
type Excerpt struct {
	// Text is the request line, the headers, and after an empty line the body. From [Subject.InFields] it is only the
	// listed fields of the body, and may be empty.
	Text string
	// Call holds the request line and the headers. Only [Subject.InFields] sets it.
	Call []string
	// Omitted counts the fields of the body that had no room in Text.
	Omitted int
	// Account says what is hidden, cut or spelled out.
	Account []string
	// Complete is true if nothing was left out for lack of room.
	Complete bool
}

// Excerpt shows the call in at most room units, with its body laid out in at most so many lines. It leaves out routine
// headers.
func (s Subject) Excerpt(room, lines int) Excerpt {
	e := s.begin(room, lines)
	e.skipRoutine()
	e.headers()
	e.body()
	return Excerpt{Text: orEllipsis(e.out.String()), Account: e.account(), Complete: !e.full}
}

// Exact shows the call as it is sent, in at most room units.
func (s Subject) Exact(room int) Excerpt {
	e := s.reveal(room, exactly)
	return Excerpt{Text: e.out.String(), Account: e.account(), Complete: !e.full}
}

// Line is the request line alone, with an ellipsis if that is not all of it. It does not look at the rest of the call.
func (s Subject) Line(room int) string { return orEllipsis(s.begin(room, 1).line) }

func orEllipsis(text string) string {
	if text == "" { // no room for as much as the method
		return "…"
	}
	return text
}

// exactly is the number of lines that turns the layout off, so that a call is shown as it is sent.
const exactly = 0

// begin renders the request line.
func (s Subject) begin(room, lines int) *callWriter {
	if s.isRun() {
		return s.beginRun(room)
	}
	call := display.Mask(s.Ticket).WithHeaders(s.SetHeaders)
	w := &callWriter{screen: screen{room: room, ordered: true}, call: call, lines: lines}
	if toolcall.Name(s.Ticket.Call) == "" { // the headers of a tool call only mark it, and are not sent
		w.listed = call.Headers()
	}
	w.requestLine(Verb(s.Ticket.Call), s.Address())
	if w.line = w.out.String(); w.full {
		w.line += "…"
	}
	return w
}

// reveal writes out the call as far as there is room.
func (s Subject) reveal(room, lines int) *callWriter {
	e := s.begin(room, lines)
	e.headers()
	e.body()
	return e
}

// callWriter writes a call as far as there is room, and counts what it shows and hides.
type callWriter struct {
	screen
	// line is the request line, with an ellipsis if that is not all of it.
	line string
	call display.Masked
	// run is true if the text is a run's scope, and not a call.
	run bool
	// listed are the headers to show.
	listed []display.Header

	headersShown, headersHidden, queryHidden int
	bodyShown, bodyHidden                    int
	// parts is the body as it is shown. binary counts the runs of it that are shown by their size and hash.
	parts  []display.Part
	binary int
	// extracted is set if the text values of a binary body are shown too.
	extracted bool
	// letters counts the \u escapes of the body that are shown decoded. literal turns that decoding off.
	letters int
	literal bool
	// lines limits the lines of a body that is laid out for reading; see [exactly]. decoded is set once percent escapes
	// were decoded.
	lines, linesUsed int
	decoded          bool
}

// requestLine shows the whole address, as it will be called.
func (w *callWriter) requestLine(verb, address string) {
	w.write(verb, asciiLine)
	w.put(" ")
	w.writeURL(address)
	query := w.call.Query()
	if query == nil {
		return
	}
	w.put("?")
	for _, p := range query {
		switch {
		case !p.Hidden:
			w.writeURL(p.Text)
		case w.put(display.Marker):
			w.queryHidden++
		}
	}
}

// routineHeaders are what HTTP clients send by default. They do not change what a call does.
var routineHeaders = []approvals.Header{
	{Name: "Accept", Value: "*/*"},
	{Name: "Accept", Value: "application/json"},
	{Name: "Accept", Value: "application/json, */*"},
	{Name: "Accept", Value: "application/json, text/plain, */*"},
}

// skipRoutine leaves the routine headers, and any others that are given, to the full view.
func (w *callWriter) skipRoutine(more ...approvals.Header) {
	w.listed = slices.DeleteFunc(slices.Clone(w.listed), func(h display.Header) bool {
		shown := approvals.Header{Name: h.Name, Value: h.Value.Text}
		return slices.Contains(routineHeaders, shown) || slices.Contains(more, shown)
	})
}

func (w *callWriter) headers() {
	for _, h := range w.listed {
		w.put("\n")
		w.write(h.Name, asciiLine)
		w.put(": ")
		if h.Value.Hidden {
			w.put(display.Marker)
		} else {
			w.write(h.Value.Text, oneLine)
		}
		switch {
		case w.full:
		case h.Value.Hidden:
			w.headersHidden++
		default:
			w.headersShown++
		}
	}
}

func (w *callWriter) body() {
	if w.call.BodySize() == 0 {
		return
	}
	parts, _ := w.call.Body()
	w.parts = parts
	w.put("\n\n")
	if w.binaryBody() || w.lines != exactly && w.layOutBody(parts) {
		return
	}
	isJSON := w.call.IsJSON()
	// If the body mixed both line ends, an approver could not tell which line has which.
	w.crlf = !slices.ContainsFunc(parts, func(p display.Part) bool { return strings.Count(p.Text, "\n") != strings.Count(p.Text, "\r\n") })
	for _, p := range parts {
		switch {
		case p.Hidden:
			if w.put(p.InBody()) {
				w.bodyHidden++
			}
		case !w.literal && isJSON:
			w.bodyShown += w.writeJSON(p.Text)
		default:
			w.bodyShown += w.write(p.Text, lines)
		}
	}
}

// binaryBody writes a body with its binary data replaced by the size and the hash. It returns false if there is none.
func (w *callWriter) binaryBody() bool {
	runs, extracted := w.call.Binary()
	if runs == nil {
		return false
	}
	w.parts = nil
	for _, run := range runs {
		var text string
		if run.Binary {
			text = fmt.Sprintf("[binary, %s, SHA-256 %x]", plural.Count(len(run.Bytes), "byte", "bytes"), run.Hash())
			w.binary++
			w.put(text)
		} else {
			text = string(run.Bytes)
			w.bodyShown += w.write(text, lines)
		}
		w.parts = append(w.parts, display.Part{Text: text})
	}
	if extracted != "" {
		text := "\n[text extracted from it, without field names, numbers and flags]\n" + extracted
		w.write(text, lines)
		w.parts[len(w.parts)-1].Text += text
		w.extracted = true
	}
	return true
}

// writeJSON is write with \u escapes decoded; see [display.Letters]. It does not scan text that cannot fit.
func (w *callWriter) writeJSON(text string) (shown int) {
	within := text[:min(len(text), (w.room+1)*len(`\u00fc`))]
	for _, run := range display.LetterRuns(within) {
		letters := display.Letters(text[run[0]:run[1]])
		if letters == text[run[0]:run[1]] || display.ImitatesBetween(text[:run[0]], letters, text[run[1]:]) {
			continue
		}
		if shown += w.write(text[shown:run[0]], lines); w.full {
			return shown
		}
		before := w.spelled
		if w.write(letters, lines); w.full {
			return shown
		}
		// Invisible characters stay escaped, as they were sent.
		w.letters += utf8.RuneCountInString(letters) - (w.spelled - before)
		w.spelled, shown = before, run[1]
	}
	return shown + w.write(text[shown:], lines)
}

// account summarises what is redacted, cut and escaped.
func (w *callWriter) account() (out []string) {
	if w.run {
		return []string{"Countersign cannot check which command runs"}
	}
	if w.bodyShown < w.call.BodySize() || w.bodyHidden > 0 {
		out = append(out, w.bodyAccount())
	}
	if n := len(w.listed); n > w.headersShown {
		text := "headers: " + plural.Number(w.headersShown) + " shown"
		if w.headersHidden > 0 {
			text += ", " + plural.Number(w.headersHidden) + " redacted"
		}
		if left := n - w.headersShown - w.headersHidden; left > 0 {
			text += ", " + plural.Number(left) + " not shown"
		}
		out = append(out, text)
	}
	if w.queryHidden > 0 {
		out = append(out, "query: "+plural.Count(w.queryHidden, "value", "values")+" redacted")
	}
	return append(out, w.changes()...)
}

// changes says how the text that is shown differs from the bytes that are sent, or from what the upstream may read.
func (w *callWriter) changes() (out []string) {
	if n := w.call.SharedNames(); n > 0 {
		out = append(out, plural.Count(n, "name is", "names are")+" in both the query and the body, and the upstream may use either value")
	}
	if w.decoded {
		out = append(out, "URL encoding decoded")
	}
	if w.crlfShown {
		out = append(out, "lines end in CRLF")
	}
	if w.letters > 0 {
		out = append(out, plural.Count(w.letters, "letter", "letters")+` sent as \u…`)
	}
	if w.spelled > 0 {
		out = append(out, plural.Count(w.spelled, "character", "characters")+` spelled out as \u… or \x…`)
	}
	return out
}

func (w *callWriter) bodyAccount() string {
	if w.extracted {
		return "binary body, shown as its size, its hash and extracted text"
	}
	if w.binary > 0 && len(w.parts) == 1 {
		return "binary body, shown as its size and hash"
	}
	text := "the whole body is shown"
	if w.bodyShown < w.call.BodySize() {
		text = "only " + plural.Number(w.bodyShown) + " of the body's " + plural.Number(w.call.BodySize()) + " bytes are shown"
	}
	if w.binary > 0 {
		text += ", " + plural.Count(w.binary, "binary file", "binary files") + " as size and hash"
	}
	if w.bodyHidden > 0 {
		text += ", " + plural.Count(w.bodyHidden, "part", "parts") + " redacted"
	}
	return text
}
