package audit_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
)

// attacker controls the database, and builds consistent bytes, hashes, chains and trees. It has no keys, unless a case
// says otherwise.
type attacker struct {
	*world
	r *rand.Rand
	// kept is the auditor's earlier evidence.
	kept audit.VerifyConfig
}

// harm says which streams or log position were changed, to compare with the findings.
type harm struct {
	streams []string
	entry   int64
}

func (h harm) at(f audit.Finding) bool {
	switch {
	case slices.Contains(h.streams, f.Stream):
		return true
	case f.Entry == nil:
		return false
	case f.Until != nil:
		return *f.Entry <= h.entry && h.entry < *f.Until
	}
	return *f.Entry == h.entry
}

// thief has another key with the same name as the real one.
var thief = newSigner("log/events")

// someEvent picks a ticket's event with a minimum distance from both ends of its trail.
func (a *attacker) someEvent(after, before int64) int {
	var fit []int
	for i, e := range a.events {
		if strings.HasPrefix(e.Stream, audit.TicketPrefix) && e.Seq > after && e.Seq+before <= a.length(e.Stream) {
			fit = append(fit, i)
		}
	}
	return fit[a.r.IntN(len(fit))]
}

func (a *attacker) length(stream string) (n int64) {
	for _, e := range a.events {
		if e.Stream == stream {
			n++
		}
	}
	return n
}

func (a *attacker) leafOf(e audit.BundleEvent) int {
	return slices.IndexFunc(a.leaves, func(l logged) bool { return l.Stream == e.Stream && l.Seq == e.Seq })
}

func (a *attacker) harmTo(e audit.BundleEvent) harm {
	return harm{[]string{e.Stream}, int64(a.leafOf(e))}
}

// forge rewrites an event to follow prev under the real key's name, and signs it with the given key.
func (a *attacker) forge(i int, prev audit.Hash, by *audit.Signer, change func(*approvals.Event)) audit.Hash {
	e, _, err := audit.Parse(a.events[i].Canon)
	if err != nil {
		panic(err)
	}
	change(&e)
	entry, err := audit.Seal(e, prev, signer)
	if err != nil {
		panic(err)
	}
	entry.Signature = by.Sign(entry.Canon)
	a.events[i] = row(entry)
	return entry.Hash
}

// rewrite forges an event, and optionally the rest of its chain. It updates the log's hashes and the ticket's row.
func (a *attacker) rewrite(i int, chain bool, by *audit.Signer, change func(*approvals.Event)) {
	stream, head := a.events[i].Stream, audit.Hash(a.events[i].Prev)
	for ; i < len(a.events) && a.events[i].Stream == stream; i++ {
		at := a.leafOf(a.events[i])
		head = a.forge(i, head, by, change)
		if at >= 0 {
			a.leaves[at].hash = slices.Clone(head[:])
		}
		if !chain {
			return
		}
		change = func(*approvals.Event) {}
	}
	a.project(stream)
}

// project rebuilds a ticket's row from its events, as far as they can be replayed.
func (a *attacker) project(stream string) {
	var events []approvals.Event
	var head []byte
	for _, e := range a.events {
		if e.Stream == stream {
			event, _, err := audit.Parse(e.Canon)
			if err != nil {
				panic(err)
			}
			events, head = append(events, event), e.Hash
		}
	}
	a.tickets = slices.DeleteFunc(a.tickets, func(t audit.BundleTicket) bool { return t.ID == stream })
	if len(events) > 0 {
		a.tickets = append(a.tickets, ticketRow(replayed(events), audit.Hash(head)))
		slices.SortFunc(a.tickets, func(a, b audit.BundleTicket) int { return strings.Compare(a.ID, b.ID) })
	}
}

// replayed applies events that may be invalid. From those it takes only the number and the state.
func replayed(events []approvals.Event) (t approvals.Ticket) {
	last := events[len(events)-1]
	defer func() {
		if recover() != nil {
			t = approvals.Ticket{ID: last.TicketID, Version: last.Seq, State: last.State}
		}
	}()
	return approvals.Replay(events)
}

