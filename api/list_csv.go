package api

import (
	"context"
	"maps"
	"slices"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/api/stream"
	"countersign/api/ticketlist"
	"countersign/policy"
)

// acceptTicketList chooses CSV for a client that accepts it and does not accept JSON.
func (s *Server) acceptTicketList(operation string) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			accept := c.Request().Header.Get("Accept")
			if accepts(accept, "application", "json") || namedQuality(accept, "text", "csv") <= 0 {
				return acceptJSON(next)(c)
			}
			x := exchange.Of(c.Request().Context())
			x.Export, x.Stream = csv.media, true // an export has no overall deadline
			x.Reauthenticate = s.reauthenticator(c, x, operation)
			return next(c)
		}
	}
}

// exportTickets streams the console's spreadsheet. The export is recorded in the audit log before the first byte.
func (o operations) exportTickets(c echo.Context, l listing, p ListTicketsParams) error {
	ctx, x := requestOf(c)
	switch {
	case l.person == "":
		return problem.New(problem.NotAcceptable, "text/csv needs a personal key or token; a caller gets application/json")
	case p.PageSize != "" || p.PageToken != "" || p.Wait != "" || l.waitingForMe:
		return problem.BadParameter("page_size", "an export has no pages and does not wait; leave out page_size, page_token, wait and waiting_for")
	}
	l.PreviewsFor, l.MayLag = l.person, true
	filters := listFilters(p)
	maps.DeleteFunc(filters, func(_ string, values []string) bool { return slices.Equal(values, []string{""}) || len(values) == 0 })
	w := c.Response()
	return o.streaming(ctx, x, func(ctx context.Context) error {
		if err := o.recordExport(ctx, x, ticketlist.Exported, ticketlist.ExportEvent(filters)); err != nil {
			return err
		}
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("Vary", "Accept")
		export := ticketlist.Export{Store: o.store, Request: l.Request, Now: o.now(), ReadTimeout: stream.ReadTimeout, WriteTimeout: o.streamWrite}
		err := export.WriteCSV(ctx, w, func() (*policy.Config, error) {
			again, err := x.Reauthenticate(ctx)
			if err != nil || l.Viewer == "" && !again.SeesAll() {
				return nil, errAccessRevoked
			}
			return again.Config, nil
		})
		if err != nil { // a partial export must not look complete
			x.Abort, x.WriteErr = true, err
		}
		return nil
	})
}
