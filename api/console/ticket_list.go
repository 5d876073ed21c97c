package console

import (
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"countersign/api/inbox"
	"countersign/api/ticketlist"
	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/policy"
)

const (
	ticketsPath    = "/console/tickets"
	ticketsPerPage = 50
)

// ticketListPage is a page of the tickets that the visitor may see.
type ticketListPage struct {
	// Asked holds the filters, by name. Narrowed is true if no link in Quick stands for them.
	Asked    map[string]string
	Narrowed bool
	Quick    []quickFilter
	// States and Effects are the options of the form, and Names its suggestions, by filter.
	States  []approvals.State
	Effects []string
	Names   map[string][]string
	Rows    []item
	// Older and Newest are the addresses of the next and the first page, or "". File is that of the CSV.
	Older, Newest, File string
	// SearchedBackTo is set if the search stopped before the end of the history.
	SearchedBackTo time.Time
	SeesAll        bool
	Mistake        string
	// Doubts say why the filters may not be what the visitor meant.
	Doubts []string
}

// quickFilter is a link above the list.
type quickFilter struct {
	Name, URL string
	Current   bool
}

// quickFilters returns the links to the lists that people look for most. They keep the search.
func quickFilters(asked url.Values) (links []quickFilter, matched bool) {
	for _, f := range []struct{ name, state, effect string }{
		{"All", "", ""}, {"Waiting", "pending,needs_info", ""}, {"In doubt", "", "unknown"}, {"Failed", "failed", "no"},
	} {
		filters := url.Values{"q": {asked.Get("q")}, "state": {f.state}, "took_effect": {f.effect}}
		maps.DeleteFunc(filters, func(_ string, values []string) bool { return values[0] == "" })
		current := filters.Encode() == asked.Encode()
		links, matched = append(links, quickFilter{f.name, ticketsURL(filters), current}), matched || current
	}
	return links, matched
}

// deciders says who decided on a ticket, and how.
func deciders(row ticketlist.Row) string {
	switch {
	case row.Denied != "":
		return "denied by " + row.Denied
	case row.Through.BrokeGlass && row.Through.OwnCall:
		return "break glass, own call: " + row.Approved
	case row.Through.BrokeGlass:
		return "break glass: " + row.Approved
	case row.Through.Cover != "":
		return strings.TrimSpace(row.Approved + " (" + row.Through.Cover + ")")
	}
	return row.Approved
}

// InputType returns the type of the input for a time filter. A date input cannot hold a time of day.
func (p ticketListPage) InputType(name string) string {
	if _, err := time.Parse(time.DateOnly, p.Asked[name]); err != nil && p.Asked[name] != "" {
		return "text"
	}
	return "date"
}

// listRequest reads the filters of the URL. It also returns those that are not empty, as GET /v1/tickets takes them.
func (v *visit) listRequest(size int) (r ticketlist.Request, filters url.Values, err error) {
	given := v.r.URL.Query()
	filters = make(url.Values)
	for _, name := range ticketlist.Parameters {
		if text := strings.TrimSpace(strings.Join(nonEmpty(given[name]), ",")); text != "" {
			filters.Set(name, text)
		}
	}
	r = ticketlist.Request{Config: v.config, PreviewsFor: v.name, Size: size, MayLag: true}
	if !v.roles.Oversee() {
		r.Viewer = v.name
	}
	r.Query, err = ticketlist.Parse(filters)
	return r, filters, err
}

