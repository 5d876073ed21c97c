package ask

import (
	"context"
	"maps"
	"strings"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/tickets"
	"countersign/internal/form"
	"countersign/policy"
)

// Change returns a sheet that has the values of a form's ticket, and replaces it.
func (s *Service) Change(config *policy.Config, person string, t approvals.Ticket, id string) (form.Sheet, error) {
	if err := s.mayChange(config, person, t); err != nil {
		return form.Sheet{}, err
	}
	sheet, err := reopen(config, person, t, id)
	sheet.Replaces = t.ID
	return sheet, err
}

// Again returns a sheet for a new request with the values of a form's ticket. It refuses unless that had no effect.
func Again(config *policy.Config, person string, t approvals.Ticket, id string) (form.Sheet, error) {
	switch {
	case !submitted(config, person, t):
		return form.Sheet{}, refusal(approvals.CodeNotRequester, "only the person who submitted a form can ask again with its values")
	case !t.ShreddedAt.IsZero():
		return form.Sheet{}, refusal(approvals.CodeShredded, "the values of this request were erased")
	case !form.Repeatable(t):
		return form.Sheet{}, refusal(approvals.CodeConflict, progress(t))
	}
	return reopen(config, person, t, id)
}

// reopen returns a sheet with a ticket's values. A field that was empty stays empty, whatever its default.
func reopen(config *policy.Config, person string, t approvals.Ticket, id string) (form.Sheet, error) {
	sheet, err := Open(config, person, t.Plan.Form(), id)
	sheet.Entered = map[string]string{form.Why: t.Justification}
	maps.Copy(sheet.Entered, form.Reusable(t, sheet.Fields))
	return sheet, err
}

func submitted(config *policy.Config, person string, t approvals.Ticket) bool {
	return t.Plan.Form() != "" && config.Directory().Was(person, t.OnBehalfOf, t.CreatedAt)
}

func refusal(code approvals.Code, why string) error {
	return &approvals.Error{Code: code, Message: why}
}

// progress says why a ticket's form cannot be opened again in its state.
func progress(t approvals.Ticket) string {
	if !t.Done() {
		return "this request has not ended yet"
	}
	text := "this request has already ended as " + strings.ReplaceAll(string(t.State), "_", " ")
	switch {
	case t.SupersededBy != "":
		return "this request was already replaced by " + t.SupersededBy
	case t.Finding != nil && t.Finding.TookEffect() && !story.Succeeded(t):
		return text + ", but its call took effect"
	case story.AwaitsFinding(t):
		return text + ", and its call may have taken effect. Do not ask again until an operator has checked it"
	}
	return text
}

func (s *Service) mayChange(config *policy.Config, person string, t approvals.Ticket) error {
	f, known := config.Form(t.Plan.Form())
	switch {
	case !submitted(config, person, t):
		return refusal(approvals.CodeNotRequester, "only the person who submitted a form can change its request")
	case t.Done():
		return refusal(approvals.CodeConflict, progress(t))
	case !form.Changeable(t) || t.MayHaveBeenMade(s.store.SetBack()):
		return refusal(approvals.CodeConflict, "this call may have been sent already")
	case known && f.Caller != t.Caller:
		return refusal(approvals.CodeConflict, "the form has another caller now, so it cannot change this request. Withdraw the request, and make a new one")
	}
	return nil
}

// checkChange refuses a change of a ticket that cannot be changed. One that changes nothing would only discard approvals.
func (s *Service) checkChange(ctx context.Context, config *policy.Config, person string, sheet form.Sheet, call approvals.Call, why string, mistakes map[string]string) error {
	old, err := s.store.Ticket(ctx, tickets.Ref{ID: sheet.Replaces})
	if err != nil {
		return err
	}
	if old.Plan.Form() != sheet.Form {
		return ErrNoForm
	}
	sameCall := call.Path == old.Call.Path && call.Query == old.Call.Query && string(call.Body) == string(old.Call.Body) //nolint:forbidigo // compared, not shown
	if len(mistakes) == 0 && sameCall && why == old.Justification {
		mistakes[""] = "You did not change anything."
	}
	return s.mayChange(config, person, old)
}
