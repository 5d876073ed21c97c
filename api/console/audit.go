package console

import (
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"countersign/api/ticketlist"
	"countersign/approvals"
	"countersign/db/auditlog"
)

// auditPage is a search of the audit trail.
type auditPage struct {
	// Asked holds the form's values, by field name.
	Asked   map[string]string
	Events  []auditRow
	Callers []string
	States  []approvals.State
	Types   []approvals.EventType
	// Older is the address of the next page, "" at the end.
	Older string
	// Mistake says what is wrong with the form, or is "".
	Mistake string
	// File is the address of the CSV export of this search.
	File string
}

// auditRow is one event in a list.
type auditRow struct {
	auditlog.AuditEvent
	Entry timelineEntry
	Hash  string
	// Ticket is the ticket that the event is about, or nil.
	Ticket *item
	// Place is its position in the Merkle log, or nil if it has none yet.
	Place *auditlog.LogPlace
}

// searchFields are the form's query parameters.
var searchFields = []string{"since", "until", "caller", "person", "upstream", "type", "state", "ticket", "text"}

// searchAudit searches the audit trail, newest first.
func (v *visit) searchAudit() error {
	q := v.r.URL.Query()
	page := auditPage{Asked: make(map[string]string), States: approvals.States(), Types: approvals.EventTypes()}
	kept := searchValues(q)
	for name := range kept {
		page.Asked[name] = short(200, kept.Get(name))
	}
	if v.c.Export != nil {
		page.File = "/console/audit/events.csv?" + kept.Encode()
	}
	for _, c := range v.config.Callers {
		page.Callers = append(page.Callers, c.Name)
	}
	filter, mistake := v.auditFilter(kept, q)
	if page.Mistake = mistake; mistake != "" {
		return v.render(http.StatusBadRequest, "audit", page)
	}
	if err := v.addAliases(&filter); err != nil {
		return err
	}
	found, next, err := v.store.AuditEvents(v.ctx(), filter)
	if err != nil {
		return err
	}
	if page.Events, err = v.auditRows(found); err != nil {
		return err
	}
	if next != nil {
		older := maps.Clone(kept)
		older.Set("at", next.At.Format(time.RFC3339Nano))
		older.Set("stream", next.Stream)
		older.Set("seq", strconv.FormatInt(next.Seq, 10))
		page.Older = "?" + older.Encode()
	}
	return v.render(http.StatusOK, "audit", page)
}

// searchValues returns the search fields that are not empty.
func searchValues(q url.Values) url.Values {
	kept := make(url.Values)
	for _, name := range searchFields {
		if text := strings.TrimSpace(q.Get(name)); text != "" {
			kept.Set(name, text)
		}
	}
	return kept
}

// exportAudit downloads every event that a search finds, oldest first.
func (v *visit) exportAudit() error {
	if v.c.Export == nil {
		return errNoPage
	}
	kept := searchValues(v.r.URL.Query())
	filter, mistake := v.auditFilter(kept, url.Values{})
	if mistake != "" {
		return errForm
	}
	if err := v.addAliases(&filter); err != nil {
		return err
	}
	filter.OldestFirst = true
	asked := make(map[string]string)
	for name := range kept {
		asked[name] = kept.Get(name)
	}
	return v.c.Export(v.w, v.r, v.actor(), filter, asked, func() bool {
		again := v.refreshed()
		return again != nil && again.may(auditor)
	})
}

func (v *visit) addAliases(f *auditlog.AuditFilter) (err error) {
	f.Register = v.config.Directory().Register
	f.PersonAliases, err = ticketlist.StoredNames(v.ctx(), v.store, v.config, f.Person)
	return err
}

const eventsPerPage = 50

// auditFilter parses the search fields and the page cursor.
func (v *visit) auditFilter(kept, q url.Values) (f auditlog.AuditFilter, mistake string) {
	f = auditlog.AuditFilter{
		Caller: kept.Get("caller"), Person: kept.Get("person"), Upstream: kept.Get("upstream"), Text: kept.Get("text"),
		Type: kept.Get("type"), State: approvals.State(kept.Get("state")), Limit: eventsPerPage,
	}
	if id := kept.Get("ticket"); id != "" {
		id, err := v.store.WholeID(v.ctx(), id, v.sees)
		if err != nil {
			return f, "The ticket was not found by that ID. Use its whole ID."
		}
		f.Streams = []string{id}
	}
	var ok bool
	if f.Since, ok = formTime(kept.Get("since")); !ok {
		return f, "From must be a day (2026-03-02) or a time (2026-03-02T10:00)."
	}
	if f.Until, ok = formTime(kept.Get("until")); !ok {
		return f, "Until must be a day (2026-03-02) or a time (2026-03-02T10:00)."
	}
	if _, err := time.Parse(time.DateOnly, kept.Get("until")); err == nil { // include the whole day
		f.Until = f.Until.AddDate(0, 0, 1)
	}
	for name, text := range map[string]string{"text": f.Text, "person": f.Person, "upstream": f.Upstream, "type": f.Type} {
		if len(text) > 200 {
			return f, "The search text in " + name + " is longer than 200 characters."
		}
	}
	if at := q.Get("at"); at != "" {
		when, err := time.Parse(time.RFC3339Nano, at)
		seq, wrong := strconv.ParseInt(q.Get("seq"), 10, 64)
		if err != nil || wrong != nil {
			return f, "This page's address is not valid. Search again."
		}
		f.After = auditlog.AuditPlace{At: when, Stream: q.Get("stream"), Seq: seq}
	}
	return f, ""
}

// formTime parses a date or time input as UTC. An empty text gives the zero time, which means no bound.
func formTime(text string) (time.Time, bool) {
	if text == "" {
		return time.Time{}, true
	}
	for _, layout := range []string{time.DateOnly, "2006-01-02T15:04", "2006-01-02 15:04", time.RFC3339} {
		if at, err := time.Parse(layout, text); err == nil {
			return at.UTC(), true
		}
	}
	return time.Time{}, false
}
