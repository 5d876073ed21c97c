package render

import (
	"countersign/internal/call/checks"
	"countersign/internal/call/describe"
)

// Limits on the lines of a body that is laid out on a card. A longer one gets a preview and must be read in the full
// view.
const (
	maxCardLines    = 40
	maxPreviewLines = 12
)

// exhibit is the request as a card shows it. It is not complete if there is an obstacle.
type exhibit struct {
	describe.Excerpt
	// obstacle completes "cannot be approved from here: …" if not even the full view can show the request properly.
	// Otherwise it is empty.
	obstacle string
	// base names the upstream's base URL if Text lacks the request line; see [View.belowHeadline].
	base string
}

// exhibit shows the call in at most room units, with its body laid out in at most so many lines.
func (v View) exhibit(room, lines int) exhibit {
	out := exhibit{Excerpt: v.Excerpt(room, lines), obstacle: v.obstacle()}
	out.Complete = out.Complete && out.obstacle == ""
	return out
}

// obstacle returns why no one can approve the call, or "".
func (v View) obstacle() string {
	if v.cachedObstacle != nil {
		return *v.cachedObstacle
	}
	return checks.Obstacle(v.inFull().Subject)
}

// withObstacle returns the view with its obstacle cached, because the body may be large and is rendered several times.
// The view's ticket and destination must not change afterwards.
func (v View) withObstacle() View {
	v.cachedObstacle = new(v.obstacle())
	return v
}
