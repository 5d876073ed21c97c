package console

import (
	"strings"

	"countersign/internal/call/describe"
)

const (
	// maxLined is the longest body, in bytes, that is laid out in lines.
	maxLined = 256 << 10
	// oneLine is the longest object or array, in bytes, that stays on one line.
	oneLine = 110
)

// linesOf lays out a JSON body that is too long for a tree. A small object or array takes one line, and a larger one
// takes a line per member. Only the white space between values changes. It returns nil if the body is not an object or
// array, exceeds maxLined, or is nested so deeply that indenting would double its size.
func linesOf(body []describe.Piece, size int) []describe.Piece {
	if size > maxLined {
		return nil
	}
	l := lines{left: 2*size + 1000}
	l.all(nodesOf(body), 0)
	if l.left < 0 {
		return nil
	}
	return l.out
}

// lines is the output, and the number of bytes that it may still take.
type lines struct {
	out  []describe.Piece
	left int
}

func (l *lines) all(nodes []node, depth int) {
	indent := strings.Repeat("  ", depth)
	for _, n := range nodes {
		if l.left < 0 {
			return
		}
		if text, fits := n.inOneLine(); fits {
			l.add(indent, text)
			continue
		}
		l.add(indent, n.Text)
		if n.Children != nil {
			l.all(n.Children, depth+1)
			l.add(indent, []describe.Piece{{Text: n.Close}})
		}
	}
}

// add writes a line.
func (l *lines) add(indent string, text []describe.Piece) {
	for _, p := range append(append([]describe.Piece{{Text: indent}}, text...), describe.Piece{Text: "\n"}) {
		l.left -= len(p.Text)
		l.out = append(l.out, p)
	}
}

// inOneLine joins a node and its children, if they are short and none of them can be folded.
func (n node) inOneLine() (out []describe.Piece, fits bool) {
	if n.Children == nil {
		return nil, false
	}
	out = append(out, n.Text...)
	for i, child := range n.Children {
		if child.Children != nil {
			return nil, false
		}
		if i > 0 {
			out = append(out, describe.Piece{Text: " "})
		}
		out = append(out, child.Text...)
		if len(out) > oneLine {
			return nil, false
		}
	}
	out = append(out, describe.Piece{Text: n.Close})
	size := 0
	for _, p := range out {
		size += len(p.Text)
	}
	return out, size <= oneLine
}
