package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/httpstream"
	"countersign/api/problem"
	"countersign/api/stream"
	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/internal/text/termtext"
)

// exportFormat is a file format for exports.
type exportFormat struct {
	media, file string
	// head is written first; line writes one event.
	head string
	line func(b *strings.Builder, e AuditEvent) error
}

var (
	ndjson = &exportFormat{media: "application/x-ndjson", file: "countersign-audit.ndjson", line: jsonLine}
	csv    = &exportFormat{media: "text/csv; charset=utf-8; header=present", file: "countersign-audit.csv", head: csvHead(), line: csvLine}

	exportFormats = map[string]*exportFormat{ndjson.media: ndjson, csv.media: csv}
)

// acceptExport chooses the export format from the Accept header. A client that names neither NDJSON nor CSV gets a page
// of JSON.
func (s *Server) acceptExport(operation string) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			x, accept := exchange.Of(c.Request().Context()), c.Request().Header.Get("Accept")
			plain := namedQuality(accept, "application", "json")
			lines, table := namedQuality(accept, "application", "x-ndjson"), namedQuality(accept, "text", "csv")
			switch {
			case lines > 0 && lines >= plain && lines >= table:
				x.Export = ndjson.media
			case table > 0 && table >= plain:
				x.Export = csv.media
			case !accepts(accept, "application", "json"):
				return problem.New(problem.NotAcceptable, "this endpoint offers only application/json, application/x-ndjson and text/csv; change the Accept header")
			}
			x.Stream = x.Export != "" // an export has no overall deadline
			x.Reauthenticate = requireSeesAll(s.reauthenticator(c, x, operation))
			return next(c)
		}
	}
}

// requireSeesAll wraps reauthenticate so that it also fails for a person who is no longer an auditor or operator.
func requireSeesAll(still func(context.Context) (*exchange.Exchange, error)) func(context.Context) (*exchange.Exchange, error) {
	return func(ctx context.Context) (*exchange.Exchange, error) {
		now, err := still(ctx)
		if err == nil && !now.SeesAll() {
			err = errAccessRevoked
		}
		return now, err
	}
}

const (
	// An export reads exportPage events at a time and writes about exportChunk bytes at a time. That bounds its memory.
	exportPage, exportChunk = 500, 32 << 10

	auditExported        = "audit.exported"
	auditExportCompleted = "audit.export_completed"
	auditStream          = "audit"
)

// exportAudit streams every matching event. The export is recorded in the audit log before the first byte, and fails if
// it cannot be recorded.
func (o operations) exportAudit(ctx context.Context, x *exchange.Exchange, w http.ResponseWriter, f auditlog.AuditFilter, filters any) error {
	return o.streaming(ctx, x, func(ctx context.Context) error {
		media, _, _ := strings.Cut(x.Export, ";")
		what := map[string]any{"format": media, "filters": filters}
		if err := o.recordExport(ctx, x, auditExported, what); err != nil {
			return err
		}
		h := w.Header()
		h.Set("Content-Type", x.Export)
		h.Set("Content-Disposition", `attachment; filename="`+exportFormats[x.Export].file+`"`)
		h.Set("Cache-Control", "no-store")
		h.Set("Vary", "Accept")
		h.Set("Connection", "close") // the write deadline must not carry over to another request
		w.WriteHeader(http.StatusOK)
		count, err := o.writeExport(ctx, x, httpstream.NewWriter(w, o.streamWrite), f)
		if err == nil {
			err = o.recordExport(ctx, x, auditExportCompleted, map[string]any{"format": media, "events": count})
		}
		if err != nil { // a partial export must not look complete
			x.Abort, x.WriteErr = true, err
		}
		return nil
	})
}

// ExportAudit streams every matching event as CSV, for a person whom the console has authenticated. It calls still
// periodically and stops if that returns false. Filters is recorded in the audit log.
func (s *Server) ExportAudit(w http.ResponseWriter, r *http.Request, by approvals.Actor, f auditlog.AuditFilter, filters any, still func() bool) error {
	x := exchange.Of(r.Context())
	x.Person.Name, x.Ref, x.Via, x.Export = by.Name, by.Ref, by.Via, csv.media
	x.Reauthenticate = func(context.Context) (*exchange.Exchange, error) {
		if !still() {
			return nil, errAccessRevoked
		}
		return x, nil
	}
	return operations{s}.exportAudit(r.Context(), x, w, f, filters)
}

