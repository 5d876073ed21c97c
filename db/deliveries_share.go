package db

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

// maxClaims is how many claims of deliveries share a transaction.
const maxClaims = 32

// claiming is a claim that may share its transaction with others. All claims at one endpoint wait for each other, so that a
// receiver could be sent no more in a second than there is time for transactions, one after the other.
type claiming struct {
	wanted Wanted
	worker string
	terms  func(Delivery) Terms

	ctx   context.Context //nolint:containedctx // of whoever asked
	state atomic.Int32
	ready chan struct{}
	claim DeliveryClaim
	err   error
	alone bool
	// heldAt is the endpoint that somebody else has locked, if that is why it is alone.
	heldAt string
}

// shareClaim hands a claim to the sharer and waits until it is done. False: nobody has begun it.
func (s *Store) shareClaim(ctx context.Context, a *claiming) bool {
	a.ctx, a.ready = ctx, make(chan struct{})
	select {
	case s.claims <- a:
	default:
		return false
	}
	select {
	case <-a.ready:
		return true
	case <-ctx.Done():
	case <-s.watch.closed:
	}
	for !a.state.CompareAndSwap(turnWaits, turnWithdrawn) {
		select {
		case <-a.ready:
			return true
		case <-time.After(2 * time.Millisecond): //nolint:forbidigo // a moment: it may have been put in line, and nobody be there to take it
		}
	}
	return false
}

// shareClaims takes whoever is waiting, and never waits for more.
func (s *Store) shareClaims(ctx context.Context) {
	for {
		select {
		case a := <-s.claims:
			letOthersJoin()
			if asks := s.gatherClaims(a); len(asks) > 0 {
				s.tellClaims(ctx, asks, s.commitClaims(asks)) //nolint:contextcheck // the claims bring theirs
			}
		case <-ctx.Done():
			return
		}
	}
}

func (s *Store) gatherClaims(a *claiming) (out []*claiming) {
	for {
		if a.state.CompareAndSwap(turnWaits, turnTaken) {
			out = append(out, a)
		}
		if len(out) == maxClaims {
			return out
		}
		select {
		case a = <-s.claims:
		default:
			return out
		}
	}
}

func (s *Store) commitClaims(asks []*claiming) error {
	ctx, cancel := sharedContext(asks[0].ctx, len(asks))
	defer cancel()
	return within(ctx, s.shared, func(tx pgx.Tx) error {
		f, err := findWanted(ctx, tx, asks, nil)
		if err != nil {
			return err
		}
		return s.claimTogether(ctx, tx, asks, f)
	})
}

// tellClaims has those go on who asked. Whoever has found their endpoint locked stands in line there.
func (s *Store) tellClaims(ctx context.Context, asks []*claiming, err error) {
	if err != nil && !unavailable(err) {
		s.log.InfoContext(ctx, "claims that shared a transaction are tried singly", slog.Int("members", len(asks)), slog.Any("error", err))
	}
	for _, a := range asks {
		switch {
		case unavailable(err):
			a.err = err // of a commit that is in doubt: whoever asked looks whether the claim is there
		case err != nil:
			a.alone = true
		case a.alone && a.heldAt != "":
			s.standInLine(ctx, a)
			continue
		}
		close(a.ready)
	}
}

// claimTogether is [Store.claim] for several. Whatever is not plain is left to who asked: an endpoint that somebody else holds or
// that nobody knows yet, and what cannot be read.
func (s *Store) claimTogether(ctx context.Context, tx pgx.Tx, asks []*claiming, f *foundDeliveries) error {
	b := &writes{}
	b.Queue(`SET LOCAL synchronous_commit TO off`)
	for _, a := range asks {
		if a.alone = !s.admitDelivery(b, a, f); a.alone {
			a.claim = DeliveryClaim{}
		}
	}
	if len(b.leases) == 0 {
		return nil
	}
	if err := b.send(ctx, tx); err != nil {
		return fmt.Errorf("claim deliveries: %w", err)
	}
	return nil
}

// admitDelivery decides about one claim, given those that were let in before it. False: it cannot be decided here.
func (s *Store) admitDelivery(b *writes, a *claiming, f *foundDeliveries) (decided bool) {
	defer func() {
		if recover() != nil { // it will again, where somebody minds
			decided = false
		}
	}()
	c, there := f.take(a.wanted)
	if !there {
		a.claim = DeliveryClaim{Admission: NothingDue}
		return a.wanted.EndpointID != ""
	}
	if c.Admission = ready(c.Delivery, f.now); c.Admission != Admitted {
		c.Wait = max(0, c.NextAttemptAt.Sub(f.now))
		a.claim = c
		return true
	}
	e, known := f.endpoints[c.EndpointID]
	t := a.terms(c.Delivery)
	if !known || !t.Listed {
		if !known {
			a.heldAt = c.EndpointID
		}
		return false
	}
	c.Endpoint, c.Age = e, f.now.Sub(c.CreatedAt)
	state, admission, wait := takes(e, t, f.sending[c.EndpointID], f.now)
	if c.Admission, c.Wait = admission, wait; admission == Admitted {
		var err error
		if c.Payload, err = s.payload(c.Delivery, c.stored); err != nil {
			return false
		}
		c.ClaimedBy, c.ClaimedUntil = a.worker, f.now.Add(t.Lease)
		b.lease(c, state, t)
		f.sending[c.EndpointID]++
		e.Health = state
		f.endpoints[c.EndpointID] = e
	}
	a.claim = c
	return true
}