// ticketList shows one row for each ticket that matches the filters, newest first.
func (v *visit) ticketList() error {
	r, filters, err := v.listRequest(ticketsPerPage)
	given := v.r.URL.Query()
	if slices.ContainsFunc(ticketlist.Parameters, func(name string) bool { return given.Has(name) && !filters.Has(name) }) {
		return v.redirect(ticketsURL(filters)) // the form also sends its empty fields
	}
	page := ticketListPage{Asked: make(map[string]string), States: approvals.States(), SeesAll: r.Viewer == "", Names: v.filterNames()}
	for name := range filters {
		page.Asked[name] = filters.Get(name)
	}
	quick, matched := quickFilters(filters)
	page.Quick, page.Narrowed = quick, !matched
	if state := approvals.State(filters.Get("state")); state != "" && !slices.Contains(page.States, state) { // several states
		page.States = append(page.States, state)
	}
	page.Effects = []string{string(story.TookEffect), string(story.NoEffect), string(story.EffectUnknown)}
	if effect := filters.Get("took_effect"); effect != "" && !slices.Contains(page.Effects, effect) { // several effects
		page.Effects = append(page.Effects, effect)
	}
	if r.From.ID = given.Get("older_than"); r.From.ID != "" {
		if page.Newest = ticketsURL(filters); !approvals.ValidTicketID(r.From.ID) {
			err = errors.New("older_than must be the id of a ticket")
		}
	}
	if err != nil {
		page.Mistake = err.Error()
		return v.render(http.StatusBadRequest, "tickets", page)
	}
	found, err := ticketlist.Read(v.ctx(), v.store, r)
	if err != nil {
		return err
	}
	list, err := v.pastList(inbox.List{Tickets: found.Tickets})
	if err != nil {
		return err
	}
	for i, row := range list.Items {
		t := found.Tickets[i]
		row.Deciders = deciders(ticketlist.NewRow(t, v.config, v.now, v.store.SetBack()))
		row.At, row.Due, row.Verdict, row.Note = t.CreatedAt, time.Time{}, "", "" // the list reads the same for every visitor
		page.Rows = append(page.Rows, row)
	}
	page.Doubts = v.doubts(r.Query, page.Names)
	page.File = ticketsPath + ".csv?" + filters.Encode()
	if found.Next.ID != "" {
		older := maps.Clone(filters)
		older.Set("older_than", found.Next.ID)
		page.Older = ticketsURL(older)
	}
	if found.Partial {
		page.SearchedBackTo = found.Next.CreatedAt
	}
	return v.render(http.StatusOK, "tickets", page)
}

// doubts points out an empty period, and names that are not configured. Such a name is no error, because it may have
// tickets from before it was removed. names is nil for a visitor who may not read the policy.
func (v *visit) doubts(q ticketlist.Query, names map[string][]string) (out []string) {
	if !q.Before.IsZero() && !q.After.Before(q.Before) {
		out = append(out, "The period is empty: Before must be later than From. For one day, set Before to the next day.")
	}
	if names == nil {
		return out
	}
	for _, f := range [][2]string{{"rule", q.Rule}, {"upstream", q.Upstream}, {"caller", q.Caller}} {
		if filter, name := f[0], f[1]; name != "" && !slices.Contains(names[filter], name) {
			out = append(out, "The current configuration has no "+filter+` "`+name+`".`)
		}
	}
	if known, err := ticketlist.StoredNames(v.ctx(), v.store, v.config, q.Person); q.Person != "" && known == nil && err == nil {
		out = append(out, `The current configuration has no person "`+q.Person+`".`)
	}
	return out
}

func ticketsURL(filters url.Values) string {
	return strings.TrimSuffix(ticketsPath+"?"+filters.Encode(), "?")
}

// filterNames returns the form's suggestions. Only those who may read the policy get them.
func (v *visit) filterNames() map[string][]string {
	if !v.may(auditor) {
		return nil
	}
	names := make(map[string][]string)
	for _, r := range v.config.Rules {
		names["rule"] = append(names["rule"], r.Name)
	}
	for _, r := range v.config.Runs {
		names["rule"] = append(names["rule"], r.Name)
	}
	for _, u := range v.config.Upstreams {
		names["upstream"] = append(names["upstream"], u.Name)
	}
	for _, c := range v.config.Callers {
		names["caller"] = append(names["caller"], c.Name)
	}
	return names
}

// exportTickets downloads every ticket that matches the filters, from the whole history. The export is recorded in the
// audit log first.
func (v *visit) exportTickets() error {
	r, filters, err := v.listRequest(0)
	if err != nil {
		return errForm
	}
	if !v.streams.acquire(v.name) {
		return errTooManyStreams
	}
	defer v.streams.release(v.name)
	if err := v.store.NoteServiceEvent(v.ctx(), "audit", ticketlist.Exported, v.actor(), ticketlist.ExportEvent(filters)); err != nil {
		return err
	}
	export := ticketlist.Export{Store: v.store, Request: r, Now: v.now, ReadTimeout: requestTimeout, WriteTimeout: writeTimeout}
	export.Reports = ticketlist.ReportNames(v.config)
	err = export.WriteCSV(v.ctx(), v.w, func() (*policy.Config, error) {
		again := v.refreshed()
		if again == nil || r.Viewer == "" && !again.may(auditor) {
			return nil, errLoggedOut
		}
		return again.config, nil
	})
	if err != nil {
		v.c.Logger.WarnContext(v.ctx(), "a download of tickets broke off", slog.String("person", v.name), slog.Any("error", err))
		panic(http.ErrAbortHandler) // a partial file must not look complete
	}
	return nil
}

// nonEmpty returns the distinct texts that are not empty.
func nonEmpty(texts []string) (out []string) {
	for _, t := range texts {
		if t != "" && !slices.Contains(out, t) {
			out = append(out, t)
		}
	}
	return out
}