func (o operations) recordExport(ctx context.Context, x *exchange.Exchange, typ string, what any) error {
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	if err := o.store.NoteServiceEvent(ctx, auditStream, typ, x.Actor(), what); err != nil {
		return fmt.Errorf("record the export in the audit log: %w", err)
	}
	return nil
}

// writeExport writes all matching events and returns their number. It checks the client's access on each heartbeat.
func (o operations) writeExport(ctx context.Context, x *exchange.Exchange, out *httpstream.Writer, f auditlog.AuditFilter) (count int, err error) {
	ticker := time.NewTicker(o.heartbeat)
	defer ticker.Stop()
	out.Add(exportFormats[x.Export].head)
	f.Limit = exportPage
	for more := true; more; {
		select {
		case <-ticker.C:
			if _, err := x.Reauthenticate(ctx); err != nil {
				return count, errors.Join(errAccessRevoked, err)
			}
		default:
		}
		found, next, err := o.auditPage(ctx, f)
		if err != nil {
			return count, err
		}
		if err := writeEvents(exportFormats[x.Export], out, found, o.policy().Directory()); err != nil {
			return count, err
		}
		count += len(found)
		if more = next != nil; more {
			f.After = *next
		}
	}
	return count, out.Flush()
}

func (o operations) auditPage(ctx context.Context, f auditlog.AuditFilter) ([]auditlog.AuditEvent, *auditlog.AuditPlace, error) {
	ctx, cancel := context.WithTimeout(ctx, stream.ReadTimeout)
	defer cancel()
	return o.store.AuditEvents(ctx, f)
}

func writeEvents(as *exportFormat, out *httpstream.Writer, found []auditlog.AuditEvent, dir approvals.Directory) error {
	var line strings.Builder
	for _, e := range found {
		shown, err := renderAuditEvent(e, dir)
		if err != nil {
			return err
		}
		line.Reset()
		if err := as.line(&line, shown); err != nil {
			return err
		}
		out.Add(line.String())
		if out.Len() >= exportChunk {
			if err := out.Flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

func jsonLine(b *strings.Builder, e AuditEvent) error {
	raw, err := json.Marshal(e) // one line: JSON escapes line breaks
	b.Write(raw)
	b.WriteByte('\n')
	return err
}

// columns are the columns of a CSV export.
var columns = []struct {
	name string
	of   func(e AuditEvent) string
}{
	{"at", func(e AuditEvent) string { return e.At.UTC().Format(time.RFC3339Nano) }},
	{"stream", func(e AuditEvent) string { return e.Stream }},
	{"sequence", func(e AuditEvent) string { return strconv.FormatInt(e.Sequence, 10) }},
	{"type", func(e AuditEvent) string { return e.Type }},
	{"state", func(e AuditEvent) string { return e.State }},
	{"actor_kind", func(e AuditEvent) string { return string(e.Actor.Kind) }},
	{"actor", func(e AuditEvent) string { return e.Actor.Name }},
	{"via", func(e AuditEvent) string { return e.Actor.Via }},
	{"caller", func(e AuditEvent) string { return e.Caller }},
	{"upstream", func(e AuditEvent) string { return e.Upstream }},
	{"method", func(e AuditEvent) string { return e.Method }},
	{"path", func(e AuditEvent) string { return e.Path }},
	{"justification", func(e AuditEvent) string { return e.Justification }},
	{"data", func(e AuditEvent) string { return string(e.Data) }},
	{"hash", func(e AuditEvent) string { return e.Hash }},
	{"query", func(e AuditEvent) string { return e.Query }},
}

func csvHead() string {
	var names []string
	for _, c := range columns {
		names = append(names, c.name)
	}
	return "\ufeff" + strings.Join(names, ",") + "\r\n" // without the byte order mark, Excel does not read UTF-8
}

func csvLine(b *strings.Builder, e AuditEvent) error {
	for i, c := range columns {
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteString(termtext.CSVField(termtext.Escape(c.of(e))))
	}
	b.WriteString("\r\n")
	return nil
}
