package console

import (
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/call/display"
)

// shortPath is [short] for a path, with its percent escapes decoded.
func shortPath(most int, path string) string { return short(most, display.URL(path)) }

// describe adds the summary to a sheet, and the address and a form decoded where that differs from what is sent.
func (s *sheetView) describe(t approvals.Ticket) {
	s.Summary, s.Preview, s.Run = t.ShownSummary(), previewOf(t), runSheetOf(t)
	s.foldRoutine()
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

// routineTypes say nothing that the body does not show. Another type or charset can change how the upstream reads it.
var routineTypes = []string{"application/json", "application/json; charset=utf-8", "application/x-www-form-urlencoded", "text/plain"}

// foldRoutine moves a routine Content-Type and the callback to the sheet's details.
func (s *sheetView) foldRoutine() {
	s.Headers = slices.DeleteFunc(slices.Clone(s.Headers), func(h describe.SheetHeader) bool {
		routine := strings.EqualFold(h.Name, "Content-Type") && slices.Contains(routineTypes, strings.ToLower(h.Value.Text))
		if routine {
			s.ContentType = append(s.ContentType, h)
		}
		return routine
	})
	s.Words = slices.DeleteFunc(slices.Clone(s.Words), func(w describe.SheetWords) bool {
		if w.Heading == describe.HeadingResultTo {
			s.Callback = append(s.Callback, w)
		}
		return w.Heading == describe.HeadingResultTo
	})
}
