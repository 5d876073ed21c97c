package console

import (
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db"
)

// recordsPage is a search through everything that happened.
type recordsPage struct {
	// Asked is the form as it was filled in, by the names of its fields.
	Asked   map[string]string
	Events  []record
	Callers []string
	States  []approvals.State
	Types   []approvals.EventType
	// Older is the address of the next page, "" at the end.
	Older string
	// Mistake is what cannot be read of the form.
	Mistake string
	// File is the address of all that was found, as a file.
	File string
}

// record is one event in a list.
type record struct {
	db.AuditEvent
	Said string
	Hash string
	// Title is that of the summary of the event's ticket, or "".
	Title string
	// Place is where it stands in the log; nil: nowhere yet.
	Place *db.LogPlace
}

// searchFields are the fields of the form, as they stand in the address.
var searchFields = []string{"since", "until", "caller", "person", "upstream", "type", "state", "ticket", "text"}

// records searches the audit trail, newest first.
func (v *visit) records() error {
	q := v.r.URL.Query()
	page := recordsPage{Asked: make(map[string]string), States: approvals.States(), Types: approvals.EventTypes()}
	kept := searched(q)
	for name := range kept {
		page.Asked[name] = short(200, kept.Get(name))
	}
	if v.c.Export != nil {
		page.File = "/console/audit/events.csv?" + kept.Encode()
	}
	for _, c := range v.config.Callers {
		page.Callers = append(page.Callers, c.Name)
	}
	filter, mistake := auditFilter(kept, q)
	if page.Mistake = mistake; mistake != "" {
		return v.render(http.StatusBadRequest, "audit", page)
	}
	found, next, err := v.c.Store.AuditEvents(v.ctx(), filter)
	if err != nil {
		return err
	}
	places, err := v.c.Store.LogPlaces(v.ctx(), found)
	if err != nil {
		return err
	}
	summaries, err := v.summariesOf(found)
	if err != nil {
		return err
	}
	for i, e := range found {
		page.Events = append(page.Events, record{AuditEvent: e, Said: said(e), Hash: hex.EncodeToString(e.Hash), Place: places[i], Title: summaries[e.Stream].Title})
	}
	if next != nil {
		older := cloned(kept)
		older.Set("at", next.At.Format(time.RFC3339Nano))
		older.Set("stream", next.Stream)
		older.Set("seq", strconv.FormatInt(next.Seq, 10))
		page.Older = "?" + older.Encode()
	}
	return v.render(http.StatusOK, "audit", page)
}

// searched is what the form was filled in with.
func searched(q url.Values) url.Values {
	kept := make(url.Values)
	for _, name := range searchFields {
		if text := strings.TrimSpace(q.Get(name)); text != "" {
			kept.Set(name, text)
		}
	}
	return kept
}

// recordsFile answers with all that a search finds as a file, oldest first.
func (v *visit) recordsFile() error {
	if v.c.Export == nil {
		return errNoPage
	}
	kept := searched(v.r.URL.Query())
	filter, mistake := auditFilter(kept, url.Values{})
	if mistake != "" {
		return errForm
	}
	filter.OldestFirst = true
	asked := make(map[string]string)
	for name := range kept {
		asked[name] = kept.Get(name)
	}
	return v.c.Export(v.w, v.r, v.actor(), filter, asked, func() bool {
		again := v.again()
		return again != nil && again.may(overseer)
	})
}

const recordsPerPage = 50

// auditFilter reads the form, and the place to go on from.
func auditFilter(kept, q url.Values) (f db.AuditFilter, mistake string) {
	f = db.AuditFilter{
		Caller: kept.Get("caller"), Person: kept.Get("person"), Upstream: kept.Get("upstream"), Text: kept.Get("text"),
		Type: kept.Get("type"), State: approvals.State(kept.Get("state")), Limit: recordsPerPage,
	}
	if id := kept.Get("ticket"); id != "" {
		f.Streams = []string{id}
	}
	var ok bool
	if f.Since, ok = formTime(kept.Get("since")); !ok {
		return f, "From must be a day (2026-03-02) or a time (2026-03-02T10:00)."
	}
	if f.Until, ok = formTime(kept.Get("until")); !ok {
		return f, "Until must be a day (2026-03-02) or a time (2026-03-02T10:00)."
	}
	if _, err := time.Parse(time.DateOnly, kept.Get("until")); err == nil { // a day ends with its last moment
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
		f.After = db.AuditPlace{At: when, Stream: q.Get("stream"), Seq: seq}
	}
	return f, ""
}

// formTime reads what browsers send of fields for days and times, in UTC; "" is no bound.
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

func cloned(q url.Values) url.Values {
	out := make(url.Values, len(q))
	for name, values := range q {
		out[name] = values
	}
	return out
}

// said is what somebody said to an event, in the order in which it matters.
func said(e db.AuditEvent) string {
	if !e.OfTicket() {
		var facts struct{ Reason, Error string }
		if json.Unmarshal(e.Data, &facts) != nil {
			return ""
		}
		return firstOf(facts.Reason, facts.Error)
	}
	var d approvals.Data
	if json.Unmarshal(e.Data, &d) != nil {
		return ""
	}
	var words []string
	if d.Decision != nil {
		words = append(words, string(d.Decision.Verdict), d.Decision.Comment)
	}
	if d.Refusal != nil {
		words = append(words, d.Refusal.Message)
	}
	if d.Question != nil {
		words = append(words, firstOf(d.Question.Answer, d.Question.Text))
	}
	if d.Problem != nil {
		words = append(words, d.Problem.Detail)
	}
	if d.Result != nil {
		words = append(words, "HTTP "+strconv.Itoa(d.Result.Status))
	}
	words = append(words, d.Reason)
	return strings.Join(nonEmpty(words), " · ")
}

func firstOf(texts ...string) string { return append(nonEmpty(texts), "")[0] }

func nonEmpty(texts []string) (out []string) {
	for _, t := range texts {
		if t != "" && !slices.Contains(out, t) {
			out = append(out, t)
		}
	}
	return out
}
