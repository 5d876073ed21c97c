package api

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/api/ticketlist"
	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/auditlog"
	"countersign/db/tickets"
)

// ListAuditEvents searches or exports the events of all tickets and of the service.
func (o operations) ListAuditEvents(c echo.Context, p ListAuditEventsParams) error {
	ctx, x := requestOf(c)
	if !x.SeesAll() {
		return problem.New(problem.NotOperator, "only auditors and operators can read the audit log")
	}
	var err error
	if p.Ticket, err = o.gate.WholeID(ctx, x.Client, p.Ticket); err != nil {
		return err
	}
	f, err := auditFilter(p, x.Export != "")
	if err != nil {
		return err
	}
	if f.PersonAliases, err = ticketlist.StoredNames(ctx, o.store, x.Config, f.Person); err != nil {
		return err
	}
	f.Register = x.Config.Directory().Register
	if p.Cursor != "" {
		return o.followAudit(c, f, p)
	}
	if x.Export != "" {
		if p.PageSize != "" || p.PageToken != "" {
			return problem.BadParameter("page_size", "an export has no pages; leave out page_size and page_token")
		}
		return o.exportAudit(ctx, x, c.Response(), f, p)
	}
	return o.listAudit(c, f, p)
}

func (o operations) listAudit(c echo.Context, f auditlog.AuditFilter, p ListAuditEventsParams) error {
	ctx, x := requestOf(c)
	asked := f
	asked.Register = nil // its address differs between processes
	list, err := o.newPager(ctx, x, p.PageSize, p.PageToken, fmt.Sprintf("audit %+v", asked))
	if err != nil {
		return err
	}
	if list.after != "" {
		f.After = decodeAuditCursor(list.after)
	}
	f.Limit = list.limit + 1 // the extra row shows whether there is a next page
	found, next, err := o.store.AuditEvents(ctx, f)
	if err != nil {
		return fmt.Errorf("read the audit log: %w", err)
	}
	if len(found) > list.limit {
		found = found[:list.limit]
		next = &found[list.limit-1].AuditPlace
	}
	var out AuditEventList
	if next != nil {
		if out.NextPageToken, err = o.nextPageToken(ctx, list, encodeAuditCursor(*next)); err != nil {
			return err
		}
	}
	return respondAuditPage(c, out, found)
}

// respondAuditPage completes a page with its events, and writes it.
func respondAuditPage(c echo.Context, out AuditEventList, events []auditlog.AuditEvent) error {
	x := exchange.Of(c.Request().Context())
	out.Items = make([]AuditEvent, 0, len(events))
	for _, e := range events {
		shown, err := renderAuditEvent(e, x.Config.Directory())
		if err != nil {
			return err
		}
		out.Items = append(out.Items, shown)
	}
	a := privateResponse(out)
	a.header.Set("Vary", "Accept")
	return a.write(c.Response())
}

func auditFilter(p ListAuditEventsParams, export bool) (auditlog.AuditFilter, error) {
	f := auditlog.AuditFilter{
		Caller: p.Caller, Person: p.Person, Upstream: p.Upstream, Text: p.Text, Type: p.Type,
		State: approvals.State(p.State), OldestFirst: p.Order == "oldest" || p.Order == "" && export,
	}
	for name, value := range map[string]string{
		"caller": p.Caller, "person": p.Person, "upstream": p.Upstream, "type": p.Type, "ticket": p.Ticket, "stream": p.Stream, "text": p.Text,
	} {
		if len(value) > 4*200 || strings.ContainsRune(value, 0) {
			return f, problem.BadParameter(name, "%s is too long or contains a NUL character", name)
		}
	}
	var err error
	if f.Since, err = parseTime("since", p.Since); err != nil {
		return f, err
	}
	if f.Until, err = parseTime("until", p.Until); err != nil {
		return f, err
	}
	switch {
	case p.Order != "" && p.Order != "newest" && p.Order != "oldest":
		return f, problem.BadParameter("order", "order must be newest or oldest")
	case p.State != "" && !slices.Contains(approvals.States(), f.State):
		return f, problem.BadParameter("state", "%s", unknownState(p.State, approvals.States()))
	case strings.HasPrefix(p.Type, "ticket.") && !slices.Contains(approvals.EventTypes(), approvals.EventType(p.Type)):
		return f, problem.BadParameter("type", "there is no ticket event %s", problem.Quote(p.Type))
	case p.Ticket != "" && !approvals.ValidTicketID(p.Ticket):
		return f, problem.BadParameter("ticket", "%s is not a ticket id", problem.Quote(p.Ticket))
	case p.Ticket != "" && p.Stream != "":
		return f, problem.BadParameter("stream", "give a ticket or a stream, not both")
	case p.Ticket != "":
		f.Streams = []string{p.Ticket, tickets.TicketStream(p.Ticket)}
	case p.Stream != "":
		f.Streams = []string{p.Stream}
	}
	return f, nil
}

