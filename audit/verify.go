package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"runtime"
	"slices"
	"strings"
)

// The classes that VerifyBundle reports in addition to those of VerifyChain.
const (
	// ClassBundle: a line of the bundle is malformed.
	ClassBundle Class = "bundle_unreadable"
	// ClassCertificate: a key is not certified by the pinned key, so its signatures do not count.
	ClassCertificate Class = "certificate_invalid"
	// ClassCheckpoint: a checkpoint is not signed by the pinned key, or its columns do not match its note.
	ClassCheckpoint Class = "checkpoint_invalid"
	// ClassCheckpointGone: a checkpoint that once existed is missing.
	ClassCheckpointGone Class = "checkpoint_missing"
	// ClassTree: the log is not what a checkpoint signed: an entry in this range was changed, added,
	// removed or moved.
	ClassTree Class = "tree_mismatch"
	// ClassLeaf: an event does not match the log entry at its index.
	ClassLeaf Class = "leaf_mismatch"
	// ClassMissing: an entry of the log has no event.
	ClassMissing Class = "event_missing"
	// ClassTruncated: the log is shorter than a known checkpoint or receipt shows.
	ClassTruncated Class = "log_truncated"
	// ClassFork: the log contradicts a checkpoint or receipt that was kept elsewhere.
	ClassFork Class = "log_forked"
	// ClassReceipt: a receipt and the log disagree about a call.
	ClassReceipt Class = "receipt_contradicted"
	// ClassInvariant: the events violate an invariant; see [Promise].
	ClassInvariant Class = "rule_broken"
	// ClassTicket: a ticket's row, its stored grant or its use of a budget does not match its events.
	ClassTicket Class = "ticket_edited"
	// ClassKey: a ticket's key is missing although no event records its shredding, or the reverse.
	ClassKey Class = "key_destroyed"
	// ClassContents: the stored call is not the one that the approvers decided on.
	ClassContents Class = "contents_replaced"
	// ClassView: an audit.* view shows something that the signed events do not say, or lacks a row.
	ClassView Class = "view_edited"
)

// Finding is one problem in a log, with its location.
type Finding struct {
	Class Class `json:"class"`
	// Stream is the ticket or the service's stream that it is about; "" when it is about the log.
	Stream string `json:"stream,omitempty"`
	Seq    int64  `json:"seq,omitempty"`
	// Entry is the position in the log, from 0. If Until is set, the finding covers Entry up to, but not including,
	// Until.
	Entry  *int64 `json:"entry,omitempty"`
	Until  *int64 `json:"until,omitempty"`
	Detail string `json:"detail"`
}

// position orders findings. A finding about one entry comes before a range that ends with it.
func (f Finding) position() int64 {
	switch {
	case f.Until != nil:
		return *f.Until
	case f.Entry != nil:
		return *f.Entry
	}
	return math.MaxInt64
}

// width returns the number of entries that a finding covers.
func (f Finding) width() int64 {
	if f.Until == nil || f.Entry == nil {
		return 0
	}
	return *f.Until - *f.Entry
}

// Kept is evidence of an event that was kept outside the service, such as a receipt.
type Kept struct {
	Stream string
	Seq    int64
	Hash   Hash
	// Receipt is the receipt's statement about the call, or nil.
	Receipt *Receipt
}

// VerifyConfig says what a bundle is verified against.
type VerifyConfig struct {
	// Key is the key that signs checkpoints. It must not come from the bundle. Required.
	Key PublicKey
	// Checkpoints are copies that were kept elsewhere; see [ReadCheckpoints].
	Checkpoints []Checkpoint
	// Kept is evidence of events that was kept elsewhere.
	Kept []Kept
	// Quick skips event signatures, column comparison and replay.
	Quick bool
	// Workers is the number of goroutines that check events; 0 means one per processor.
	Workers int
	// MaxFindings limits how many findings are described; 0 means 100. All are counted.
	MaxFindings int
	// Progress, if set, is called periodically with the number of events checked.
	Progress func(events int64)
}

