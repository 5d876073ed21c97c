package console

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"countersign/api/actions/ask"
	"countersign/approvals"
	askform "countersign/internal/form"
)

const (
	formsPath = "/console/forms"
	// inputPrefix keeps the names of a form's inputs apart from those of the page's own.
	inputPrefix = "field."
)

// listForms shows the forms that the visitor may use.
func (v *visit) listForms() error {
	return v.render(http.StatusOK, "forms", v.config.FormsFor(v.name))
}

// openForm shows a new form, or one with the values of a ticket: to replace that, or to ask again.
func (v *visit) openForm() error {
	sheet, err := ask.Open(v.config, v.name, v.r.PathValue("name"), newToken())
	id, reopen := v.r.URL.Query().Get("replaces"), v.asking.Change
	if id == "" {
		id, reopen = v.r.URL.Query().Get("again"), ask.Again
	}
	if id != "" && err == nil {
		var t approvals.Ticket
		v.r.SetPathValue("id", id)
		if t, err = v.ticketOf(); err != nil {
			return err
		}
		if sheet, err = reopen(v.config, v.name, t, sheet.ID); err != nil {
			return formFailure(err)
		}
		if err := v.recordView(t); err != nil {
			return err
		}
	}
	if err != nil {
		return formFailure(err)
	}
	return v.render(http.StatusOK, "form", sheet)
}

// againLink returns the page on which the visitor can ask again with the values of a ticket, or "".
func (v *visit) againLink(t approvals.Ticket) string {
	if _, err := ask.Again(v.config, v.name, t, ""); err != nil {
		return ""
	}
	return formsPath + "/" + url.PathEscape(t.Plan.Form()) + "?again=" + t.ID
}

// submitForm opens a form's ticket, or shows the form again with its mistakes.
func (v *visit) submitForm() error {
	value := v.r.PostFormValue
	opened := askform.Opening{Form: v.r.PathValue("name"), Version: value("version"), ID: value("opening"), Replaces: value("replaces")}
	if !opened.Valid() {
		return errForm
	}
	if err := v.refreshRequester(opened.Form); err != nil {
		return err
	}
	entered := make(map[string]string)
	for key := range v.r.PostForm { //nolint:forbidigo // fields, not a call
		if name, ok := strings.CutPrefix(key, inputPrefix); ok {
			entered[name] = value(key)
		}
	}
	result, err := v.asking.Submit(v.ctx(), v.config, v.actor(), opened, entered, nil)
	switch {
	case err != nil:
		return formFailure(err)
	case result.Ticket.ID == "":
		return v.render(http.StatusUnprocessableEntity, "form", result.Sheet)
	case result.Other:
		return v.redirect("/console/t/" + result.Ticket.ID + "?done=form_again")
	case opened.Replaces != "":
		return v.redirect("/console/t/" + result.Ticket.ID + "?done=change")
	}
	return v.redirect("/console/t/" + result.Ticket.ID + "?done=form")
}

// refreshRequester reads Slack's current data about the visitor. If Slack fails, the last known data does, unless the
// form is for a user group.
func (v *visit) refreshRequester(name string) error {
	dir := v.config.Directory()
	id := dir.SlackID(v.name)
	if v.c.SlackFacts == nil || id == "" || v.session.FromSlack() { // such a session has just been checked
		return nil
	}
	config, err := v.c.SlackFacts(v.ctx(), id)
	f, _ := v.config.Form(name)
	if err != nil && slices.ContainsFunc(f.For, func(group string) bool { return dir.Live[group] != "" }) {
		return errors.Join(errSlackUnreachable, err)
	}
	v.config = config
	return nil
}

func formFailure(err error) error {
	if errors.Is(err, ask.ErrNoForm) {
		return errNoForm
	}
	return err
}
