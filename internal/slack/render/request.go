package render

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/mcp/toolcall"
	"countersign/internal/text/plural"
)

// exhibit is the request as approvers see it, with a summary of what is not shown.
type exhibit struct {
	// text is the request line, the headers, and after an empty line the body. On a compact card it is only the fields
	// that the summary leaves out, and may be empty.
	text string
	// call holds the request line and the headers of a compact card. It is nil on a card that shows the plain call.
	call []string
	// omitted counts the fields of the body that a compact card does not show.
	omitted int
	// account says what is hidden, cut or spelled out.
	account []string
	// complete is true if everything except redacted values is shown.
	complete bool
	// obstacle completes "cannot be approved from here: …" if not even the full view can show the request properly.
	// Otherwise it is empty.
	obstacle string
}

// exhibit shows the call in at most room units, with its body laid out in at most so many lines.
func (v View) exhibit(room, lines int) exhibit {
	e := v.begin(room, lines)
	e.skipRoutine()
	e.headers()
	e.body()
	out := exhibit{text: orEllipsis(e.out.String()), account: e.account(false), obstacle: v.defect(e)}
	out.complete = out.obstacle == "" && !e.full
	return out
}

// line is the request line alone, with an ellipsis if that is not all of it. It does not
// look at the rest of the call.
func (v View) line(room int) string { return orEllipsis(v.begin(room, 1).line) }

func orEllipsis(text string) string {
	if text == "" { // no room for as much as the method
		return "…"
	}
	return text
}

// exactly is the number of lines that turns the layout off, so that a call is shown as it is sent.
const exactly = 0

// begin renders the request line.
func (v View) begin(room, lines int) *callWriter {
	if v.isRun() {
		return v.beginRun(room)
	}
	call := display.Mask(v.Ticket).WithHeaders(v.SetHeaders)
	e := &callWriter{screen: screen{room: room, ordered: true}, call: call, clear: !call.Unclear(), lines: lines}
	if toolcall.Name(v.Ticket.Call) == "" { // the headers of a tool call only mark it, and are not sent
		e.listed = call.Headers()
	}
	e.requestLine(verbOf(v.Ticket.Call), v.address())
	if e.line = e.out.String(); e.full {
		e.line += "…"
	}
	return e
}

// reveal writes out the call as far as there is room.
func (v View) reveal(room, lines int) *callWriter {
	e := v.begin(room, lines)
	e.headers()
	e.body()
	return e
}

// verdictOnBinding records whether a ticket's bytes match its digest.
type verdictOnBinding int

const (
	bindingUnchecked verdictOnBinding = iota
	bindingHolds
	bindingBroken
)

// checked returns the view with the digest check done. The result is cached, because the body may be large and is
// rendered several times.
func (v View) checked() View {
	t := v.Ticket
	switch {
	case v.binding != bindingUnchecked:
	case t.Binding(t.Plan.UpstreamDigest).Digest() == t.Digest:
		v.binding = bindingHolds
	default:
		v.binding = bindingBroken
	}
	return v
}

// upstreamChanged completes "it cannot be approved, because …" for a call whose upstream was reconfigured.
const upstreamChanged = "the upstream's configuration changed after the call was submitted, so the caller must submit it again"

// unconfirmed does the same for [View.Unconfirmed].
const unconfirmed = "the upstream's configuration changed, and Countersign cannot show where the call goes until its processes agree; " +
	"try again in a moment. If the request is cancelled instead, the caller must submit it again"

// Moved is a former wording of why a call cannot be approved after its upstream was reconfigured.
//
// Deprecated: Set [View.Moved] and read [Review.Obstacle] or [Sheet.Obstacle].
const Moved = "its upstream is configured otherwise than when it was submitted, and the call would be refused: it has to be submitted again"

// defect returns why the request cannot be approved however much of it is shown, or "".
func (v View) defect(e *callWriter) string {
	switch {
	case !v.Ticket.ShreddedAt.IsZero():
		return "its contents were erased"
	case v.checked().binding != bindingHolds:
		return "the stored request does not match the fingerprint of the submitted one"
	case v.Moved:
		return upstreamChanged
	case !e.clear:
		return "the parts that its rule redacts could not be located, so all of it is hidden"
	case v.Unconfirmed:
		return unconfirmed
	}
	return ""
}

// callWriter writes a call as far as there is room, and counts what it shows and hides.
type callWriter struct {
	screen
	// line is the request line, with an ellipsis if that is not all of it.
	line  string
	call  display.Masked
	clear bool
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
	parts, understood := e.call.Body()
	e.parts, e.clear = parts, e.clear && understood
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

// writeJSON is write with \u escapes decoded; see [Letters]. It does not scan text that cannot fit.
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

// account summarises what is redacted, cut and escaped. With all, it also counts the parts that are shown whole.
func (e *callWriter) account(all bool) (out []string) {
	if e.run {
		return []string{"Countersign cannot check which command runs"}
	}
	if all || e.bodyShown < e.call.BodySize() || e.bodyHidden > 0 {
		out = append(out, e.bodyAccount())
	}
	if n := len(e.listed); n > e.headersShown || all && n > 0 {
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
	if e.call.BodySize() == 0 {
		return "no body"
	}
	if e.extracted {
		return "binary body, shown as its size, its hash and extracted text"
	}
	if e.binary > 0 && len(e.parts) == 1 {
		return "binary body, shown as its size and hash"
	}
	text := "body " + plural.Number(e.bodyShown) + " of " + plural.Number(e.call.BodySize()) + " bytes shown"
	if e.binary > 0 {
		text += ", " + plural.Count(e.binary, "binary file", "binary files") + " as size and hash"
	}
	if e.bodyHidden > 0 {
		text += ", " + plural.Count(e.bodyHidden, "part", "parts") + " redacted"
	}
	return text
}

// address is the full URL of the call without its query: base and path joined as they are.
func (v View) address() string {
	if address, ok := v.toolAddress(); ok {
		return address
	}
	base, ok := v.base()
	if !ok {
		return v.Ticket.Call.Upstream + ":" + v.Ticket.Call.Path
	}
	return base + v.Ticket.Call.Path
}

// target is address without the scheme, for a dialog.
func (v View) target() string {
	_, rest, found := strings.Cut(v.address(), "://")
	if _, tool := v.toolAddress(); tool || !found {
		return v.address()
	}
	return rest
}

// base returns the upstream's base URL without credentials or a trailing slash.
func (v View) base() (string, bool) {
	u, err := url.Parse(v.BaseURL)
	if err != nil || u.Host == "" {
		return "", false
	}
	u.User, u.RawQuery, u.Fragment = nil, "", ""
	return strings.TrimRight(u.String(), "/"), true
}
