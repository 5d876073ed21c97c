package console

import (
	"encoding/json"
	"fmt"
	"html/template"
	"net/http"
	"strings"

	"countersign/approvals"
	"countersign/internal/render"
)

// shownPage is what people saw when they looked at a call, or decided on it: a part of a page of ours, or what a message in Slack said.
type shownPage struct {
	ID, Hash, Call string
	Sheet          template.HTML
	Words          string
	// Decisions are those that were made with it before somebody's eyes.
	Decisions []approvals.Decision
}

// shown lets auditors and operators see what somebody saw.
func (v *visit) shown() error {
	t, err := v.ticketOf()
	if err != nil {
		return err
	}
	if t.Plan.Preview != nil && v.config.Requester(v.name, t) { // approvers saw the preview
		return errNoTicket
	}
	page := shownPage{ID: t.ID, Hash: v.r.PathValue("hash"), Call: t.Call.Method + " " + shortPath(100, t.Call.Path)}
	for _, d := range t.Decisions {
		if d.Rendered == page.Hash {
			page.Decisions = append(page.Decisions, d)
		}
	}
	raw, err := v.c.Store.Rendering(v.ctx(), t.ID, page.Hash)
	if err != nil {
		return err
	}
	var kept struct{ HTML string }
	if err := json.Unmarshal(raw, &kept); err != nil {
		return fmt.Errorf("read what was shown of ticket %s: %w", t.ID, err)
	}
	if kept.HTML != "" {
		page.Sheet = template.HTML(kept.HTML) //nolint:gosec // one of our templates wrote it, and it is authentic
		return v.render(http.StatusOK, "shown", page)
	}
	words, err := render.Transcript(raw)
	if err != nil {
		return err
	}
	page.Words = render.Spelled(strings.Join(words, "\n\n"))
	return v.render(http.StatusOK, "shown", page)
}