func renderAuditEvent(e auditlog.AuditEvent, dir approvals.Directory) (AuditEvent, error) {
	out := AuditEvent{
		At: Timestamp{e.At}, Stream: e.Stream, Sequence: e.Seq, Type: e.Type, Actor: actorOf(e.Actor), State: string(e.State),
		Caller: e.Caller, Upstream: e.Upstream, Method: e.Method, Path: e.Path, Query: e.Query, Justification: e.Justification,
		Data: e.Data, Hash: hex.EncodeToString(e.Hash),
		TicketID: e.TicketID, Rule: e.Rule, Requesters: e.Requesters, Report: e.Report,
	}
	if !e.OfTicket() {
		out.Names = namesIn(e, approvals.Data{}, dir)
		return out, nil
	}
	var data approvals.Data
	err := json.Unmarshal(e.Data, &data)
	out.Names = namesIn(e, data, dir)
	if err == nil {
		out.Data, err = json.Marshal(renderData(data, e.State))
	}
	if err != nil {
		return out, fmt.Errorf("read the data of event %s/%d: %w", e.Stream, e.Seq, err)
	}
	return out, nil
}

// namesIn returns the names to show for the people in an event, where they differ from the stored ones.
func namesIn(e auditlog.AuditEvent, data approvals.Data, dir approvals.Directory) map[string]string {
	people := slices.Concat(e.Requesters, data.Asked)
	if e.Actor.Kind == approvals.ActorPerson {
		people = append(people, e.Actor.Name)
	}
	if d := data.Decision; d != nil {
		people = append(people, d.Person, d.For)
	}
	if q := data.Question; q != nil {
		people = append(people, q.Person)
	}
	names := make(map[string]string)
	for _, stored := range people {
		if shown := dir.DisplayName(story.NameAt(dir, stored, e.At)); shown != stored {
			names[stored] = shown
		}
	}
	return names
}

// encodeAuditCursor encodes a position in the audit log for a page token.
func encodeAuditCursor(p auditlog.AuditPlace) string {
	raw := binary.BigEndian.AppendUint64(nil, uint64(p.At.UnixMicro()))
	raw = binary.BigEndian.AppendUint64(raw, uint64(p.Seq)) //nolint:gosec // never negative
	return string(raw) + p.Stream
}

// decodeAuditCursor reverses encodeAuditCursor. The input is trusted, because page tokens are signed.
func decodeAuditCursor(text string) auditlog.AuditPlace {
	if len(text) < 16 {
		return auditlog.AuditPlace{}
	}
	raw := []byte(text)
	return auditlog.AuditPlace{
		At:     time.UnixMicro(int64(binary.BigEndian.Uint64(raw))).UTC(), //nolint:gosec // written by encodeAuditCursor
		Seq:    int64(binary.BigEndian.Uint64(raw[8:])),                   //nolint:gosec // likewise
		Stream: text[16:],
	}
}