// unlist takes an entry out of the log and closes the gap.
func (a *attacker) unlist(at int) {
	a.leaves = slices.Delete(a.leaves, at, at+1)
	for i := range a.leaves {
		a.leaves[i].Index = int64(i)
	}
}

// rebuild recomputes every root. by signs the checkpoints; with nil they keep their signatures.
func (a *attacker) rebuild(by *audit.Signer) {
	var tree audit.Tree
	next := 0
	for _, l := range a.leaves {
		tree.Add(audit.Hash(l.hash))
		for ; next < len(a.checkpoints) && a.checkpoints[next].Size == tree.Size(); next++ {
			root := tree.Root()
			c := &a.checkpoints[next]
			if bytes.Equal(c.Root, root[:]) {
				continue
			}
			_, signature, _ := strings.Cut(c.Note, "\n\n")
			note, err := audit.SignCheckpoint(a.log, c.Size, root)
			if by != nil {
				note, err = audit.SignCheckpoint(by, c.Size, root)
			}
			if err != nil {
				panic(err)
			}
			if by == nil {
				text, _, _ := strings.Cut(note, "\n\n")
				note = text + "\n\n" + signature
			}
			c.Root, c.Note = root[:], note
		}
	}
	a.checkpoints = a.checkpoints[:next]
}

// back restores the database to the time when the log had a size.
func (a *attacker) back(size int64) {
	touched := make(map[string]bool)
	for _, l := range a.leaves[size:] {
		touched[l.Stream] = true
		a.events = slices.DeleteFunc(a.events, func(e audit.BundleEvent) bool { return e.Stream == l.Stream && e.Seq == l.Seq })
	}
	a.leaves = a.leaves[:size]
	a.checkpoints = slices.DeleteFunc(a.checkpoints, func(c audit.BundleCheckpoint) bool { return c.Size > size })
	for stream := range touched {
		if strings.HasPrefix(stream, audit.TicketPrefix) {
			a.project(stream)
		}
	}
}

// someCheckpoint picks one that is not the last.
func (a *attacker) someCheckpoint() int { return a.r.IntN(len(a.checkpoints) - 1) }

func (a *attacker) coin() bool { return a.r.IntN(2) == 0 }

func someoneElse(e *approvals.Event) { e.Actor.Name += "x" }

// editColumn changes one column that people read, and none of the bytes.
func (a *attacker) editColumn(e *audit.BundleEvent) {
	edits := []func(){
		func() { e.Type = string(approvals.EventNotified) + "x" },
		func() { e.At = audit.BundleTime(at.Add(-time.Hour)) },
		func() { e.Actor.Name += "x" },
		func() { e.Actor.Kind = "stranger?" },
		func() { e.Actor.Via += "x" },
		func() { e.Actor.Ref += "x" },
		func() { e.State += "x" },
		func() { e.KeyID = thief.ID() },
		func() { e.Prev[0] ^= 1 },
		func() { e.Data = json.RawMessage(`{"reason":"forged",` + strings.TrimPrefix(string(e.Data), "{")) },
	}
	edits[a.r.IntN(len(edits)-map[bool]int{true: 1}[string(e.Data) == "{}"])]()
}

// tampering is one numbered kind of tampering.
type tampering struct {
	name string
	do   func(*attacker) harm
	want []audit.Class // the acceptable classes of the first finding
}

