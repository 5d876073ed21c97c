package console

import (
	"countersign/approvals"
	"countersign/internal/call/describe"
)

// Route is a row of the table of routes.
type Route struct{ Method, Pattern, Who string }

// Routes lists every route and who may use it.
func Routes() (out []Route) {
	for _, r := range routes {
		out = append(out, Route{r.method, r.pattern, string(r.audience)})
	}
	return out
}

// TimelineText returns the timeline's text for an event.
func TimelineText(e approvals.Event) string { return entryOf(e, 1).Text }

// Sentence is a template function.
var Sentence = sentence

// TreeText returns the lines of a body's tree. ok is false if it has no tree.
func TreeText(body []describe.Piece, size int) (text string, ok bool) {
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

// MaxAnonymousForms bounds the forms of logged-out visitors that are read at once.
const MaxAnonymousForms = maxAnonymousForms

// HasPasskeys reports whether people can add passkeys.
func (s *Console) HasPasskeys() bool { return s.relyingParty != nil }
