package execution

import (
	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/lru"
)

const (
	// longTrail is the number of events from which a proof is cached. A shorter trail is verified in full each time.
	longTrail = 32
	// cachedProofs is the size of the proof cache.
	cachedProofs = 1024
)

// Prover returns the check of [Store.AdvanceProven], for use in another store's transaction.
//
// Each use of a grant adds an event to the grant's ticket, and checks that ticket. The prover therefore caches how far it
// has verified a long trail, and reads only the later events. They must continue the verified chain, and the ticket's rows
// must still match the replay of the whole trail. If the table no longer has the last verified event, as after a failover,
// the prover verifies the trail from its start.
func Prover(s *Store) tickets.Prover {
	proofs := lru.New[string, provenTrail](cachedProofs)
	return func(tx *tickets.Tx, id string) func(approvals.Ticket) error {
		cached, isCached := proofs.Get(id)
		var events ticketEvents
		tx.Queue(eventsFrom, id, cached.last.Event.Seq, cached.last.Hash[:]).Query(events.read)
		return func(t approvals.Ticket) error {
			var earlier *provenTrail
			unverified := events
			if isCached && len(events.entries) > 0 && events.entries[0].Hash == cached.last.Hash {
				earlier = &cached
				unverified.entries = events.entries[1:]
			}
			proven, err := s.verifyAfter(earlier, t, unverified)
			if err == nil && proven.last.Event.Seq >= longTrail {
				proofs.Add(id, proven)
			}
			return err
		}
	}
}
