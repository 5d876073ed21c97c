package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

// approving returns a load of whole tickets: submit, two approvals, upstream call and callback.
func approving(turn func(*side, context.Context, string) (figures, int, error)) func(context.Context, *side) (load, error) {
	return func(_ context.Context, s *side) (load, error) {
		return func(ctx context.Context, label string) (figures, int, error) { return turn(s, ctx, label) }, nil
	}
}

// complete submits a ticket, has two people approve it, and waits for its callback.
func (s *side) complete(ctx context.Context, c *conn, label string) (id string, err error) {
	t, err := c.open(s.submitRequest(label))
	if err != nil {
		return "", err
	}
	called, body := s.peers.times(t.ID).called, fmt.Sprintf(`{"verdict":"approve","digest":"%s"}`, t.Digest)
	first := int(s.peers.approvals.Add(2))
	for _, n := range []int{first, first + 1} {
		status, text, err := c.roundTrip(s.request(http.MethodPost, "/v1/tickets/"+t.ID+"/decisions", s.peers.people[n%len(s.peers.people)].key, "", body))
		if err != nil || status != http.StatusOK {
			return "", fmt.Errorf("an approval got status %d: %s %w", status, text, err)
		}
	}
	select {
	case <-called:
		return t.ID, nil
	case <-ctx.Done():
		return "", ctx.Err()
	case <-time.After(patience):
		return "", fmt.Errorf("the callback of ticket %s did not arrive", t.ID)
	}
}

// completeAtTopRate keeps one ticket in flight on each connection.
func (s *side) completeAtTopRate(ctx context.Context, label string) (figures, int, error) {
	var done atomic.Int64
	began := time.Now()
	err := s.connections(ctx, apiConns, func(c *conn, n int) error {
		for i := 0; i == 0 || time.Since(began) < turnFor; i++ {
			if _, err := s.complete(ctx, c, fmt.Sprintf("%s-%d-%d", label, n, i)); err != nil {
				return err
			}
			done.Add(1)
		}
		return nil
	})
	return figures{perSecond: float64(done.Load()) / time.Since(began).Seconds()}, int(done.Load()), err
}

// pacing returns a load of whole tickets at this rate a second, unless -rate sets another.
func pacing(rate int) func(context.Context, *side) (load, error) {
	return approving(func(s *side, ctx context.Context, label string) (figures, int, error) {
		return s.completePaced(ctx, label, cmp.Or(s.rate, rate))
	})
}

// pause is longer than a connection may be idle before it is checked.
const pause = 1500 * time.Millisecond

// completeAfterPause completes one ticket after the service has been idle.
func (s *side) completeAfterPause(ctx context.Context, label string) (figures, int, error) {
	time.Sleep(pause)
	return s.completePaced(ctx, label, 1)
}

// completePaced starts tickets at a steady rate, each on its own connection, so that a slow one delays no other. It
// measures the two delays that depend only on the service.
func (s *side) completePaced(ctx context.Context, label string, rate int) (figures, int, error) {
	ids, began := make([]string, rate), time.Now()
	err := s.connections(ctx, len(ids), func(c *conn, n int) (err error) {
		time.Sleep(time.Until(began.Add(turnFor * time.Duration(n) / time.Duration(rate))))
		ids[n], err = s.complete(ctx, c, fmt.Sprintf("%s-%d", label, n))
		return err
	})
	if err != nil {
		return nil, 0, err
	}
	// An event has the database's time from before its commit, so a delay that starts there is never too low.
	rows, _ := s.db.Query(ctx, `SELECT ticket_id, at FROM audit_events WHERE ticket_id = ANY($1) AND type = 'ticket.approved'`, ids)
	var decisions, callbacks []time.Duration
	var id string
	var approved time.Time
	_, err = pgx.ForEachRow(rows, []any{&id, &approved}, func() error {
		t := s.peers.times(id)
		decisions, callbacks = append(decisions, t.arrivedAt.Sub(approved)), append(callbacks, t.calledAt.Sub(t.arrivedAt))
		return nil
	})
	return figures{decisionMS: median(decisions), callbackMS: median(callbacks)}, len(ids), err
}
