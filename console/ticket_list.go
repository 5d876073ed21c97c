package console

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/slack/render"
	"countersign/internal/text/termtext"
	"countersign/internal/web/httpstream"
	"countersign/internal/web/ticketlist"
)

const (
	ticketsPath = "/console/tickets"
	// ticketsPerPage and ticketsPerWrite are the tickets on a page, and in one part of a download.
	ticketsPerPage, ticketsPerWrite = 50, 500
)

// ticketListPage is a page of the tickets that the visitor may see.
type ticketListPage struct {
	// Asked holds the filters, by name. Narrowed is true if there are any besides the search.
	Asked    map[string]string
	Narrowed bool
	// States are the options of the form, and Names its suggestions, by filter.
	States []approvals.State
	Names  map[string][]string
	Rows   []ticketRow
	// Older and Newest are the addresses of the next and the first page, or "". File is that of the CSV.
	Older, Newest, File string
	// SearchedBackTo is set if the search stopped before the end of the history.
	SearchedBackTo time.Time
	SeesAll        bool
	Mistake        string
	// Doubts say why the filters may not be what the visitor meant.
	Doubts []string
}

// InputType returns the type of the input for a time filter. A date input cannot hold a time of day.
func (p ticketListPage) InputType(name string) string {
	if _, err := time.Parse(time.DateOnly, p.Asked[name]); err != nil && p.Asked[name] != "" {
		return "text"
	}
	return "date"
}

// ticketRow is a ticket in the list and in its CSV.
type ticketRow struct {
	approvals.Ticket
	Title string
	// Requester names the person on whose behalf the call is made.
	Requester string
	// Approved and Denied name those who decided so. Through is "standing approval" or "run" if one approved the call.
	Approved, Denied, Through string
	// BrokeGlass is true if someone approved in place of the rule's approvers.
	BrokeGlass bool
	// Asked is true if people were asked. Waited is then the time from the submit to the decision, the end or now.
	Asked  bool
	Waited time.Duration
}

func (v *visit) ticketRow(t approvals.Ticket) ticketRow {
	row := ticketRow{Ticket: t, Title: t.ShownSummary().Title, Asked: len(t.Plan.Stages) > 0 && !t.UsesGrant()}
	row.Requester = v.config.DisplayName(t.OnBehalfOf)
	if t.Plan.Run != nil {
		row.Title = "Run " + t.Plan.Run.Name
	}
	var approved, denied []string
	for _, d := range ticketlist.Decisions(t) {
		to := &approved
		if d.Verdict == approvals.Deny {
			to = &denied
		}
		if !d.Lapsed() {
			*to = append(*to, v.config.DisplayName(d.Person))
		}
		row.BrokeGlass = row.BrokeGlass || d.Verdict == approvals.GlassBroken
	}
	row.Approved, row.Denied = strings.Join(approved, ", "), strings.Join(denied, ", ")
	switch {
	case row.Asked:
		row.Waited = max(cmp.Or(t.ApprovedAt, t.FinishedAt, v.now).Sub(t.CreatedAt), 0)
	case t.UsesGrant() && t.Grant.Run != nil:
		row.Through = "run"
	case t.UsesGrant():
		row.Through = "standing approval"
	}
	return row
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
		page.Asked[name], page.Narrowed = filters.Get(name), page.Narrowed || name != "q"
	}
	if state := approvals.State(filters.Get("state")); state != "" && !slices.Contains(page.States, state) { // several states
		page.States = append(page.States, state)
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
	found, err := ticketlist.Read(v.ctx(), v.c.Store, r)
	if err != nil {
		return err
	}
	for _, t := range found.Tickets {
		page.Rows = append(page.Rows, v.ticketRow(t))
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
	if q.Person != "" && v.config.SearchNames(q.Person) == nil {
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

// ticketsHead names the values of [ticketRow.csv].
const ticketsHead = "ticket,created_at,title,caller,on_behalf_of,upstream,method,path,rule,justification," +
	"approved_by,denied_by,approved_through,state,status,error,waited_seconds,finished_at\r\n"

func (r ticketRow) csv() string {
	var status, code, waited, finished string
	if r.Result != nil {
		status = strconv.Itoa(r.Result.Status)
	}
	if r.Problem != nil {
		code = r.Problem.Code
	}
	if r.Asked {
		waited = strconv.FormatFloat(r.Waited.Seconds(), 'f', 1, 64)
	}
	if !r.FinishedAt.IsZero() {
		finished = iso(r.FinishedAt)
	}
	through := r.Through
	if r.BrokeGlass {
		through = strings.TrimPrefix(through+", break glass", ", ")
	}
	value := termtext.CSVField
	text := func(s string) string { return termtext.CSVText(termtext.Escape(render.Spelled(s))) }
	return strings.Join([]string{
		text(r.ID), value(iso(r.CreatedAt)), text(r.Title), text(r.Caller), text(r.Requester), text(r.Call.Upstream), text(r.Call.Method),
		text(r.Call.Path), text(r.Plan.Rule), text(r.Justification), text(r.Approved), text(r.Denied), text(through), text(string(r.State)),
		value(status), text(code), value(waited), value(finished),
	}, ",") + "\r\n"
}

// exportTickets downloads every ticket that matches the filters, from the whole history. The export is recorded in the
// audit log first. The search words are not, because they may name someone whose data is shredded later.
func (v *visit) exportTickets() error {
	r, filters, err := v.listRequest(ticketsPerWrite)
	if err != nil {
		return errForm
	}
	if !v.streams.acquire(v.name) {
		return errTooManyStreams
	}
	defer v.streams.release(v.name)
	searched := filters.Has("q")
	filters.Del("q")
	what := map[string]any{"format": "text/csv", "filters": filters, "searched": searched}
	if err := v.c.Store.NoteServiceEvent(v.ctx(), "audit", "tickets.exported", v.actor(), what); err != nil {
		return err
	}
	h := v.w.Header()
	h.Set("Content-Type", "text/csv; charset=utf-8; header=present")
	h.Set("Content-Disposition", `attachment; filename="countersign-tickets.csv"`)
	h.Set("Connection", "close") // the write deadline must not carry over to another request
	if err := v.writeTickets(httpstream.NewWriter(v.w, writeTimeout), r); err != nil {
		v.c.Logger.WarnContext(v.ctx(), "a download of tickets broke off", slog.String("person", v.name), slog.Any("error", err))
		panic(http.ErrAbortHandler) // a partial file must not look complete
	}
	return nil
}

// writeTickets writes all pages. It checks the visitor's access again for each.
func (v *visit) writeTickets(out *httpstream.Writer, r ticketlist.Request) error {
	out.Add("\ufeff" + ticketsHead) // without the byte order mark, Excel does not read UTF-8
	for {
		if err := out.Flush(); err != nil {
			return err
		}
		again := v.refreshed()
		if again == nil || r.Viewer == "" && !again.may(auditor) {
			return errLoggedOut
		}
		r.Config = again.config
		ctx, cancel := context.WithTimeout(v.ctx(), requestTimeout)
		page, err := ticketlist.Read(ctx, v.c.Store, r)
		cancel()
		if err != nil {
			return err
		}
		for _, t := range page.Tickets {
			out.Add(v.ticketRow(t).csv())
		}
		if r.From = page.Next; r.From == (db.Cursor{}) {
			return out.Flush()
		}
	}
}
