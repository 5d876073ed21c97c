package console

import (
	"errors"
	"fmt"
	"net/http"
	"slices"

	"countersign/api/actions"
	"countersign/approvals"
	"countersign/approvals/register"
)

// batchResult is the outcome of a decision on a list.
type batchResult struct {
	Notice, Trouble string
	// Counted are the tickets for which the decision counted. Refused says for others why it did not, or may not have.
	Counted []string
	Refused map[string]string
	// Comment and Selected restore a form that must be corrected. Selected is nil otherwise.
	Comment  string
	Selected []string
}

// Checked reports whether a row's checkbox starts selected. Only the visitor selects a row: a page that is loaded again would
// otherwise select the rows that they had cleared.
func (r batchResult) Checked(row batchRow) bool { return slices.Contains(r.Selected, row.Value) }

// rowRefusal turns an error that concerns only one row into a refusal, so that the list goes on.
func rowRefusal(err error) error {
	if errors.Is(err, register.ErrDiffers) {
		return &approvals.Error{Code: approvals.CodeUnchecked, Message: register.ErrDiffers.Error() + "; try again"}
	}
	return err
}

// listResult says what became of each selected row. tried has the error, or nil, of each row that was tried. done begins
// the sentence about the rows that counted.
func (v *visit) listResult(done string, selected []string, tried map[string]error) batchResult {
	r := batchResult{Refused: make(map[string]string)}
	stopped, mistake := false, ""
	for _, id := range selected {
		err, wasTried := tried[id]
		refusal, refused := errors.AsType[*approvals.Error](err)
		switch {
		case !wasTried:
			r.Refused[id] = "not tried"
		case err == nil:
			r.Counted = append(r.Counted, id)
		case !refused:
			stopped = true
			r.Refused[id] = "it may have counted, so check this ticket"
		case actions.Correctable(err):
			mistake = refusal.Message
			r.Selected = v.r.PostForm["row"] //nolint:forbidigo // a field of the request, not a call
		default:
			r.Refused[id] = v.dir().WithNames(refusal.Message)
		}
	}
	switch {
	case mistake == "":
	case len(r.Counted) == 0 && !stopped:
		r.Trouble = "Nothing was recorded: " + mistake + ". "
	default:
		r.Trouble = "Not counted: " + mistake + ". "
	}
	switch {
	case stopped:
		r.Trouble += "An error stopped the list:"
	case len(r.Refused) == 0:
	case len(r.Counted) == 0:
		r.Trouble += fmt.Sprintf("0 of %d selected are counted. Your decision was not counted for these calls:", len(selected))
	default:
		r.Trouble += "Your decision was not counted for these calls:"
	}
	if len(r.Counted) > 0 {
		r.Notice = fmt.Sprintf("%s for %d of %d selected.", done, len(r.Counted), len(selected))
	}
	return r
}

// status returns the HTTP status of the page with the result.
func (r batchResult) status() int {
	switch {
	case len(r.Refused) > 0:
		return http.StatusConflict
	case r.Trouble != "":
		return http.StatusBadRequest
	}
	return http.StatusOK
}
