package callbacks

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/net/idna"

	"countersign/approvals"
	"countersign/db/pg"
	"countersign/internal/health"
)

// ErrEndpointDisabled means that the endpoint gets no callbacks until it is enabled.
var ErrEndpointDisabled = errors.New("the callback endpoint is disabled")

// Verification says whether an endpoint has agreed to receive callbacks.
type Verification string

const (
	// Unverified endpoints get only verification requests.
	Unverified Verification = "unverified"
	// Verified endpoints have agreed to receive callbacks.
	Verified Verification = "verified"
	// Waived endpoints are exempt from verification in the configuration.
	Waived Verification = "waived"
)

// Endpoint is one allowed callback origin of one caller, with its verification state and health.
type Endpoint struct {
	ID, Caller string
	// Origin is scheme://host:port. The port is always explicit.
	Origin string
	// ProbeURL receives the verification request. It is empty until it is known.
	ProbeURL     string
	Verification Verification
	// VerifiedAt and VerifiedHow ("challenge", "cloudevents") are set once it is verified.
	VerifiedAt  time.Time
	VerifiedHow string
	// VerifyTries counts failed verifications. VerifyDueAt is the time of the next automatic one, or zero. VerifyError
	// is a fixed text that describes the last failure.
	VerifyTries int
	VerifyDueAt time.Time
	VerifyError string
	// AllowedRate is the limit that the endpoint announced, in messages per minute, or 0.
	AllowedRate int
	// DisabledAt is zero unless the endpoint is disabled. DisabledBy and DisabledWhy give the actor and the reason.
	DisabledAt              time.Time
	DisabledBy, DisabledWhy string
	// HeldUntil is the end of the pause that the endpoint asked for, or zero.
	HeldUntil time.Time
	Health    health.State
	// Failures counts consecutive failures. FailingSince is the time of the first of them.
	FailingSince time.Time
	Failures     int
	// These are the times of the last success, the last failure and the last alert.
	SucceededAt, FailedAt, AlertedAt time.Time
	// DeadLetterAt is when the first delivery since the last alert was given up, or zero.
	DeadLetterAt time.Time
	CreatedAt    time.Time
}

// Disabled reports whether the endpoint is disabled.
func (e Endpoint) Disabled() bool { return !e.DisabledAt.IsZero() }

// EndpointID derives the stable id of a caller's origin: "end_" and 26 characters.
func EndpointID(caller, origin string) string {
	sum := sha256.Sum256([]byte(caller + "\x00" + origin))
	return "end_" + strings.TrimPrefix(approvals.MessageID([16]byte(sum[:16])), "msg_")
}

// endpointOf returns the endpoint id for a callback URL that was validated at submit.
func endpointOf(caller, address string) string { return EndpointID(caller, originOf(address)) }

// hostNames maps host names to ASCII in the same way as package egress.
var hostNames = idna.New(idna.MapForLookup(), idna.BidiRule(), idna.StrictDomainName(true), idna.VerifyDNSLength(true))

// originOf normalizes an origin in the same way as package egress. It returns an unparsable URL unchanged.
func originOf(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return address
	}
	host, port := strings.ToLower(u.Hostname()), u.Port()
	if ip, err := netip.ParseAddr(host); err == nil {
		host = ip.String()
	} else if ascii, err := hostNames.ToASCII(host); err == nil {
		host = ascii
	}
	if port == "" {
		port = map[string]string{"http": "80", "https": "443"}[u.Scheme]
	}
	return u.Scheme + "://" + net.JoinHostPort(host, port)
}

const endpointColumns = `e.id, e.caller, e.origin, e.probe_url, e.verification, e.verified_at, e.verified_how, e.verify_tries, e.verify_due_at,
	e.verify_error, coalesce(e.allowed_rate, 0), e.disabled_at, e.disabled_by, e.disabled_why, e.held_until, e.health,
	e.failing_since, e.failures, e.succeeded_at, e.failed_at, e.alerted_at, e.dead_letter_at, e.created_at`

func scanEndpoint(r pgx.CollectableRow) (Endpoint, error) { return scanEndpointAnd(r) }

func scanEndpointAnd(r pgx.Row, more ...any) (Endpoint, error) {
	var e Endpoint
	var times [9]*time.Time
	targets := []any{
		&e.ID, &e.Caller, &e.Origin, &e.ProbeURL, &e.Verification, &times[0], &e.VerifiedHow, &e.VerifyTries, &times[1],
		&e.VerifyError, &e.AllowedRate, &times[2], &e.DisabledBy, &e.DisabledWhy, &times[3], &e.Health,
		&times[4], &e.Failures, &times[5], &times[6], &times[7], &times[8], &e.CreatedAt,
	}
	err := r.Scan(append(targets, more...)...)
	for i, to := range []*time.Time{
		&e.VerifiedAt, &e.VerifyDueAt, &e.DisabledAt, &e.HeldUntil, &e.FailingSince, &e.SucceededAt, &e.FailedAt, &e.AlertedAt, &e.DeadLetterAt,
	} {
		*to = pg.UTC(times[i])
	}
	e.CreatedAt = e.CreatedAt.UTC()
	return e, err
}