var tamperingKinds = []tampering{
	{"a byte is edited", func(a *attacker) harm {
		e := &a.events[a.someEvent(0, 0)]
		e.Canon = slices.Clone(e.Canon)
		e.Canon[a.r.IntN(len(e.Canon))] ^= byte(1 + a.r.IntN(255))
		return a.harmTo(*e)
	}, []audit.Class{audit.ClassCanon, audit.ClassHash}},
	{"only a column is edited", func(a *attacker) harm {
		e := &a.events[a.someEvent(0, 0)]
		a.editColumn(e)
		return a.harmTo(*e)
	}, []audit.Class{audit.ClassColumns}},
	{"bytes and hash are edited together", func(a *attacker) harm {
		i := a.someEvent(0, 0)
		h := a.harmTo(a.events[i])
		a.rewrite(i, false, thief, someoneElse)
		return h
	}, []audit.Class{audit.ClassSignature}},
	{"the same, and the chain after it", func(a *attacker) harm {
		i := a.someEvent(0, 0)
		h := a.harmTo(a.events[i])
		if a.coin() {
			a.rewrite(i, true, thief, someoneElse)
			return h
		}
		a.rewrite(i, true, signer, someoneElse) // the attacker also has the event key
		return h
	}, []audit.Class{audit.ClassSignature, audit.ClassTree}},
	{"the same, and the whole tree, unsigned", func(a *attacker) harm {
		i := a.someEvent(0, 0)
		h := a.harmTo(a.events[i])
		a.rewrite(i, true, []*audit.Signer{thief, signer}[a.r.IntN(2)], someoneElse)
		a.rebuild(nil)
		return h
	}, []audit.Class{audit.ClassSignature, audit.ClassCheckpoint}},
	{"signed again with another key", func(a *attacker) harm {
		i := a.someEvent(0, 0)
		h := a.harmTo(a.events[i])
		a.rewrite(i, true, []*audit.Signer{thief, signer}[a.r.IntN(2)], someoneElse)
		a.rebuild(newSigner(a.log.Name()))
		return h
	}, []audit.Class{audit.ClassSignature, audit.ClassCheckpoint}},
	{"a middle event is deleted", func(a *attacker) harm {
		i := a.someEvent(1, 1)
		h := a.harmTo(a.events[i])
		if a.coin() {
			a.unlist(a.leafOf(a.events[i]))
			a.rebuild(nil)
		}
		a.events = slices.Delete(a.events, i, i+1)
		return h
	}, []audit.Class{audit.ClassMissing, audit.ClassSequence, audit.ClassCheckpoint}},
	{"the last event of a ticket is deleted", func(a *attacker) harm {
		e := a.events[a.someEvent(1, 0)]
		for a.length(e.Stream) != e.Seq {
			e = a.events[a.someEvent(1, 0)]
		}
		h := a.harmTo(e)
		if a.coin() {
			a.unlist(a.leafOf(e))
		}
		a.events = slices.DeleteFunc(a.events, func(x audit.BundleEvent) bool { return x.Stream == e.Stream && x.Seq == e.Seq })
		if a.coin() {
			a.project(e.Stream)
		}
		return h
	}, []audit.Class{audit.ClassMissing, audit.ClassTree, audit.ClassSequence, audit.ClassTruncated}},
	{"a whole ticket is deleted", func(a *attacker) harm {
		e := a.events[a.someEvent(0, 0)]
		e.Seq = 1
		h := a.harmTo(e)
		if a.coin() {
			for a.leafOf(e) >= 0 {
				a.unlist(a.leafOf(e))
				e.Seq++
			}
		}
		a.events = slices.DeleteFunc(a.events, func(x audit.BundleEvent) bool { return x.Stream == e.Stream })
		a.project(e.Stream)
		return h
	}, []audit.Class{audit.ClassMissing, audit.ClassTree, audit.ClassTruncated}},
	{"the tail is deleted", func(a *attacker) harm {
		if a.coin() { // with its checkpoints
			size := a.checkpoints[a.someCheckpoint()].Size
			a.back(size)
			return harm{entry: size}
		}
		// No checkpoint covers these events yet, but a receipt names the last.
		last := a.leaves[len(a.leaves)-1]
		a.checkpoints = a.checkpoints[:len(a.checkpoints)-1]
		a.kept = audit.VerifyConfig{Kept: []audit.Kept{{Stream: last.Stream, Seq: last.Seq, Hash: audit.Hash(last.hash)}}}
		a.back(a.checkpoints[len(a.checkpoints)-1].Size)
		return harm{streams: []string{last.Stream}, entry: last.Index}
	}, []audit.Class{audit.ClassTruncated}},
	{"a forged event is inserted in the middle", func(a *attacker) harm {
		i := a.someEvent(1, 1)
		h := harm{streams: []string{a.events[i].Stream}}
		more := a.events[i]
		for j := i; j < len(a.events) && a.events[j].Stream == more.Stream; j++ {
			a.events[j].Seq++
		}
		for j := range a.leaves {
			if a.leaves[j].Stream == more.Stream && a.leaves[j].Seq >= more.Seq {
				a.leaves[j].Seq++
			}
		}
		a.leaves = append(a.leaves, logged{audit.BundleUnbound{Index: int64(len(a.leaves)), Stream: more.Stream, Seq: more.Seq}, more.Hash})
		a.events = slices.Insert(a.events, i, more)
		seq := more.Seq
		for j := i; j < len(a.events) && a.events[j].Stream == more.Stream; j++ {
			head := audit.Hash(a.events[max(j-1, 0)].Hash)
			at := a.leafOf(a.events[j])
			head = a.forge(j, head, thief, func(e *approvals.Event) { e.Seq = seq })
			a.leaves[at].hash = slices.Clone(head[:])
			seq++
		}
		a.project(more.Stream)
		return h
	}, []audit.Class{audit.ClassSignature}},
	{"a forged ticket is inserted", func(a *attacker) harm {
		s := named(200)
		s.approve("ana")
		s.approve("bo")
		for _, e := range s.entries {
			e.Signature = thief.Sign(e.Canon)
			a.events = append(a.events, row(e))
			if a.r.IntN(3) > 0 {
				a.leaves = append(a.leaves, logged{audit.BundleUnbound{Index: int64(len(a.leaves)), Stream: s.ticket.ID, Seq: e.Event.Seq}, slices.Clone(e.Hash[:])})
			}
		}
		a.project(s.ticket.ID)
		return harm{streams: []string{s.ticket.ID}}
	}, []audit.Class{audit.ClassSignature}},
	{"two events are swapped", func(a *attacker) harm {
		i := a.someEvent(0, 0)
		j := a.someEvent(0, 0)
		for i == j {
			j = a.someEvent(0, 0)
		}
		x, y := a.events[i], a.events[j]
		h := harm{[]string{x.Stream, y.Stream}, 0}
		x.Stream, x.Seq, y.Stream, y.Seq = y.Stream, y.Seq, x.Stream, x.Seq
		a.events[i], a.events[j] = y, x
		return h
	}, []audit.Class{audit.ClassSequence}},
	{"two entries of the log are swapped", func(a *attacker) harm {
		i := a.r.IntN(len(a.leaves) - 1)
		j := i + 1 + a.r.IntN(len(a.leaves)-i-1)
		a.leaves[i].Index, a.leaves[j].Index = a.leaves[j].Index, a.leaves[i].Index
		return harm{[]string{a.leaves[i].Stream, a.leaves[j].Stream}, int64(i)}
	}, []audit.Class{audit.ClassTree, audit.ClassLeaf}},
	{"an event is there twice", func(a *attacker) harm {
		i := a.someEvent(0, 0)
		again := a.events[i]
		if a.coin() {
			again.Seq = a.length(again.Stream) + 1
		}
		a.events = append(a.events, again)
		return harm{streams: []string{again.Stream}}
	}, []audit.Class{audit.ClassSequence}},
	{"an event is moved to another ticket", func(a *attacker) harm {
		i, j := a.someEvent(0, 0), a.someEvent(0, 0)
		for a.events[i].Stream == a.events[j].Stream {
			j = a.someEvent(0, 0)
		}
		e, to := &a.events[i], a.events[j].Stream
		h := harm{[]string{e.Stream, to}, int64(a.leafOf(*e))}
		seq := a.length(to) + 1
		if at := a.leafOf(*e); a.coin() {
			a.leaves[at].Stream, a.leaves[at].Seq = to, seq
		}
		e.Stream, e.Seq = to, seq
		return h
	}, []audit.Class{audit.ClassSequence, audit.ClassMissing}},
	{"a timestamp is changed", func(a *attacker) harm {
		i := a.someEvent(0, 0)
		h := a.harmTo(a.events[i])
		if a.coin() {
			a.events[i].At = audit.BundleTime(at.Add(-time.Microsecond))
			return h
		}
		a.rewrite(i, a.coin(), thief, func(e *approvals.Event) { e.At = e.At.Add(time.Microsecond) })
		return h
	}, []audit.Class{audit.ClassColumns, audit.ClassSignature}},
	{"an actor is changed", func(a *attacker) harm {
		i := a.someEvent(0, 0)
		h := a.harmTo(a.events[i])
		if a.coin() {
			a.events[i].Actor.Name = "mallory"
			return h
		}
		a.rewrite(i, a.coin(), thief, func(e *approvals.Event) { e.Actor.Name = "mallory" })
		return h
	}, []audit.Class{audit.ClassColumns, audit.ClassSignature}},
	{"what a call carries is replaced", func(a *attacker) harm {
		e := a.events[a.someEvent(0, 0)]
		t := a.calls[e.Stream]
		t.Call.Body = []byte(fmt.Sprintf(`{"amount": %d}`, a.r.IntN(1000)))
		if a.coin() {
			t.Call.Headers = []approvals.Header{{Name: "X-Forged", Value: "1"}}
		}
		a.calls[e.Stream] = t
		return harm{streams: []string{e.Stream}}
	}, []audit.Class{audit.ClassContents}},
	{"data is destroyed without an event", func(a *attacker) harm {
		e := a.events[a.someEvent(0, 0)]
		t := a.calls[e.Stream]
		t.Call.Key = approvals.Key{}
		a.calls[e.Stream] = t
		return harm{streams: []string{e.Stream}}
	}, []audit.Class{audit.ClassKey}},
	{"a checkpoint is dropped", func(a *attacker) harm {
		i := a.r.IntN(len(a.checkpoints))
		gone := a.checkpoints[i]
		if i+1 < len(a.checkpoints) && a.coin() {
			a.checkpoints[i+1].PrevSize = gone.PrevSize
		}
		a.checkpoints = slices.Delete(a.checkpoints, i, i+1)
		kept, err := audit.OpenCheckpoint(gone.Note, public(a.log))
		if err != nil {
			panic(err)
		}
		a.kept.Checkpoints = []audit.Checkpoint{kept}
		return harm{entry: gone.Size - 1}
	}, []audit.Class{audit.ClassCheckpointGone}},
	{"the log is forked", func(a *attacker) harm { // the attacker has every key
		i := a.someEvent(0, 0)
		h := a.harmTo(a.events[i])
		a.rewrite(i, true, signer, func(e *approvals.Event) { e.Actor.Ref += "x" })
		a.rebuild(a.log)
		return h
	}, []audit.Class{audit.ClassFork}},
	{"the database is rolled back", func(a *attacker) harm {
		size := a.checkpoints[a.someCheckpoint()].Size
		a.back(size)
		if a.coin() {
			return harm{entry: size}
		}
		// New events then make the log longer than before.
		var tree audit.Tree
		for _, l := range a.leaves {
			tree.Add(audit.Hash(l.hash))
		}
		for n := byte(100); tree.Size() <= a.kept.Checkpoints[0].Size; n++ {
			s := named(n)
			a.events, a.tickets = append(a.events, row(s.entries[0])), append(a.tickets, ticketRow(s.ticket, s.entries[0].Hash))
			a.leaves = append(a.leaves, logged{audit.BundleUnbound{Index: tree.Size(), Stream: s.ticket.ID, Seq: 1}, slices.Clone(s.entries[0].Hash[:])})
			tree.Add(s.entries[0].Hash)
		}
		a.sign(tree, at.Add(time.Hour))
		return harm{entry: size}
	}, []audit.Class{audit.ClassTruncated, audit.ClassFork}},
	{"the policy is changed afterwards", func(a *attacker) harm {
		i := a.someEvent(0, 0)
		for a.events[i].Seq != 1 {
			i = a.someEvent(0, 0)
		}
		h := a.harmTo(a.events[i])
		if a.coin() {
			a.rewrite(i, true, thief, func(e *approvals.Event) { e.Data.Created.Plan.Stages = nil })
			return h
		}
		weaker, err := audit.PlanHash(approvals.Plan{Action: approvals.ActionAllow})
		if err != nil {
			panic(err)
		}
		t := slices.IndexFunc(a.tickets, func(t audit.BundleTicket) bool { return t.ID == a.events[i].Stream })
		a.tickets[t].Plan = weaker
		return h
	}, []audit.Class{audit.ClassSignature, audit.ClassTicket}},
}

