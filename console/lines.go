package console

import (
	"strings"

	"countersign/internal/render"
)

const (
	// maxLined is how long a body can be, in bytes, and be laid out in lines.
	maxLined = 256 << 10
	// oneLine is how many bytes an object or list can have and stand in a line of its own.
	oneLine = 110
)

// linesOf lays out a JSON body that is too long for a tree as text: a line for each small object or list, a line for each member
// of others. As in a tree, nothing but white space between values is added or left out. Nil for what is no JSON object or list,
// longer than maxLined, or so deeply nested that the lines would weigh more than twice as much.
func linesOf(body []render.Piece, size int) []render.Piece {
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

// lines is a text that is being written, and how many bytes it may still take.
type lines struct {
	out  []render.Piece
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
			l.add(indent, []render.Piece{{Text: n.Close}})
		}
	}
}

// add writes a line.
func (l *lines) add(indent string, text []render.Piece) {
	for _, p := range append(append([]render.Piece{{Text: indent}}, text...), render.Piece{Text: "\n"}) {
		l.left -= len(p.Text)
		l.out = append(l.out, p)
	}
}

// inOneLine is a node with what is inside it, if nothing in that can be folded and it is short enough.
func (n node) inOneLine() (out []render.Piece, fits bool) {
	if n.Children == nil {
		return nil, false
	}
	out = append(out, n.Text...)
	for i, child := range n.Children {
		if child.Children != nil {
			return nil, false
		}
		if i > 0 {
			out = append(out, render.Piece{Text: " "})
		}
		out = append(out, child.Text...)
		if len(out) > oneLine {
			return nil, false
		}
	}
	out = append(out, render.Piece{Text: n.Close})
	size := 0
	for _, p := range out {
		size += len(p.Text)
	}
	return out, size <= oneLine
}
