package api

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"net/http"
	"time"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/api/ticketlist"
	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/feed"
	"countersign/db/tickets"
	"countersign/internal/concurrency/sleep"
)

const (
	// After a change that did not affect the page, a long poll backs off from listPause to maxListPause. That keeps it
	// cheap while the caller's other tickets change constantly.
	listPause    = 100 * time.Millisecond
	maxListPause = 2 * time.Second
)

// tag returns the ETag of a page. It covers everything that determines the content: the client, the configuration, the
// filters, the tickets' versions and findings, and the end of the page.
func (l listing) tag(x *exchange.Exchange, tickets []tickets.Seen, next tickets.Cursor) string {
	h := sha256.New()
	_, _ = fmt.Fprintf(h, "%q %s %d ", x.Principal(), x.Config.Digest, l.Size)
	_, _ = h.Write(filterHash(l))
	var version [8]byte
	for _, t := range tickets {
		_, _ = h.Write([]byte(t.ID))
		binary.BigEndian.PutUint64(version[:], uint64(t.Version+int64(t.Findings))) //nolint:gosec // never negative
		_, _ = h.Write(version[:])
	}
	_, _ = h.Write([]byte(next.ID))
	return `"` + base64.RawURLEncoding.EncodeToString(h.Sum(nil)[:16]) + `"`
}

func versionsOf(all []approvals.Ticket) []tickets.Seen {
	out := make([]tickets.Seen, 0, len(all))
	for _, t := range all {
		out = append(out, tickets.Seen{Cursor: tickets.Cursor{CreatedAt: t.CreatedAt, ID: t.ID}, Version: t.Version, Findings: story.Findings(t)})
	}
	return out
}

// currentTag returns the page's current ETag. If the database filter alone determines the page, it reads only ids and
// versions.
func (o operations) currentTag(ctx context.Context, x *exchange.Exchange, l listing) (string, error) {
	if l.waitingForMe || x.Run != nil || l.Viewer != "" || l.Query.Unindexed != (ticketlist.Unindexed{}) {
		page, err := o.page(ctx, x, l)
		return l.tag(x, versionsOf(page.Tickets), page.Next), err
	}
	f := l.Filter()
	f.Limit++ // the extra row shows whether there is a next page
	all, err := o.store.Validators(ctx, f)
	if err != nil {
		return "", err
	}
	var next tickets.Cursor
	if len(all) > l.Size {
		all = all[:l.Size]
		next = all[l.Size-1].Cursor
	}
	return l.tag(x, all, next), nil
}

// awaitList waits until the page's ETag is not among the known ones, and returns it. Without known tags it waits for
// the first change. It returns the current tag on timeout or shutdown.
func (o operations) awaitList(ctx context.Context, x *exchange.Exchange, l listing, wait exchange.Wait, known etags) (string, error) {
	if wait.Length <= 0 {
		return o.currentTag(ctx, x, l)
	}
	short, cancel := context.WithTimeout(ctx, wait.Length)
	defer cancel()
	leave, err := o.gate.BeginWait(x.Client, cancel)
	if err != nil {
		return "", err
	}
	defer leave()
	sub := o.store.Subscribe(feed.Topic{Caller: l.Query.Caller})
	defer sub.Close()
	tag, err := o.currentTag(ctx, x, l)
	if !known.given {
		known.tags = []string{tag}
	}
	for gap := listPause; err == nil && known.has(tag) && short.Err() == nil; gap = min(2*gap, maxListPause) {
		select {
		case <-sub.C:
		case <-o.store.Closed():
			return tag, nil
		case <-short.Done():
			return tag, nil
		}
		sub.Take()
		if tag, err = o.currentTag(ctx, x, l); err == nil && known.has(tag) {
			sleep.For(short, gap)
		}
	}
	return tag, err
}

// checkStillRunning refuses a run's key if the run has ended while its request waited.
func (o operations) checkStillRunning(ctx context.Context, x *exchange.Exchange) error {
	if x.Run == nil {
		return nil
	}
	run, err := o.store.Ticket(ctx, tickets.Ref{ID: x.Run.ID})
	if err != nil {
		return fmt.Errorf("read the run of a key: %w", err)
	}
	if ended := run.RunEnded(o.now()); ended != "" {
		return problem.New(problem.Unauthenticated, "this key no longer works: %s", ended).
			With("WWW-Authenticate", `Bearer realm="countersign", error="invalid_token"`)
	}
	return nil
}

// listNotModified returns the 304 for a page.
func listNotModified(tag string, wait exchange.Wait) response {
	res := response{status: http.StatusNotModified, header: make(http.Header)}
	res.setETag(tag)
	res.setWaitApplied(wait)
	return res
}

func (r response) setETag(tag string) {
	r.header.Set("Cache-Control", "private, no-cache")
	r.header["ETag"] = []string{tag} // the RFC's spelling; Set would write "Etag"
}
