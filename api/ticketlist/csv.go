package ticketlist

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"countersign/api/httpstream"
	"countersign/approvals/story"
	"countersign/db/tickets"
	"countersign/internal/call/describe"
	"countersign/internal/call/display"
	"countersign/internal/text/termtext"
	"countersign/policy"
)

// Exported is the type of the event that records a download.
const Exported = "tickets.exported"

// ExportEvent returns the data of that event. It leaves out the search words, because they may name a person whose data is
// shredded later.
func ExportEvent(filters url.Values) map[string]any {
	searched := filters.Has("q")
	filters = maps.Clone(filters)
	filters.Del("q")
	return map[string]any{"format": "text/csv", "filters": filters, "searched": searched}
}

// ticketsPerWrite is the number of tickets in one part of a download.
const ticketsPerWrite = 500

// Export is a download of every ticket that matches a request.
type Export struct {
	Store   Store
	Request Request
	Now     time.Time
	// ReadTimeout and WriteTimeout bound the reading and the writing of one part.
	ReadTimeout, WriteTimeout time.Duration
	// Reports are the names in reports that get a column of their own.
	Reports []string
}

// WriteCSV writes the response. Before each part it calls authorize, which returns the current configuration, or an error
// if the reader has lost access. After an error, the caller must abort the connection.
func (e Export) WriteCSV(ctx context.Context, w http.ResponseWriter, authorize func() (*policy.Config, error)) (err error) {
	h := w.Header()
	h.Set("Content-Type", "text/csv; charset=utf-8; header=present")
	h.Set("Content-Disposition", `attachment; filename="countersign-tickets.csv"`)
	h.Set("Connection", "close") // the write deadline must not carry over to another request
	out, r := httpstream.NewWriter(w, e.WriteTimeout), e.Request
	out.Add("\ufeff" + ticketsHead + reportHead(e.Reports) + effectHead + "\r\n") // without the byte order mark, Excel does not read UTF-8
	r.Size = ticketsPerWrite
	for {
		if err := out.Flush(); err != nil {
			return err
		}
		if r.Config, err = authorize(); err != nil {
			return err
		}
		read, cancel := context.WithTimeout(ctx, e.ReadTimeout)
		page, err := Read(read, e.Store, r)
		cancel()
		if err != nil {
			return err
		}
		for _, t := range page.Tickets {
			row := NewRow(t, r.Config, e.Now, e.Store.SetBack())
			out.Add(row.csv() + reportCells(row.Facts.Report, e.Reports) + row.effectCells() + "\r\n")
		}
		r.From = page.Next
		if r.From == (tickets.Cursor{}) {
			return out.Flush()
		}
	}
}

// ticketsHead names the values of [Row.csv]. A new column goes to the end of effectHead, so that no released one moves.
const ticketsHead = "ticket,created_at,title,caller,on_behalf_of,upstream,method,path,rule,justification," +
	"approved_by,denied_by,approved_through,state,status,error,waited_seconds,finished_at," +
	"send_state,may_have_been_made,finding,reason,query,requesters,report,result_truncated"

func (r Row) csv() string {
	var status, code, waited, finished, finding, report string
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
	if r.Finding != nil {
		finding = string(r.Finding.Outcome)
	}
	if r.Facts.Report != nil {
		raw, _ := json.Marshal(r.Facts.Report) // texts, booleans and nulls always encode
		report = string(raw)
	}
	value := termtext.CSVField
	return strings.Join([]string{
		text(r.ID), value(iso(r.CreatedAt)), text(r.Title), text(r.Caller), text(r.Requester), text(r.Call.Upstream), text(r.Call.Method),
		text(r.Call.Path), text(r.Plan.Rule), text(r.Justification), text(r.Approved), text(r.Denied), text(r.Through.String()), text(string(r.State)),
		value(status), text(code), value(waited), value(finished),
		text(string(r.Facts.SendState)), value(strconv.FormatBool(r.Facts.MayHaveBeenMade)), text(finding), text(r.Facts.Reason),
		text(r.Facts.Query), text(r.Requesters), text(report), value(strconv.FormatBool(story.Truncated(r.Ticket))),
	}, ",")
}

// effectHead names the values of [Row.effectCells]. They follow the reports, so that no released column moves.
const effectHead = ",took_effect,sent_at,found_at,derived_key"

func (r Row) effectCells() string {
	var sent, found string
	if at := story.SentAt(r.Ticket); !at.IsZero() {
		sent = iso(at)
	}
	if r.Finding != nil {
		found = iso(r.Finding.At)
	}
	return "," + text(string(r.Effect)) + "," + termtext.CSVField(sent) + "," + termtext.CSVField(found) + "," + text(display.DerivedKey(r.Ticket))
}

// text returns the cell of a value that must stay text.
func text(s string) string { return termtext.CSVText(termtext.Escape(describe.Spelled(s))) }

func iso(t time.Time) string { return t.UTC().Format(time.RFC3339) }
