package audit

import (
	"crypto/sha256"
	"encoding/json"
	"strings"
	"time"

	"countersign/approvals"
)

// A bundle holds everything that an auditor needs to check the log without the database. It is a
// tar archive, or the unpacked directory, with these files:
//
//	events/…         rows of ticket_events, access_events and service_events, by stream and number, as JSON lines
//	tickets/…        the row of each of those tickets, as JSON lines
//	leaves/…         all hashes of the log, in order, 32 bytes each
//	subtrees/…       in place of leaves, in the bundle of one ticket; see [BundleWriter.Pruned]
//	checkpoints/…    every checkpoint, by size, as JSON lines
//	keys/…           the certificates of the keys that may sign events
//	continuations/…  where the log continued under a new name
//	unbound/…        log entries without an event
//	acknowledged/…   operators' acknowledgements of invalid events
//	grants/…         the stored state of the grants of those tickets; absent unless Manifest.Allowances is set
//	budgets/…        their rows of budget_uses; likewise
//	views/NAME/…     the rows of each audit.* view for those events; absent when Manifest.Views is 0
//	manifest.json    what was exported; it is written last, so a truncated bundle has none
//
// Nothing in it is trusted: [VerifyBundle] checks all of it against a key that the auditor got elsewhere.
const (
	eventsPart       = "events"
	ticketsPart      = "tickets"
	leavesPart       = "leaves"
	checkpointsPart  = "checkpoints"
	keysPart         = "keys"
	continuedPart    = "continuations"
	unboundPart      = "unbound"
	acknowledgedPart = "acknowledged"
	grantsPart       = "grants"
	budgetsPart      = "budgets"
	manifestFile     = "manifest.json"
)

// parts lists every directory of a bundle.
var parts = append([]string{eventsPart, ticketsPart, leavesPart, subtreesPart, checkpointsPart, keysPart, continuedPart, unboundPart, acknowledgedPart, grantsPart, budgetsPart}, viewParts()...)

const (
	// bundleFormat is the value of [Manifest].Format.
	bundleFormat = "countersign-evidence/v1"
	// partBytes is the approximate size at which the writer starts a new file.
	partBytes = 4 << 20
	// leavesPerPart is the number of hashes in each file of leaves except the last.
	leavesPerPart = 1 << 16
	// maxLine bounds a line of a bundle. It fits the longest canonical form in base64, together with its columns.
	maxLine = 3 * maxField
	// maxManifest bounds the manifest, in bytes.
	maxManifest = 64 << 10
)

// Manifest describes a bundle.
type Manifest struct {
	Format string `json:"format"`
	// MadeAt is the time of the database snapshot, by the database's clock.
	MadeAt time.Time `json:"made_at"`
	// Selection describes the export's filter. It is "" for a full export.
	Selection string `json:"selection,omitempty"`
	// From and To are the range of log entries whose events are all included; To is exclusive. Events outside the range
	// may be included too, because whole trails are exported.
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// Events, Tickets, Leaves and Checkpoints count the bundle's contents.
	Events      int64 `json:"events"`
	Tickets     int64 `json:"tickets"`
	Leaves      int64 `json:"leaves"`
	Checkpoints int64 `json:"checkpoints"`
	// Views is the version of the audit.* views whose rows the bundle holds; 0 means none.
	Views int `json:"views,omitempty"`
	// ApprovalsView is set if those views include audit.approvals.
	ApprovalsView bool `json:"approvals_view,omitempty"`
	// OutcomesView is set if they include audit.outcomes.
	OutcomesView bool `json:"outcomes_view,omitempty"`
	// PeopleView is set if they include audit.people. A selection leaves its rows out.
	PeopleView bool `json:"people_view,omitempty"`
	// HistoryViews is set if they include audit.config_history, audit.config_versions and audit.group_history. A selection
	// leaves their rows out.
	HistoryViews bool `json:"history_views,omitempty"`
	// CallsView is set if they include audit.calls.
	CallsView bool `json:"calls_view,omitempty"`
	// EffectsView is set if they include audit.effects.
	EffectsView bool `json:"effects_view,omitempty"`
	// RecordsView is set if they include audit.records.
	RecordsView bool `json:"records_view,omitempty"`
	// MoreRecordsView is set if they include its columns approved_through and metadata, in a part of their own.
	MoreRecordsView bool `json:"more_records_view,omitempty"`
	// WaitColumns is set if they include the columns of audit.approvals from waited on, audit.timeline's asked, and
	// audit.records' tightened_by.
	WaitColumns bool `json:"wait_columns,omitempty"`
	// Allowances is set if the bundle holds the stored state of grants and budgets.
	Allowances bool `json:"allowances,omitempty"`
}

