package api

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"countersign/api/problem"
	"countersign/api/ticketlist"
	"countersign/approvals"
	"countersign/db/tickets"
)

// pageTokens signs list positions. A token is bound to its list's filters and grants no access: the client still needs
// a key.
type pageTokens struct {
	secret func(ctx context.Context) ([]byte, error)

	mu  sync.Mutex
	key []byte
}

const (
	tokenVersion  = 1
	tokenTimeSize = 8  // bytes of the time, microseconds since 1970
	tokenMACSize  = 16 // bytes of the truncated HMAC
)

// filterHash identifies a list's client and filters, without the page size.
func filterHash(l listing) []byte {
	f, h := l.Filter(), sha256.New()
	_, _ = fmt.Fprintf(h, "%q %q %d %d", f.Caller, f.States, stamp(f.CreatedAfter), stamp(f.CreatedBefore))
	if l.person != "" {
		_, _ = fmt.Fprintf(h, " person %q %t", l.person, l.waitingForMe)
	}
	q := l.Query.Unindexed
	if q != (ticketlist.Unindexed{}) { // the page tokens of 0.10.0 must still fit
		_, _ = fmt.Fprintf(h, " {%q %q %q %q %q}", q.Rule, q.Upstream, q.Person, q.Path, q.Text)
	}
	if q.Report != "" || q.TookEffect != "" {
		_, _ = fmt.Fprintf(h, " %q %q", q.Report, q.TookEffect)
	}
	if q.Metadata != "" {
		_, _ = fmt.Fprintf(h, " metadata %q", q.Metadata)
	}
	return h.Sum(nil)
}

func stamp(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

// seal returns the token for a cursor.
func (p *pageTokens) seal(ctx context.Context, l listing, at tickets.Cursor) (string, error) {
	body := []byte{tokenVersion}
	body = binary.BigEndian.AppendUint64(body, uint64(at.CreatedAt.UnixMicro()))
	body = append(body, at.ID...)
	mac, err := p.mac(ctx, l, body)
	if err != nil {
		return "", err
	}
	return base64.RawURLEncoding.EncodeToString(append(body, mac...)), nil
}

// open verifies that a token was made for the same filters, and returns its cursor.
func (p *pageTokens) open(ctx context.Context, l listing, token string) (tickets.Cursor, error) {
	raw, err := base64.RawURLEncoding.Strict().DecodeString(token)
	if err != nil || len(raw) <= 1+tokenTimeSize+tokenMACSize || len(raw) > 256 {
		return tickets.Cursor{}, badToken()
	}
	body, got := raw[:len(raw)-tokenMACSize], raw[len(raw)-tokenMACSize:]
	want, err := p.mac(ctx, l, body)
	if err != nil {
		return tickets.Cursor{}, err
	}
	id := string(body[1+tokenTimeSize:])
	if !hmac.Equal(got, want) || body[0] != tokenVersion || !approvals.ValidTicketID(id) {
		return tickets.Cursor{}, badToken()
	}
	micros := int64(binary.BigEndian.Uint64(body[1:])) //nolint:gosec // as written by seal
	return tickets.Cursor{CreatedAt: time.UnixMicro(micros).UTC(), ID: id}, nil
}

func (p *pageTokens) mac(ctx context.Context, l listing, body []byte) ([]byte, error) {
	key, err := p.load(ctx)
	if err != nil {
		return nil, fmt.Errorf("load the secret for page tokens: %w", err)
	}
	h := hmac.New(sha256.New, key)
	_, _ = h.Write(filterHash(l))
	_, _ = h.Write(body)
	return h.Sum(nil)[:tokenMACSize], nil
}

// load reads the secret once; all replicas share it.
func (p *pageTokens) load(ctx context.Context) ([]byte, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.key == nil {
		key, err := p.secret(ctx)
		if err != nil {
			return nil, err
		}
		p.key = key
	}
	return p.key, nil
}

func badToken() error {
	f := problem.New(problem.BadPageToken, "the page token does not belong to this list; start again without it, or use the filters it was issued for")
	f.Items = []problem.Item{{Parameter: "page_token", Detail: "not a token of this list"}}
	return f
}
