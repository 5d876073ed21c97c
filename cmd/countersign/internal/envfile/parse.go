package envfile

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// variable is one assignment. comment is what follows the value on its line, which systemd takes as part of it.
type variable struct {
	value, comment string
	line           int
	replaces       int // the line of an earlier assignment with another value, or 0
}

// difference describes text that shells and systemd do not read alike. It never quotes the text.
type difference struct{ message, hint string }

var (
	notAssignment  = difference{"the line is not an assignment, and is skipped", `write NAME="value", or start a comment with #`}
	unclosedQuote  = difference{"a quote is not closed, so the line is skipped", "close the quote"}
	joinedLines    = difference{"the line has a second assignment, and is skipped", "start each assignment on a new line"}
	notText        = difference{"the line has a NUL or is not UTF-8, and is skipped", "save the file as UTF-8"}
	exported       = difference{"systemd skips a line with export; Countersign reads it", "remove export"}
	spacedEquals   = difference{"a shell does not allow spaces around =; Countersign drops them", "remove the spaces"}
	trailingNote   = difference{"systemd takes a comment after a value as part of it; Countersign drops it", "move the comment to a line of its own"}
	expansion      = difference{"a shell expands $ and `; systemd and Countersign do not", "write the value itself, in single quotes"}
	unquoted       = difference{"a shell interprets a space or punctuation in this value; systemd and Countersign do not", "put the whole value in single quotes"}
	continuedNote  = difference{"systemd before version 254 continues a comment that ends with a backslash", "remove the backslash"}
	windowsFormat  = difference{"a shell keeps carriage returns and a byte order mark; Countersign drops them", "save the file as UTF-8 with LF line ends"}
	assignmentHead = regexp.MustCompile(`^(export[ \t]+)?([A-Za-z_]\w*)([ \t]*)=`)
	quotedPart     = regexp.MustCompile(`^(?s)(?:"((?:[^"\\]|\\.)*)"|'([^']*)')`)
	// plainPart ends before a comment, and before blanks at the end of the line.
	plainPart = regexp.MustCompile(`^(?s)(?:\\.|[^\\\n \t]|[ \t]+(?:\\.|[^\\\n \t#]))*`)
	lineEnd   = regexp.MustCompile(`^(?:[ \t]+(#[^\n]*)?)?(?:\n|$)`)
	escaped   = regexp.MustCompile(`(?s)\\(.)`)
	unescape  = strings.NewReplacer(`\\`, `\`, `\"`, `"`, `\$`, "$", "\\`", "`", "\\\n", "")
)

// These find a line that was appended to a file without a final newline. Its secret must not become part of another.
var (
	leadingAssignment = regexp.MustCompile(`^[A-Z][A-Z0-9_]{2,}=`)
	quotedAssignment  = regexp.MustCompile(`[A-Z]_[A-Z0-9_]+=["']`)
)

// parse returns the variables of a file, and reports each line that shells and systemd read differently.
func parse(text string, report func(line int, d difference)) map[string]variable {
	if at := strings.Index(text, "\r\n"); at >= 0 || strings.HasPrefix(text, "\uFEFF") {
		report(1+strings.Count(text[:max(at, 0)], "\n"), windowsFormat)
		text = strings.ReplaceAll(strings.TrimPrefix(text, "\uFEFF"), "\r\n", "\n")
	}
	variables := map[string]variable{}
	for line := 1; text != ""; {
		name, v, rest, d := statement(strings.TrimLeft(text, " \t"))
		if name != "" {
			if v.line = line; variables[name].value != v.value {
				v.replaces = variables[name].line
			}
			variables[name] = v
			if d.message != "" {
				d.message = name + ": " + d.message
			}
		}
		if d.message != "" {
			report(line, d)
		}
		line += strings.Count(text[:len(text)-len(rest)], "\n")
		text = rest
	}
	return variables
}

// statement reads one comment or assignment. The name is "" if nothing is assigned.
func statement(text string) (name string, v variable, rest string, d difference) {
	first, rest, _ := strings.Cut(text, "\n")
	head := assignmentHead.FindStringSubmatch(first)
	switch {
	case strings.HasPrefix(first, "#") && strings.HasSuffix(first, `\`):
		return "", v, rest, continuedNote
	case first == "" || first[0] == '#':
		return "", v, rest, d
	case head == nil:
		return "", v, rest, notAssignment
	}
	v, after, d := value(text[len(head[0]):])
	switch {
	case d == unclosedQuote, d == joinedLines:
		return "", v, rest, d
	case !utf8.ValidString(v.value) || strings.Contains(v.value, "\x00"):
		return "", v, after, notText
	case head[3] != "":
		d = spacedEquals
	case head[1] != "" && d.message == "":
		d = exported
	}
	return head[2], v, after, d
}

// value reads what follows =: quoted parts, then an unquoted part, then the end of the line.
func value(text string) (v variable, rest string, d difference) {
	if rest = text; !lineEnd.MatchString(text) {
		if rest = strings.TrimLeft(text, " \t"); rest != text {
			d = spacedEquals
		}
	}
	var b strings.Builder
	for m := quotedPart.FindStringSubmatch(rest); m != nil; m = quotedPart.FindStringSubmatch(rest) {
		rest = rest[len(m[0]):]
		if strings.Contains(m[0], "\n") && !lineEnd.MatchString(rest) { // the opening quote of a later line closed it
			return v, rest, unclosedQuote
		}
		if strings.ContainsAny(escaped.ReplaceAllString(m[1], ""), "$`") {
			d = expansion
		}
		b.WriteString(unescape.Replace(m[1]) + m[2])
	}
	if strings.HasPrefix(rest, `"`) || strings.HasPrefix(rest, "'") {
		return v, rest, unclosedQuote
	}
	plain := plainPart.FindString(rest)
	if quotedAssignment.MatchString(plain) || b.Len() > 0 && leadingAssignment.MatchString(plain) {
		return v, rest, joinedLines
	}
	switch bare := escaped.ReplaceAllString(plain, ""); {
	case strings.ContainsAny(bare, "$`"):
		d = expansion
	case strings.ContainsAny(bare, " \t\r\"';&|<>()") || strings.HasPrefix(bare, "~") || strings.Contains(bare, ":~"):
		d = unquoted
	}
	v.value = b.String() + escaped.ReplaceAllStringFunc(plain, func(pair string) string { return strings.TrimSuffix(pair[1:], "\n") })
	end := lineEnd.FindStringSubmatch(rest[len(plain):])
	if end == nil { // a backslash ends the file
		return v, "", unquoted
	}
	if v.comment = strings.TrimSpace(end[1]); v.comment != "" && d.message == "" {
		d = trailingNote
	}
	return v, rest[len(plain)+len(end[0]):], d
}