// ticket returns the id of the one ticket that was selected, if any.
func (m Manifest) ticket() (id string, one bool) { return strings.CutPrefix(m.Selection, "ticket ") }

// BundleEvent is an event's database row: the signed bytes and the readable columns.
type BundleEvent struct {
	// Index is the event's position in the log, or nil if it has none yet.
	Index     *int64          `json:"index,omitempty"`
	Stream    string          `json:"stream"`
	Seq       int64           `json:"seq"`
	Type      string          `json:"type"`
	At        string          `json:"at"` // as BundleTime writes it
	Actor     approvals.Actor `json:"actor"`
	State     string          `json:"state,omitempty"`
	Data      json.RawMessage `json:"data"`
	Canon     []byte          `json:"canon"`
	Prev      []byte          `json:"prev_hash"`
	Hash      []byte          `json:"hash"`
	KeyID     string          `json:"key_id,omitempty"`
	Signature []byte          `json:"signature,omitempty"`
}

// BundleTime formats a time for a bundle: UTC, with microseconds.
func BundleTime(at time.Time) string { return at.UTC().Format("2006-01-02T15:04:05.000000Z") }

// SpellAlike returns a JSON column in the event's canonical encoding if the two are equivalent, and unchanged
// otherwise. This makes the later comparison cheaper.
func SpellAlike(column, canon []byte) []byte {
	if r, err := ParseRecord(canon); err == nil && sameJSON(column, r.Data) {
		return r.Data
	}
	return column
}

// BundleTicket is a ticket's row in the service's tables. It must agree with the ticket's events.
type BundleTicket struct {
	ID      string `json:"id"`
	Version int64  `json:"version"`
	State   string `json:"state"`
	Head    []byte `json:"head_hash"`
	Digest  string `json:"digest"`
	// Plan is the [PlanHash] of the current plan.
	Plan []byte `json:"plan_sha256"`
	// Key reports whether the key that encrypts the ticket's data still exists.
	Key bool `json:"key"`
	// Contents is the result of [ContentsOf] at export, or "" if it was not checked.
	Contents Contents `json:"contents,omitempty"`
}

// Contents says whether a ticket's stored call is still the one that was submitted.
type Contents string

// The results of the contents check. The check needs the keyset, so a verifier has to trust the exporter for it.
const (
	ContentsKept     Contents = "kept"
	ContentsReplaced Contents = "replaced"
)

// ContentsOf compares a ticket's decrypted call with the digest that the approvers decided on.
func ContentsOf(t approvals.Ticket) Contents {
	if t.Binding(t.Plan.UpstreamDigest).Digest() != t.Digest {
		return ContentsReplaced
	}
	return ContentsKept
}

// PlanHash is the SHA-256 of a plan in canonical JSON: of an [approvals.Plan], or of the JSON in
// its column.
func PlanHash(plan any) ([]byte, error) {
	canonical, err := CanonicalJSON(plan)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(canonical)
	return sum[:], nil
}

// BundleCheckpoint is a row of audit_checkpoints.
type BundleCheckpoint struct {
	Size     int64  `json:"size"`
	PrevSize int64  `json:"prev_size"`
	Root     []byte `json:"root"`
	Note     string `json:"note"`
	At       string `json:"at"` // as BundleTime writes it
}

// BundleKey is a row of audit_keys.
type BundleKey struct {
	KeyID       string `json:"key_id"`
	Certificate string `json:"certificate"`
}

// BundleContinuation is a row of audit_continuations.
type BundleContinuation struct {
	Origin string `json:"origin"`
	Note   string `json:"note"`
}

// BundleUnbound is a log entry that has no event in the database. The stream it names comes from the database and is
// not proven.
type BundleUnbound struct {
	Index  int64  `json:"index"`
	Stream string `json:"stream"`
	Seq    int64  `json:"seq"`
}
