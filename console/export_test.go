package console

import (
	"countersign/approvals"
	"countersign/internal/render"
)

// Route is a row of the table of routes.
type Route struct{ Method, Pattern, Who string }

// Routes lists what there is and whom it is for.
func Routes() (out []Route) {
	for _, r := range routes {
		out = append(out, Route{r.method, r.pattern, string(r.who)})
	}
	return out
}

// Words are what the timeline says of an event.
func Words(e approvals.Event) string { return momentOf(e).Text }

// Span and Sentence are how pages spell what is not written for them.
var (
	Span     = span
	Sentence = sentence
)

// Laid returns a body as it is laid out, one line after the other, and whether it is.
func Laid(body []render.Piece, size int) (text string, ok bool) {
	tree := treeOf(body, size)
	return flat(tree), tree != nil
}

func flat(nodes []node) (out string) {
	for _, n := range nodes {
		for _, p := range n.Text {
			if p.Hidden {
				p.Text = "█"
			}
			out += p.Text
		}
		out += "\n" + flat(n.Children) + n.Close + "\n"
	}
	return out
}

// StrangersForms is how many forms of people who are not logged in are read at once.
const StrangersForms = strangersForms
