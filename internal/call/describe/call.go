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
	e := &callWriter{screen: screen{room: room, ordered: true}, call: call, lines: lines}
	if toolcall.Name(s.Ticket.Call) == "" { // the headers of a tool call only mark it, and are not sent
		e.listed = call.Headers()
	}
	e.requestLine(Verb(s.Ticket.Call), s.Address())
	if e.line = e.out.String(); e.full {
		e.line += "…"
	}
	return e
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
func (e *callWriter) requestLine(verb, address string) {
	e.write(verb, asciiLine)
	e.put(" ")
	e.writeURL(address)
	query := e.call.Query()
	if query == nil {
		return
	}
	e.put("?")
	for _, p := range query {
		switch {
		case !p.Hidden:
			e.writeURL(p.Text)
		case e.put(display.Marker):
			e.queryHidden++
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
func (e *callWriter) skipRoutine(more ...approvals.Header) {
	e.listed = slices.DeleteFunc(slices.Clone(e.listed), func(h display.Header) bool {
		shown := approvals.Header{Name: h.Name, Value: h.Value.Text}
		return slices.Contains(routineHeaders, shown) || slices.Contains(more, shown)
	})
}

func (e *callWriter) headers() {
	for _, h := range e.listed {
		e.put("\n")
		e.write(h.Name, asciiLine)
		e.put(": ")
		if h.Value.Hidden {
			e.put(display.Marker)
		} else {
			e.write(h.Value.Text, oneLine)
		}
		switch {
		case e.full:
		case h.Value.Hidden:
			e.headersHidden++
		default:
			e.headersShown++
		}
	}
}

func (e *callWriter) body() {
	if e.call.BodySize() == 0 {
		return
	}
	parts, _ := e.call.Body()
	e.parts = parts
	e.put("\n\n")
	if e.binaryBody() || e.lines != exactly && e.layOutBody(parts) {
		return
	}
	isJSON := e.call.IsJSON()
	// If the body mixed both line ends, an approver could not tell which line has which.
	e.crlf = !slices.ContainsFunc(parts, func(p display.Part) bool { return strings.Count(p.Text, "\n") != strings.Count(p.Text, "\r\n") })
	for _, p := range parts {
		switch {
		case p.Hidden:
			if e.put(`"` + display.Marker + `"`) {
				e.bodyHidden++
			}
		case !e.literal && isJSON:
			e.bodyShown += e.writeJSON(p.Text)
		default:
			e.bodyShown += e.write(p.Text, lines)
		}
	}
}

// binaryBody writes a body with its binary data replaced by the size and the hash. It returns false if there is none.
func (e *callWriter) binaryBody() bool {
	runs, extracted := e.call.Binary()
	if runs == nil {
		return false
	}
	e.parts = nil
	for _, run := range runs {
		var text string
		if run.Binary {
			text = fmt.Sprintf("[binary, %s, SHA-256 %x]", plural.Count(len(run.Bytes), "byte", "bytes"), run.Hash())
			e.binary++
			e.put(text)
		} else {
			text = string(run.Bytes)
			e.bodyShown += e.write(text, lines)
		}
		e.parts = append(e.parts, display.Part{Text: text})
	}
	if extracted != "" {
		text := "\n[text extracted from it, without field names, numbers and flags]\n" + extracted
		e.write(text, lines)
		e.parts[len(e.parts)-1].Text += text
		e.extracted = true
	}
	return true
}

// writeJSON is write with \u escapes decoded; see [display.Letters]. It does not scan text that cannot fit.
func (e *callWriter) writeJSON(text string) (shown int) {
	within := text[:min(len(text), (e.room+1)*len(`\u00fc`))]
	for _, run := range display.LetterRuns(within) {
		letters := display.Letters(text[run[0]:run[1]])
		if letters == text[run[0]:run[1]] || display.ImitatesBetween(text[:run[0]], letters, text[run[1]:]) {
			continue
		}
		if shown += e.write(text[shown:run[0]], lines); e.full {
			return shown
		}
		before := e.spelled
		if e.write(letters, lines); e.full {
			return shown
		}
		// Invisible characters stay escaped, as they were sent.
		e.letters += utf8.RuneCountInString(letters) - (e.spelled - before)
		e.spelled, shown = before, run[1]
	}
	return shown + e.write(text[shown:], lines)
}

// account summarises what is redacted, cut and escaped.
func (e *callWriter) account() (out []string) {
	if e.run {
		return []string{"Countersign cannot check which command runs"}
	}
	if e.bodyShown < e.call.BodySize() || e.bodyHidden > 0 {
		out = append(out, e.bodyAccount())
	}
	if n := len(e.listed); n > e.headersShown {
		text := "headers: " + plural.Number(e.headersShown) + " shown"
		if e.headersHidden > 0 {
			text += ", " + plural.Number(e.headersHidden) + " redacted"
		}
		if left := n - e.headersShown - e.headersHidden; left > 0 {
			text += ", " + plural.Number(left) + " not shown"
		}
		out = append(out, text)
	}
	if e.queryHidden > 0 {
		out = append(out, "query: "+plural.Count(e.queryHidden, "value", "values")+" redacted")
	}
	return append(out, e.changes()...)
}

// changes says how the text that is shown differs from the bytes that are sent, or from what the upstream may read.
func (e *callWriter) changes() (out []string) {
	if n := e.call.SharedNames(); n > 0 {
		out = append(out, plural.Count(n, "name is", "names are")+" in both the query and the body, and the upstream may use either value")
	}
	if e.decoded {
		out = append(out, "URL encoding decoded")
	}
	if e.crlfShown {
		out = append(out, "lines end in CRLF")
	}
	if e.letters > 0 {
		out = append(out, plural.Count(e.letters, "letter", "letters")+` sent as \u…`)
	}
	if e.spelled > 0 {
		out = append(out, plural.Count(e.spelled, "character", "characters")+` spelled out as \u… or \x…`)
	}
	return out
}

func (e *callWriter) bodyAccount() string {
	if e.extracted {
		return "binary body, shown as its size, its hash and extracted text"
	}
	if e.binary > 0 && len(e.parts) == 1 {
		return "binary body, shown as its size and hash"
	}
	text := "the whole body is shown"
	if e.bodyShown < e.call.BodySize() {
		text = "only " + plural.Number(e.bodyShown) + " of the body's " + plural.Number(e.call.BodySize()) + " bytes are shown"
	}
	if e.binary > 0 {
		text += ", " + plural.Count(e.binary, "binary file", "binary files") + " as size and hash"
	}
	if e.bodyHidden > 0 {
		text += ", " + plural.Count(e.bodyHidden, "part", "parts") + " redacted"
	}
	return text
}
