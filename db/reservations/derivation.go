package reservations

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
)

// Derivation makes the [approvals.DerivedKey] of a new call. A nil Derivation makes none.
type Derivation struct {
	key Key
	// hash is that of the value, in the normal form that equal values share.
	hash [32]byte

	number        int
	recentRestore bool
}

// Derivation returns the derivation from the first value that refuses copies, or nil if there is none.
func (k Key) Derivation(values []approvals.Unique) *Derivation {
	first := slices.IndexFunc(values, func(u approvals.Unique) bool { return !u.Ask })
	if first < 0 {
		return nil
	}
	d := &Derivation{key: k, hash: values[first].Hash}
	if spellings := values[first].Spellings; spellings != nil && len(spellings.Equal) > 0 {
		d.hash = spellings.Equal[0]
	}
	return d
}

// derivationSQL selects the number of the next key for the digest $1, and whether a restore is less than $2 ago. It
// continues after the highest number, because a count would go back when a retention deletes the first tickets.
const derivationSQL = `SELECT coalesce(max(coalesce((c.plan->'derived_key'->>'number')::integer, 0) + 1), 0),
		EXISTS (SELECT FROM audit_status WHERE part = 'signer' AND held_since > clock_timestamp() - $2::interval)
	FROM unique_values u,
		LATERAL (SELECT FROM tickets t WHERE t.id = u.ticket_id
			AND send_state(t.state, t.result, t.problem, t.grant_state, t.id) <> 'not_sent' OFFSET 0) sent,
		LATERAL (SELECT plan FROM calls WHERE ticket_id = u.ticket_id OFFSET 0) c
	WHERE u.digest = $1`

// QueueRead reads what the key depends on. The transaction must hold the lock of the value. No other ticket with that value
// can be sent while the new one waits, so the number stays right.
func (d *Derivation) QueueRead(queue Queue) {
	if d == nil {
		return
	}
	queue(derivationSQL, d.key.digest(d.hash), approvals.LostKeysLast).QueryRow(func(row pgx.Row) error {
		return row.Scan(&d.number, &d.recentRestore)
	})
}

// Key returns the key, after the query has run. The formula must never change, because a restore can span an upgrade.
func (d *Derivation) Key(s Suspicion) *approvals.DerivedKey {
	if d == nil {
		return nil
	}
	digest := d.key.digest(sha256.Sum256(fmt.Appendf(nil, "countersign-upstream-key/v1\n%x\n%d", d.hash, d.number)))
	return &approvals.DerivedKey{
		Value: approvals.DerivedKeyValue([16]byte(digest)), Number: d.number, AfterRestore: d.recentRestore || s.RestoreStop,
	}
}
