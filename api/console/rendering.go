package console

import (
	"encoding/json"
	"fmt"
	"html/template"
	"net/http"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/briefing"
	"countersign/internal/call/describe"
)

// renderingPage is a stored rendering of a call: the console's sheet, or the text of a Slack message.
type renderingPage struct {
	ID, Hash, Call string
	Sheet          template.HTML
	Words          string
	// Withheld means that the rendering can have a sensitive preview, which the visitor may not see.
	Withheld bool
	// Decisions are those that were made on this rendering.
	Decisions []approvals.Decision
}

// showRendering shows auditors and operators what an approver saw.
func (v *visit) showRendering() error {
	t, err := v.ticketOf()
	if err != nil {
		return err
	}
	if t.Plan.Preview != nil && v.config.Requester(v.name, t) { // approvers saw the preview
		return errNoTicket
	}
	page := renderingPage{ID: t.ID, Hash: v.r.PathValue("hash"), Call: t.Call.Method + " " + shortPath(100, t.Call.Path)}
	for _, d := range t.Decisions {
		if d.Rendered == page.Hash {
			page.Decisions = append(page.Decisions, d)
		}
	}
	raw, err := v.store.Rendering(v.ctx(), t.ID, page.Hash)
	if err != nil {
		return err
	}
	page.Withheld = v.config.WithholdsPreview(v.name, t)
	if page.Withheld {
		return v.render(http.StatusOK, "rendering", page)
	}
	if err := v.recordView(t); err != nil {
		return err
	}
	var kept struct{ HTML string }
	if err := json.Unmarshal(raw, &kept); err != nil {
		return fmt.Errorf("read what was shown of ticket %s: %w", t.ID, err)
	}
	if kept.HTML != "" {
		page.Sheet = template.HTML(kept.HTML) //nolint:gosec // the sheet template rendered it, and the store has authenticated it
		return v.render(http.StatusOK, "rendering", page)
	}
	words, err := describe.Transcript(raw)
	if err != nil {
		return err
	}
	if v.config.Requester(v.name, t) {
		words = briefing.WithoutDuplicates(words)
	}
	page.Words = describe.Spelled(strings.Join(words, "\n\n"))
	return v.render(http.StatusOK, "rendering", page)
}
