package request

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"mime"
	"regexp"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
	"golang.org/x/text/transform"
)

// scanner finds the names in a stream, as the most lenient servers would. It holds one name at a time.
type scanner struct {
	in    *bufio.Reader
	visit func(name string)
	// word is the text that may turn out to be a name. It is cut after limit bytes.
	word  []byte
	limit int
	err   error
}

// next returns the next byte. It returns false at the end and after an error.
func (s *scanner) next() (byte, bool) {
	if s.err != nil {
		return 0, false
	}
	c, err := s.in.ReadByte()
	if err != nil && !errors.Is(err, io.EOF) {
		s.err = err
	}
	return c, err == nil
}

// follows reports whether the next byte is one of some bytes.
func (s *scanner) follows(oneOf string) bool {
	c, _ := s.in.Peek(1) // an error comes again with the next read
	return len(c) == 1 && strings.IndexByte(oneOf, c[0]) >= 0
}

func (s *scanner) keep(c byte) {
	if len(s.word) <= s.limit {
		s.word = append(s.word, c)
	}
}

// take returns the word and starts a new one.
func (s *scanner) take() string {
	if len(s.word) > s.limit {
		s.err = errLongName
	}
	word := string(s.word)
	s.word = s.word[:0]
	return word
}

// form finds the names of a URL-encoded form or query. Some servers drop invalid UTF-8 from a name.
func (s *scanner) form() {
	for inValue, more := false, true; more; {
		var c byte
		switch c, more = s.next(); {
		case !more || c == '&' || c == ';' || c == '=':
			if len(s.word) > 0 {
				s.visit(strings.ToValidUTF8(UnescapeLoosely(s.take()), ""))
			}
			inValue = c == '='
		case !inValue:
			s.keep(c)
		}
	}
}

// partName matches the name in a header of a multipart part. Rack falls back on the Content-ID.
var partName = regexp.MustCompile(`(?i)(?:\bname\*?\s*=|content-id:)\s*(?:"((?:\\.|[^"\\])*)|(?:[\w-]*'[\w-]*')?'?([^\s;,':=]*))`)

// multipart finds the names of parts. It ignores the boundary, on which servers may disagree, so it also finds such
// headers in an uploaded file.
func (s *scanner) multipart() {
	var recent []byte
	for c, ok := s.next(); ok; c, ok = s.next() {
		if len(recent) == 1024 {
			recent = append(recent[:0], recent[len(recent)-32:]...)
		}
		if recent = append(recent, c); c != ':' {
			continue
		}
		for _, header := range []string{"content-disposition:", "content-id:"} {
			if bytes.EqualFold(recent[max(len(recent)-len(header), 0):], []byte(header)) {
				s.partHeader(header)
			}
		}
	}
}

// partHeader reads the value of a header, which may be folded.
func (s *scanner) partHeader(header string) {
	for c, ok := s.next(); ok && (c != '\n' || s.follows(" \t")); c, ok = s.next() {
		s.keep(c)
	}
	value := s.take()
	if _, attributes, err := mime.ParseMediaType(value); err == nil && attributes["name"] != "" { // it joins name*0 and name*1
		s.visit(attributes["name"])
	}
	for rest := header + value; ; {
		m := partName.FindStringSubmatchIndex(rest)
		if m == nil {
			return
		}
		name := partName.ExpandString(nil, "$1$2", rest, m)
		s.visit(UnescapeLoosely(strings.ReplaceAll(string(name), `\`, "")))
		rest = rest[m[0]+len("name"):] // some servers also find a name inside the quotes of another
	}
}

// json finds the top-level names of one or more JSON objects. It accepts what lenient parsers do: a byte order mark,
// comments, single quotes, unquoted names and any values.
func (s *scanner) json() {
	s.in = asUTF8(s.in)
	depth := 0
	for c, ok := s.next(); ok; c, ok = s.next() {
		switch {
		case c <= ' ' || depth == 0 && c >= 0x80:
		case c == '#' || c == '/' && s.follows("/*"):
			s.skipComment(c == '/' && s.follows("*"))
		case c == '{' || c == '[' && depth > 0:
			depth++
			s.word = s.word[:0]
		case depth == 0:
			return
		case c == '}' || c == ']':
			depth--
		case c == '"' || c == '\'':
			s.quoted(c)
		case c == ':' && depth == 1:
			s.visit(unescapeJSON(s.take()))
		case c == ',' || c == ':':
			s.word = s.word[:0]
		default:
			s.keep(c)
		}
	}
}

func (s *scanner) skipComment(block bool) {
	if block {
		s.next()
	}
	for c, ok := s.next(); ok; c, ok = s.next() {
		if block && c == '*' && s.follows("/") {
			s.next()
			return
		}
		if !block && (c == '\n' || c == '\r') {
			return
		}
	}
}

// quoted makes the rest of a string the word.
func (s *scanner) quoted(quote byte) {
	s.word = s.word[:0]
	for c, ok := s.next(); ok && c != quote; c, ok = s.next() {
		if s.keep(c); c == '\\' {
			c, _ = s.next()
			s.keep(c)
		}
	}
}

// unescapeJSON decodes a name. Some servers drop what is not valid Unicode, or the backslash of an unknown escape.
func unescapeJSON(name string) string {
	if !strings.Contains(name, `\`) {
		return strings.ToValidUTF8(name, "")
	}
	known := unknownEscape.ReplaceAllString(name, "$1$2")
	text, _ := Unquote(`"` + known + `"`)
	return strings.ReplaceAll(text, "\ufffd", "")
}

var unknownEscape = regexp.MustCompile(`(\\["\\/bfnrtu])|\\(.)`)

// asUTF8 converts UTF-16 and UTF-32, which JSON parsers recognize by a byte order mark or by the zeros in ASCII.
func asUTF8(b *bufio.Reader) *bufio.Reader {
	head, _ := b.Peek(4) // an error comes again with the next read
	if len(head) < 4 {
		return b
	}
	var decoder transform.Transformer
	switch {
	case head[0] == 0 && head[1] == 0:
		decoder = utf32.UTF32(utf32.BigEndian, utf32.UseBOM).NewDecoder()
	case head[2] == 0 && head[3] == 0:
		decoder = utf32.UTF32(utf32.LittleEndian, utf32.UseBOM).NewDecoder()
	case head[0] == 0 || head[0] == 0xfe && head[1] == 0xff:
		decoder = unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewDecoder()
	case head[1] == 0 || head[0] == 0xff && head[1] == 0xfe:
		decoder = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewDecoder()
	default:
		return b
	}
	return bufio.NewReader(transform.NewReader(b, decoder))
}