// Report says what was verified and what was found.
type Report struct {
	Origin   string   `json:"origin"`
	Manifest Manifest `json:"manifest"`
	Quick    bool     `json:"quick,omitempty"`
	// Events, Tickets and Streams count what was checked.
	Events  int64 `json:"events"`
	Tickets int64 `json:"tickets"`
	Streams int64 `json:"streams"`
	// Retried counts the tickets with more than one attempt.
	Retried int64 `json:"retried,omitempty"`
	// Signed is the size of the last valid checkpoint, and SignedAt is its time.
	Signed   int64  `json:"signed"`
	SignedAt string `json:"signed_at,omitempty"`
	// Checkpoints counts the valid checkpoints.
	Checkpoints int64 `json:"checkpoints"`
	// Kept counts the external checkpoints and receipts that match this log. Lost are checkpoints that no longer match,
	// which a continuation accounts for; see Continued. Absent are receipts whose entry is in the log but whose event
	// is not in the bundle.
	Kept   int `json:"kept"`
	Lost   int `json:"lost,omitempty"`
	Absent int `json:"absent,omitempty"`
	// Uncompared counts the external checkpoints for which the bundle of one ticket lacks the hashes.
	Uncompared int `json:"uncompared,omitempty"`
	// Continued lists where the log continued under a new name after it contradicted a published checkpoint. An
	// operator took responsibility for what was lost each time.
	Continued []Continuation `json:"continued,omitempty"`
	// Replaced lists the ids of the log's former keys.
	Replaced []string `json:"replaced,omitempty"`
	// Unsigned counts events that predate signatures. Open counts events that no checkpoint covers yet.
	Unsigned int64 `json:"unsigned"`
	Open     int64 `json:"open"`
	// Retained counts entries whose events were deleted by retention, as a signed event records.
	Retained int64 `json:"retained,omitempty"`
	// Acknowledged lists the invalid events that an operator has acknowledged. Nothing is proven about the later
	// history of their tickets.
	Acknowledged []Acknowledged `json:"acknowledged,omitempty"`
	// Contents counts the tickets whose stored call the exporter reported as unchanged.
	Contents int64 `json:"contents,omitempty"`
	// ViewsChecked reports whether the audit.* views were compared with the events. They are not with
	// Quick, or when the bundle does not hold them.
	ViewsChecked bool `json:"views_checked"`
	// AccessRecords counts the calls without a ticket that were compared with the view audit.access.
	AccessRecords int64 `json:"access_records,omitempty"`
	// UnsignedMessages counts the callbacks whose message ID no event has signed.
	UnsignedMessages int64 `json:"unsigned_messages,omitempty"`
	// GrantUses counts the calls that were checked against their standing approval. GrantsAbsent counts those whose
	// standing approval is outside the selection, or was deleted by retention.
	GrantUses    int64 `json:"grant_uses,omitempty"`
	GrantsAbsent int64 `json:"grants_absent,omitempty"`
	// BudgetUses counts the calls that were checked against their budget's totals and limit. BudgetAmountsUnchecked counts
	// those whose amount was not compared with the signed digest, because the exporter lacked the ticket's key.
	BudgetUses             int64 `json:"budget_uses,omitempty"`
	BudgetAmountsUnchecked int64 `json:"budget_amounts_unchecked,omitempty"`
	// Findings are the earliest findings in the log. Counts counts all findings by class.
	Findings []Finding       `json:"findings"`
	Counts   map[Class]int64 `json:"counts"`
}

// OK reports whether nothing was found.
func (r Report) OK() bool { return len(r.Counts) == 0 }

// verification is one run over a bundle.
type verification struct {
	b      *Bundle
	c      VerifyConfig
	keys   Keyring
	known  Acknowledgements
	report Report
	// matched has a bit for each log entry whose event was found.
	matched map[int64]uint64
	kept    map[string][]Kept
	// begun has the streams with external evidence that are in the bundle.
	begun map[string]bool
	// entries maps the hashes of external evidence to their indexes in the log, or to -1.
	entries map[Hash]int64
	// firstSigned and lastUnsigned locate the first signed and the last unsigned event.
	firstSigned, lastUnsigned Finding
	trail                     trail
	order                     streamOrder
	// agreed is the size of the last external checkpoint that matches the log, and skipped that of the last one
	// that could not be compared.
	agreed, skipped int64
	rows            *parsedLines[BundleTicket]
	views           *viewCheck
	grants          grantLedger
	allowances      *allowanceCheck
	// firstTicket is the lowest id of the tickets that were replayed.
	firstTicket string
	// stops end the readers that parse ahead.
	stops []func()
}

