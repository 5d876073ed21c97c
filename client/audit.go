package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// AuditEvent is an event of a ticket, or of the service itself, as auditors see it.
type AuditEvent struct {
	At time.Time `json:"at"`
	// Stream is the id of the ticket, or the name of one of the service's own streams.
	Stream string `json:"stream"`
	// Sequence is the event's number in its stream.
	Sequence int64  `json:"sequence"`
	Type     string `json:"type"`
	Actor    Actor  `json:"actor"`
	// State is the ticket's state after the event. It is empty for service events.
	State State `json:"state"`
	// Caller and Upstream are the ticket's, as are Method, Path, Query and Justification. Query has no hidden values.
	Caller        string `json:"caller"`
	Upstream      string `json:"upstream"`
	Method        string `json:"method"`
	Path          string `json:"path"`
	Query         string `json:"query"`
	Justification string `json:"justification"`
	// TicketID, Rule, Requesters and Report are those of the ticket that the event is about. Report is as it was then.
	TicketID   string         `json:"ticket_id"`
	Rule       string         `json:"rule"`
	Requesters []string       `json:"requesters"`
	Report     map[string]any `json:"report"`
	// Names has the name to show for each person in the event, where it differs from the stored one.
	Names map[string]string `json:"names"`
	// Data holds the event's details. For a ticket's event it decodes as EventData.
	Data json.RawMessage `json:"data"`
	// Hash is the hash that the stream's next event links to.
	Hash string `json:"hash"`
	// Raw is the JSON as received.
	Raw json.RawMessage `json:"-"`
}

// AuditFilter selects events. Empty fields match everything.
type AuditFilter struct {
	// Since is inclusive and Until is exclusive.
	Since, Until time.Time
	// Caller and Upstream match the ticket, Person the actor, Type the event type, and State the ticket's state after
	// the event.
	Caller, Person, Upstream, Type string
	State                          State
	// Ticket or Stream selects one stream. Text matches part of the justification.
	Ticket, Stream, Text string
	// OldestFirst reverses the order.
	OldestFirst bool
	// PageSize is the number of events per request. Zero means the server's default.
	PageSize int
}

func (f AuditFilter) query() url.Values {
	query := make(url.Values)
	for name, value := range map[string]string{
		"since": stamp(f.Since), "until": stamp(f.Until), "caller": f.Caller, "person": f.Person, "upstream": f.Upstream,
		"type": f.Type, "state": string(f.State), "ticket": f.Ticket, "stream": f.Stream, "text": f.Text,
	} {
		if value != "" {
			query.Set(name, value)
		}
	}
	if f.OldestFirst {
		query.Set("order", "oldest")
	}
	if f.PageSize > 0 {
		query.Set("page_size", strconv.Itoa(f.PageSize))
	}
	return query
}

const auditPath = "/v1/audit/events"

// AuditEvents iterates over the matching events, newest first by default. It is for auditors and operators.
func (c *Client) AuditEvents(ctx context.Context, f AuditFilter) iter.Seq2[AuditEvent, error] {
	return pages(ctx, c, auditPath, f.query(), func(raw []byte) (AuditEvent, error) {
		e := AuditEvent{Raw: raw}
		return e, json.Unmarshal(raw, &e)
	})
}

// exportQuiet is how long an export may say nothing: what matches may be far apart.
const exportQuiet = 5 * time.Minute

// ExportAudit streams all matching events to w as CSV. After an error the output is incomplete.
func (c *Client) ExportAudit(ctx context.Context, f AuditFilter, w io.Writer) error {
	f.PageSize = 0
	return c.exportCSV(ctx, auditPath+"?"+f.query().Encode(), w)
}

func (c *Client) exportCSV(ctx context.Context, path string, w io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	idle := time.AfterFunc(exportQuiet, cancel)
	defer idle.Stop()
	r := request{method: http.MethodGet, path: path, header: http.Header{"Accept": {"text/csv"}}}
	res, err := c.send(ctx, r)
	if err != nil {
		return r.explain(err)
	}
	defer func() { _ = res.Body.Close() }() // it was read as far as it is wanted
	if res.StatusCode != http.StatusOK {
		body, _ := io.ReadAll(io.LimitReader(res.Body, 64<<10))
		return r.explain(problemOf(res.StatusCode, res.Header, body, c.now()))
	}
	if _, err := io.Copy(w, activityReader{res.Body, func() { idle.Reset(exportQuiet) }}); err != nil {
		return fmt.Errorf("the export was interrupted and is incomplete: %w", plain(err))
	}
	return nil
}

// activityReader calls a function after each read.
type activityReader struct {
	io.Reader
	alive func()
}

// Read reads.
func (l activityReader) Read(p []byte) (int, error) {
	n, err := l.Reader.Read(p)
	l.alive()
	return n, err
}
