package console

import (
	"strings"

	"countersign/internal/call/describe"
)

// maxTree is the longest body, in bytes, that is laid out as a tree. A tree's HTML is many times the size of the
// body.
const maxTree = 24 << 10

// node is one line of a JSON body, or a foldable object or array.
type node struct {
	// Text is the line, or the opening line of an object or array, such as `"a": {`.
	Text []describe.Piece
	// Children are the members, and Close is the closing line, such as `},`. Nil: there is nothing to fold.
	Children []node
	Close    string
}

// treeOf lays out a JSON body for reading. It changes only the white space between values and decodes nothing, so the
// tree cannot differ from what is sent. It returns nil if the body is too long, or is not an object or array.
func treeOf(body []describe.Piece, size int) []node {
	if size > maxTree {
		return nil
	}
	return nodesOf(body)
}

// nodesOf is treeOf for a body of any length.
func nodesOf(body []describe.Piece) []node {
	l := layout{pieces: body}
	out, ok := l.lines(0)
	if !ok || l.more() || len(out) != 1 || out[0].Children == nil {
		return nil
	}
	return out
}

// layout scans a body. A redacted piece counts as one character.
type layout struct {
	pieces []describe.Piece
	at     int // in the first piece
	text   []describe.Piece
	run    strings.Builder
}

const (
	// hiddenChar stands for a redacted piece, and endChar for the end. Neither can occur in the text: JSON forbids them
	// outside strings, and inside strings they are escaped.
	hiddenChar, endChar byte = 0, 1
	maxDepth                 = 100
)

func (l *layout) peek() byte {
	for len(l.pieces) > 0 && !l.pieces[0].Hidden && l.at == len(l.pieces[0].Text) {
		l.pieces, l.at = l.pieces[1:], 0
	}
	switch {
	case len(l.pieces) == 0:
		return endChar
	case l.pieces[0].Hidden:
		return hiddenChar
	}
	return l.pieces[0].Text[l.at]
}

func (l *layout) next() byte {
	c := l.peek()
	switch c {
	case endChar:
	case hiddenChar:
		l.pieces, l.at = l.pieces[1:], 0
	default:
		l.at++
	}
	return c
}

// keep appends a character to the current line.
func (l *layout) keep(c byte) {
	if c == hiddenChar {
		l.flush()
		l.text = append(l.text, describe.Piece{Hidden: true})
		return
	}
	l.run.WriteByte(c)
}

func (l *layout) flush() {
	if l.run.Len() > 0 {
		l.text = append(l.text, describe.Piece{Text: l.run.String()})
		l.run.Reset()
	}
}

func (l *layout) line() []describe.Piece {
	l.flush()
	out := l.text
	l.text = nil
	return out
}

func (l *layout) more() bool {
	l.space()
	return l.peek() != endChar
}

func (l *layout) space() {
	for strings.IndexByte(" \t\r\n", l.peek()) >= 0 {
		l.next()
	}
}

// lines reads the members of an object or array, or the body itself, up to the closing bracket or the end.
func (l *layout) lines(depth int) (out []node, ok bool) {
	if depth > maxDepth {
		return nil, false
	}
	for {
		l.space()
		switch c := l.peek(); c {
		case '}', ']', endChar:
			if rest := l.line(); rest != nil {
				out = append(out, node{Text: rest})
			}
			return out, true
		case ',':
			l.keep(l.next())
			out = append(out, node{Text: l.line()})
		case ':':
			l.keep(l.next())
			l.keep(' ')
		case '"':
			if !l.str() {
				return nil, false
			}
		case '{', '[':
			n, ok := l.nest(depth)
			if !ok {
				return nil, false
			}
			out = append(out, n)
		default:
			l.keep(l.next())
		}
	}
}

// nest reads an object or array, and the comma after it.
func (l *layout) nest(depth int) (n node, ok bool) {
	end := map[byte]byte{'{': '}', '[': ']'}[l.peek()]
	l.keep(l.next())
	n.Text = l.line()
	if n.Children, ok = l.lines(depth + 1); !ok || l.next() != end {
		return node{}, false
	}
	n.Close = string(end)
	if l.space(); l.peek() == ',' {
		n.Close += string(l.next())
	}
	if len(n.Children) == 0 { // nothing to fold
		n.Text, n.Close = append(n.Text, describe.Piece{Text: n.Close}), ""
	}
	return n, true
}

// str reads a string to its end.
func (l *layout) str() bool {
	l.keep(l.next())
	for {
		c := l.next()
		if c == endChar {
			return false
		}
		l.keep(c)
		switch c {
		case '\\':
			l.keep(l.next())
		case '"':
			return true
		}
	}
}