// anyWorld returns a log of a few random tickets.
func anyWorld(r *rand.Rand) *world {
	stories := make([]*story, 0, 4)
	for i := range 2 + r.IntN(3) {
		s := named(byte(i + 1))
		for range r.IntN(12) {
			s.now = s.now.Add([]time.Duration{0, time.Second, time.Minute, 20 * time.Minute}[r.IntN(4)])
			s.step(r.IntN)
		}
		s.approve("ana")
		s.approve("dora")
		s.approve("bo")
		stories = append(stories, s)
	}
	return worldOf(stories...)
}

// TestE2ETampering applies each kind of tampering TAMPER times (default 5). The verifier must report its class and
// position, and nothing for an untouched log.
func TestE2ETampering(t *testing.T) {
	t.Parallel()
	runs, err := strconv.Atoi(os.Getenv("TAMPER"))
	if err != nil {
		runs = 5
	}
	var total, detected, attributed, alarms int
	for number, c := range tamperingKinds {
		for run := range runs {
			r := rand.New(rand.NewPCG(uint64(number), uint64(run))) //nolint:gosec // seeded so that a run can be repeated
			a := &attacker{world: anyWorld(r), r: r}
			last, err := audit.OpenCheckpoint(a.checkpoints[len(a.checkpoints)-1].Note, public(a.log))
			require.NoError(t, err)
			a.kept.Checkpoints = []audit.Checkpoint{last}
			if clean := a.verify(t, a.kept); !clean.OK() {
				alarms++
				t.Errorf("%s, run %d: nothing was done yet: %+v", c.name, run, clean.Findings[0])
			}
			h := c.do(a)
			total++
			got := a.verify(t, a.kept)
			if got.OK() {
				t.Errorf("%s, run %d: nothing was found", c.name, run)
				continue
			}
			detected++
			if first := got.Findings[0]; slices.Contains(c.want, first.Class) && h.at(first) {
				attributed++
			} else {
				t.Errorf("%s, run %d: %+v: got %s", c.name, run, h, shown(got.Findings))
			}
		}
		if runs >= 100 {
			fmt.Printf("%2d/%d  %-45s %d runs\n", number+1, len(tamperingKinds), c.name, runs)
		}
	}
	fmt.Printf("classes=%d runs=%d detected=%d attributed=%d false_alarms=%d\n", len(tamperingKinds), total, detected, attributed, alarms)
}

func shown(findings []audit.Finding) string {
	text, _ := json.Marshal(findings[:min(len(findings), 3)])
	return string(text)
}
