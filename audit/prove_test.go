package audit_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/audit"
)

func TestProveSkipsOnlyOwnSignatures(t *testing.T) {
	t.Parallel()
	s := approvedStory()
	upTo := func(seq int64) func(audit.Entry) bool { return func(e audit.Entry) bool { return e.Event.Seq <= seq } }
	require.NoError(t, audit.Prove(s.ticket.ID, s.entries, keys, nil))
	require.NoError(t, audit.Prove(s.ticket.ID, s.entries, nil, upTo(5)), "without any key")
	requireFault(t, audit.Prove(s.ticket.ID, s.entries, nil, upTo(3)), audit.ClassSignature, 4, "another's")
	s.entries[2].Event.Actor.Name = "chen"
	requireFault(t, audit.Prove(s.ticket.ID, s.entries, keys, upTo(5)), audit.ClassColumns, 3, "a column of its own")
	s.entries[1].Canon = field(t, s.entries[1].Canon, 12, func(data []byte) []byte { return append(data, ' ') })
	requireFault(t, audit.Prove(s.ticket.ID, s.entries, keys, upTo(5)), audit.ClassCanon, 2, "other bytes under its own hash")
}

func TestUnsignedEventMustNotCarryASignature(t *testing.T) {
	t.Parallel()
	s := approvedStory()
	s.entries[0] = must(audit.Seal(s.entries[0].Event, audit.Genesis(s.ticket.ID), nil))
	s.reseal(1)
	require.NoError(t, s.verify())
	s.entries[0].Signature = []byte{1}
	requireFault(t, s.verify(), audit.ClassSignature, 1, "a signature")
	s.entries[0].KeyID = signer.ID()
	requireFault(t, s.verify(), audit.ClassColumns, 1, "a key")
}

func TestEntryWithoutADataColumnVerifies(t *testing.T) {
	t.Parallel()
	s := named(1)
	s.entries[0].Data = nil
	require.NoError(t, s.verify())
}
