package console

import (
	"countersign/approvals"
	"countersign/internal/call/display"
)

// shortPath is [short] for a path, with its percent escapes decoded.
func shortPath(most int, path string) string { return short(most, display.URL(path)) }

// describe adds the summary to a sheet, and the address and a form decoded where that differs from what is sent.
func (s *sheetView) describe(t approvals.Ticket) {
	s.Summary, s.Preview, s.Run = t.ShownSummary(), previewOf(t), runSheetOf(t)
	call, target := display.Mask(t), t.Call.Path
	if query := call.QueryText(); query != "" {
		target += "?" + query
	}
	if decoded := display.URL(target); decoded != target {
		s.Decoded = decoded
	}
	if body, _ := call.BodyText(); call.IsForm() && len(body) <= maxTree {
		s.Form, _ = display.FormFields(body)
	}
}