// foundDeliveries is what a shared claim has read, under the locks of the endpoints.
type foundDeliveries struct {
	now       time.Time
	endpoints map[string]Endpoint
	sending   map[string]int
	named     map[Wanted]DeliveryClaim
	next      map[string][]DeliveryClaim // by endpoint
	taken     map[Wanted]bool
}

// take gives out what is wanted, each delivery once.
func (f *foundDeliveries) take(w Wanted) (DeliveryClaim, bool) {
	if w.EndpointID == "" {
		c, there := f.named[w]
		if there && f.taken[w] {
			c.ClaimedBy, c.ClaimedUntil = "another", f.now.Add(time.Second)
		}
		f.taken[w] = true
		return c, there
	}
	for _, c := range f.next[w.EndpointID] {
		if key := (Wanted{TicketID: c.TicketID, Seq: c.Seq}); !f.taken[key] {
			f.taken[key] = true
			return c, true
		}
	}
	return DeliveryClaim{}, false
}

// findWanted locks the endpoints that nobody else holds and reads what is wanted there, as candidate does for one. locked is the one that
// is locked already; nil: none.
func findWanted(ctx context.Context, tx pgx.Tx, asks []*claiming, locked *Endpoint) (*foundDeliveries, error) {
	f := &foundDeliveries{
		endpoints: map[string]Endpoint{}, sending: map[string]int{}, named: map[Wanted]DeliveryClaim{}, next: map[string][]DeliveryClaim{}, taken: map[Wanted]bool{},
	}
	var tickets []string
	var seqs []int64
	next := map[string]int{}
	endpoints := []string{}
	for _, a := range asks {
		if id := a.wanted.EndpointID; id == "" {
			tickets, seqs = append(tickets, a.wanted.TicketID), append(seqs, a.wanted.Seq)
		} else if next[id]++; next[id] == 1 {
			endpoints = append(endpoints, id)
		}
	}
	b := &pgx.Batch{}
	if locked != nil {
		f.endpoints[locked.ID] = *locked
	} else {
		b.Queue(`SELECT `+endpointColumns+` FROM callback_endpoints e WHERE e.id IN (
			SELECT unnest($1::text[]) UNION SELECT (SELECT d.endpoint_id FROM deliveries d WHERE d.ticket_id = w.ticket_id AND d.seq = w.seq
				AND `+stateOfRow+` = 'pending' AND (d.claimed_until IS NULL OR d.claimed_until <= clock_timestamp()))
			FROM unnest($2::text[], $3::bigint[]) AS w(ticket_id, seq)) FOR NO KEY UPDATE SKIP LOCKED`,
			endpoints, tickets, seqs).Query(eachRow(scanEndpoint, func(e Endpoint) { f.endpoints[e.ID] = e }))
	}
	if len(tickets) > 0 { // each by its key: a join that was planned among few reads the whole table
		b.Queue(`SELECT one.* FROM unnest($1::text[], $2::bigint[]) AS w(ticket_id, seq),
			LATERAL (`+wantedDelivery+`WHERE d.ticket_id = w.ticket_id AND d.seq = w.seq OFFSET 0) one`, tickets, seqs).Query(
			f.read(func(c DeliveryClaim) { f.named[Wanted{TicketID: c.TicketID, Seq: c.Seq}] = c }))
	}
	for _, id := range endpoints { // more than are wanted: some of them may be named as well
		b.Queue(wantedDelivery+nextAt, id, len(asks)).Query(f.read(func(c DeliveryClaim) { f.next[id] = append(f.next[id], c) }))
	}
	if err := tx.SendBatch(ctx, b).Close(); err != nil {
		return nil, fmt.Errorf("find deliveries: %w", err)
	}
	return f, nil
}

func (f *foundDeliveries) read(keep func(DeliveryClaim)) func(pgx.Rows) error {
	return func(rows pgx.Rows) error {
		defer rows.Close()
		for rows.Next() {
			var c DeliveryClaim
			var sending int
			var err error
			if c.Delivery, err = scanDeliveryAnd(rows, append(c.stored.targets(), &f.now, &c.Traceparent, &sending)...); err != nil {
				return fmt.Errorf("read the delivery: %w", err)
			}
			f.sending[c.EndpointID] = sending
			keep(c)
		}
		f.now = f.now.UTC()
		return rows.Err()
	}
}