// VerifyBundle checks a bundle against the log's key and any evidence kept elsewhere. It needs no database or network,
// and trusts nothing in the bundle. It returns an error only if the bundle as a whole is unusable or ctx ends. Problems
// inside the bundle are in the report.
func VerifyBundle(ctx context.Context, b *Bundle, c VerifyConfig) (Report, error) {
	if c.Key.note == nil {
		return Report{}, errors.New("verify a bundle: the key of the log is required")
	}
	c.Key = b.WithFormer(c.Key)
	c.Workers, c.MaxFindings = cmp.Or(c.Workers, runtime.GOMAXPROCS(0)), cmp.Or(c.MaxFindings, 100)
	v := &verification{
		b: b, c: c, keys: make(Keyring), known: make(Acknowledgements), matched: make(map[int64]uint64),
		kept: make(map[string][]Kept), begun: make(map[string]bool), entries: make(map[Hash]int64),
		report: Report{
			Origin: c.Key.note.Name(), Manifest: b.Manifest, Quick: c.Quick,
			Findings: []Finding{}, Counts: make(map[Class]int64),
		},
	}
	for _, k := range c.Kept {
		v.kept[k.Stream], v.entries[k.Hash] = append(v.kept[k.Stream], k), -1
	}
	if err := v.certificates(); err != nil {
		return v.report, err
	}
	if err := v.continuations(); err != nil {
		return v.report, err
	}
	if err := v.acknowledgements(); err != nil {
		return v.report, err
	}
	if err := v.checkTree(ctx); err != nil {
		return v.report, err
	}
	if err := v.checkComparable(); err != nil {
		return v.report, err
	}
	v.rows = newParsedLines[BundleTicket](v, ticketsPart)
	v.views = newViewCheck(v)
	defer func() {
		for _, stop := range v.stops {
			stop()
		}
	}()
	var err error
	v.allowances, err = newAllowanceCheck(v)
	if err != nil {
		return v.report, err
	}
	if err := v.checkEvents(ctx); err != nil {
		return v.report, err
	}
	v.views.finish()
	v.checkGrantUses()
	v.allowances.finish()
	return v.report, v.checkMissing()
}

// found records a finding. It counts all, but keeps only the MaxFindings that come first in the log.
func (v *verification) found(f Finding) {
	v.report.Counts[f.Class]++
	at, _ := slices.BinarySearchFunc(v.report.Findings, f, func(a, b Finding) int {
		if c := cmp.Or(cmp.Compare(a.position(), b.position()), cmp.Compare(a.width(), b.width())); c != 0 {
			return c
		}
		return -1 // after findings at the same position
	})
	if at < v.c.MaxFindings {
		v.report.Findings = slices.Insert(v.report.Findings, at, f)
		v.report.Findings = v.report.Findings[:min(len(v.report.Findings), v.c.MaxFindings)]
	}
}

// unreadable records a malformed line.
func (v *verification) unreadable(err error) {
	v.found(Finding{Class: ClassBundle, Detail: err.Error()})
}

// certificates collects the event keys that the log's key has certified.
func (v *verification) certificates() error {
	return each(v.b, keysPart, func(k BundleKey) error {
		key, err := OpenCertificate(k.Certificate, v.c.Key)
		if _, formerErr := openAnyCertificate(k.Certificate, v.c.Key); err != nil && formerErr == nil {
			return nil // the key counts only if the pinned key has certified it again
		}
		if id, _, _ := strings.Cut(k.KeyID, " "); err == nil && key.ID != id {
			err = fmt.Errorf("the certificate is for %s", key.ID)
		}
		if err != nil {
			v.found(Finding{Class: ClassCertificate, Detail: fmt.Sprintf("key %.200q: %v", k.KeyID, err)})
			return nil
		}
		v.keys[key.ID] = key
		return nil
	}, v.unreadable)
}