// Endpoint reads the endpoint of a caller's origin. It returns CodeNotFound if that was never configured.
func (s *Store) Endpoint(ctx context.Context, caller, origin string) (Endpoint, error) {
	return s.EndpointByID(ctx, EndpointID(caller, origin))
}

// EndpointByID reads an endpoint. It returns CodeNotFound if there is none.
func (s *Store) EndpointByID(ctx context.Context, id string) (Endpoint, error) {
	all, err := s.endpoints(ctx, `WHERE e.id = $1`, id)
	if err == nil && len(all) == 0 {
		return Endpoint{}, &approvals.Error{Code: approvals.CodeNotFound, Message: "there is no such callback endpoint"}
	}
	if err != nil {
		return Endpoint{}, err
	}
	return all[0], nil
}

// EndpointFilter selects endpoints. Empty fields match everything.
type EndpointFilter struct {
	Caller string
	// Disabled and Unverified each restrict the list to endpoints in that state.
	Disabled, Unverified bool
	// After is the last id of the previous page. Limit is the page size; 0 means 200.
	After string
	Limit int
}

// Endpoints lists endpoints in id order.
func (s *Store) Endpoints(ctx context.Context, f EndpointFilter) ([]Endpoint, error) {
	if f.Limit <= 0 {
		f.Limit = 200
	}
	return s.endpoints(ctx, `WHERE ($1 = '' OR e.caller = $1) AND (NOT $2 OR e.disabled_at IS NOT NULL)
		AND (NOT $3 OR e.verification = 'unverified') AND e.id > $4 ORDER BY e.id LIMIT $5`,
		f.Caller, f.Disabled, f.Unverified, f.After, f.Limit)
}

func (s *Store) endpoints(ctx context.Context, which string, args ...any) ([]Endpoint, error) {
	return pg.All(ctx, s.pool, "list endpoints", scanEndpoint, `SELECT `+endpointColumns+` FROM callback_endpoints e `+which, args...)
}

// EndpointStats has an endpoint's current backlog, and its totals since a given time.
type EndpointStats struct {
	// Pending counts unfinished deliveries. Of these, Due are due now and Claimed are being sent.
	Pending, Due, Claimed int
	// Delivered and Exhausted count the deliveries created since that time, by final state.
	Delivered, Exhausted int
	// Attempts counts the attempts of those deliveries, and Failed the ones without a 2xx response. P50 and P99 are
	// percentiles of all attempt durations, in milliseconds.
	Attempts, Failed int
	P50, P99         float64
	// OldestDue is when the longest-due delivery became due, or zero.
	OldestDue time.Time
}

// EndpointStats returns an endpoint's backlog, and totals for the deliveries created at or after since.
func (s *Store) EndpointStats(ctx context.Context, id string, since time.Time) (EndpointStats, error) {
	var x EndpointStats
	var oldest *time.Time
	b := &pgx.Batch{}
	b.Queue(`SELECT count(*), count(*) FILTER (WHERE next_attempt_at <= clock_timestamp()), count(*) FILTER (WHERE claimed_until > clock_timestamp()),
		min(next_attempt_at) FILTER (WHERE next_attempt_at <= clock_timestamp())
		FROM deliveries WHERE endpoint_id = $1 AND state = 'pending'`, id)
	b.Queue(`SELECT count(*) FILTER (WHERE state = 'delivered'), count(*) FILTER (WHERE state = 'exhausted')
		FROM deliveries WHERE endpoint_id = $1 AND created_at >= $2`, id, since)
	b.Queue(`SELECT count(*), count(*) FILTER (WHERE a.status NOT BETWEEN 200 AND 299),
		coalesce(percentile_disc(0.5) WITHIN GROUP (ORDER BY a.duration_ms), 0), coalesce(percentile_disc(0.99) WITHIN GROUP (ORDER BY a.duration_ms), 0)
		FROM deliveries d JOIN delivery_attempts a USING (ticket_id, seq) WHERE d.endpoint_id = $1 AND d.created_at >= $2`, id, since)
	res := s.pool.SendBatch(ctx, b)
	defer res.Close() //nolint:errcheck // every result is checked below
	if err := res.QueryRow().Scan(&x.Pending, &x.Due, &x.Claimed, &oldest); err != nil {
		return x, pg.Classify(fmt.Errorf("count the pending deliveries of %s: %w", id, err))
	}
	if err := res.QueryRow().Scan(&x.Delivered, &x.Exhausted); err != nil {
		return x, pg.Classify(fmt.Errorf("count deliveries of %s: %w", id, err))
	}
	x.OldestDue = pg.UTC(oldest)
	return x, pg.Classify(res.QueryRow().Scan(&x.Attempts, &x.Failed, &x.P50, &x.P99))
}
