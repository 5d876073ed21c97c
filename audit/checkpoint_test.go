package audit_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/audit"
)

func TestCheckpointOpensOnlyWithItsKey(t *testing.T) {
	t.Parallel()
	log, other := newSigner("gate.example.com/1"), newSigner("gate.example.com/1")
	text, err := audit.SignCheckpoint(log, 7, audit.Hash{1, 2, 3})
	require.NoError(t, err)
	got, err := audit.OpenCheckpoint(text, public(log))
	require.NoError(t, err)
	require.Equal(t, audit.Checkpoint{Origin: "gate.example.com/1", Size: 7, Root: audit.Hash{1, 2, 3}}, got)

	for name, changed := range map[string]string{
		"another size":      strings.Replace(text, "\n7\n", "\n8\n", 1),
		"a line more":       strings.Replace(text, "\n\n", "\nmore\n\n", 1),
		"no signature":      text[:strings.Index(text, "\n\n")+2],
		"nothing":           "",
		"more than allowed": text + strings.Repeat("x", 1<<17),
	} {
		_, err := audit.OpenCheckpoint(changed, public(log))
		require.ErrorIs(t, err, audit.ErrCheckpoint, name)
	}
	_, err = audit.OpenCheckpoint(text, public(other))
	require.ErrorIs(t, err, audit.ErrCheckpoint, "another key of the same name")
	_, err = audit.OpenCheckpoint(text, audit.PublicKey{})
	require.ErrorIs(t, err, audit.ErrCheckpoint, "no key")
}

func TestCertificateAndCheckpointAreNotInterchangeable(t *testing.T) {
	t.Parallel()
	log, event := newSigner("gate/1"), newSigner("gate/1/events")
	certificate, err := audit.Certify(log, public(event))
	require.NoError(t, err)
	key, err := audit.OpenCertificate(certificate, public(log))
	require.NoError(t, err)
	require.Equal(t, event.ID(), key.ID)
	require.True(t, key.Verify([]byte("event"), event.Sign([]byte("event"))))

	_, err = audit.OpenCheckpoint(certificate, public(log))
	require.ErrorIs(t, err, audit.ErrCheckpoint)
	checkpoint, err := audit.SignCheckpoint(log, 1, audit.Hash{})
	require.NoError(t, err)
	_, err = audit.OpenCertificate(checkpoint, public(log))
	require.ErrorIs(t, err, audit.ErrCertificate)

	own, err := audit.Certify(event, public(event))
	require.NoError(t, err)
	_, err = audit.OpenCertificate(own, public(log))
	require.ErrorIs(t, err, audit.ErrCertificate, "a key that vouches for itself")
	itself, err := audit.Certify(log, public(log))
	require.NoError(t, err)
	_, err = audit.OpenCertificate(itself, public(log))
	require.ErrorIs(t, err, audit.ErrCertificate, "the key of the log is not one for events")
}

func TestReadCheckpointsSkipsTornWrites(t *testing.T) {
	t.Parallel()
	log, other := newSigner("gate.example.com/1"), newSigner("gate.example.com/1")
	written := func(s *audit.Signer, size int64) string {
		text, err := audit.SignCheckpoint(s, size, audit.Hash{1})
		require.NoError(t, err)
		return text
	}
	one, two := written(log, 1), written(log, 2)
	_, witness, _ := strings.Cut(written(other, 1), "\n\n")
	for name, text := range map[string]string{
		"one after the other":     one + two,
		"with lines between them": "log\n\n" + one + "\n\n" + two + "\n",
		"with one that was cut":   one + written(log, 3)[:40] + "\n" + two + written(log, 4)[:90],
		"with a witness":          one + witness + two,
	} {
		got, err := audit.ReadCheckpoints(text, public(log))
		require.NoError(t, err, name)
		require.Len(t, got, 2, name)
		require.Equal(t, []int64{1, 2}, []int64{got[0].Size, got[1].Size}, name)
	}
	for name, text := range map[string]string{"nothing": "", "no checkpoint": "a\nb\nc\nd\ne\nf\n", "another's": one + written(other, 2), "one that was cut": one[:len(one)-1]} {
		_, err := audit.ReadCheckpoints(text, public(log))
		require.ErrorIs(t, err, audit.ErrCheckpoint, name)
	}
}