// continuations collects the log's later names, each of which an operator has signed for.
func (v *verification) continuations() error {
	name := v.c.Key.Name()
	return each(v.b, continuedPart, func(row BundleContinuation) error {
		if v.c.Key.IsReplacement(row.Note) {
			v.report.Replaced = v.c.Key.formerIDs()
			return nil
		}
		c, err := OpenContinuation(row.Note, v.c.Key)
		if err != nil && strings.HasPrefix(row.Note, replacementKind+"\n") {
			err = errReplaced
		}
		if err == nil && (c.Origin != row.Origin || c.Origin != NextOrigin(name, c.Known)) {
			err = fmt.Errorf("%s cannot follow %s", c.Origin, name)
		}
		if err != nil {
			v.found(Finding{Class: ClassCheckpoint, Detail: fmt.Sprintf("a continuation of the log: %v", err)})
			return nil
		}
		name = c.Origin
		v.report.Continued = append(v.report.Continued, c)
		return nil
	}, v.unreadable)
}

// hadName reports whether the log has had a name.
func (v *verification) hadName(origin string) bool {
	return origin == v.c.Key.Name() || slices.ContainsFunc(v.report.Continued, func(c Continuation) bool { return c.Origin == origin })
}

// accountedFor reports whether a continuation accounts for the loss of a checkpoint. A second checkpoint of the same
// size is never accounted for, because it proves a fork. A generation between the database's and the continuation's
// known one counts as lost: its own continuation disappeared in a later restore.
func (v *verification) accountedFor(c Checkpoint) bool {
	name := Generation(v.c.Key.Name())
	return slices.ContainsFunc(v.report.Continued, func(by Continuation) bool {
		lost := name <= Generation(c.Origin) && Generation(c.Origin) < Generation(by.Known.Origin)
		name = Generation(by.Origin)
		beforeKnown := by.Known.Origin == c.Origin && c.Size < by.Known.Size
		return lost || by.Known == c || beforeKnown
	})
}

// checkMissing reports the log entries whose events should be in the bundle and are not.
func (v *verification) checkMissing() error {
	unbound := make(map[int64]BundleUnbound)
	err := each(v.b, unboundPart, func(u BundleUnbound) error {
		if len(unbound) < 100*v.c.MaxFindings {
			unbound[u.Index] = u
		}
		return nil
	}, v.unreadable)
	if err != nil {
		return err
	}
	from, to := v.requiredRange()
	for i := from; i < to; i++ {
		if v.matched[i/64]&(1<<(i%64)) != 0 {
			continue
		}
		f := Finding{Class: ClassMissing, Entry: new(i), Detail: "the log has an entry here, but its event is missing"}
		if u, ok := unbound[i]; ok {
			f.Stream, f.Seq = u.Stream, u.Seq
		}
		v.found(f)
	}
	if v.firstSigned.Entry != nil && v.lastUnsigned.Detail != "" && v.lastUnsigned.position() > *v.firstSigned.Entry {
		v.found(v.lastUnsigned)
	}
	v.checkAbsentReceipts()
	v.checkNotEmpty()
	return nil
}

// requiredRange returns the log entries whose events must be in the bundle. Only a selection may omit any.
func (v *verification) requiredRange() (from, to int64) {
	m := v.b.Manifest
	if m.Selection == "" {
		return 0, m.Leaves
	}
	return max(m.From, 0), min(m.To, m.Leaves)
}

// checkAbsentReceipts checks the receipts whose events are not in the bundle. A selection or a retention may omit a
// whole stream, but the log must still have its entries.
func (v *verification) checkAbsentReceipts() {
	for _, stream := range slices.Sorted(maps.Keys(v.kept)) {
		for _, k := range v.kept[stream] {
			if i := v.entries[k.Hash]; i >= 0 && i < v.report.Signed && !v.begun[stream] {
				v.report.Kept++
				v.report.Absent++
				continue
			}
			v.found(Finding{Class: ClassTruncated, Stream: k.Stream, Seq: k.Seq, Detail: "a receipt was issued for this event, but the event is missing"})
		}
	}
}

// checkNotEmpty reports a bundle that proves nothing. Without a checkpoint, anyone with an event key could have written
// all of it.
func (v *verification) checkNotEmpty() {
	switch {
	case !v.report.OK():
	case v.report.Events == 0 && v.b.Manifest.Selection != "":
		v.found(Finding{Class: ClassMissing, Detail: "no event matches the selection"})
	case v.report.Events > 0 && v.report.Signed == 0:
		v.found(Finding{Class: ClassCheckpointGone, Detail: "no checkpoint covers any of the log: if the log is new, export it again"})
	}
}
