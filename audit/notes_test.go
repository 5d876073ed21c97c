package audit_test

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/mod/sumdb/note"

	"countersign/audit"
)

// signedNote signs any lines with the log's key.
func signedNote(lines ...string) string {
	return string(must(note.Sign(&note.Note{Text: strings.Join(lines, "\n") + "\n"}, gate.Note())))
}

func zeros(n int) string { return base64.StdEncoding.EncodeToString(make([]byte, n)) }

// spoiled returns notes that each have one wrong line, one with an extra line and one with a line missing.
func spoiled(lines []string, wrong map[int][]string) []string {
	out := []string{signedNote(lines[:len(lines)-1]...), signedNote(append(slices.Clone(lines), "")...)}
	for i, texts := range wrong {
		for _, text := range texts {
			out = append(out, signedNote(slices.Replace(slices.Clone(lines), i, i+1, text)...))
		}
	}
	return out
}

func TestMalformedCheckpointIsRejectedEvenIfSigned(t *testing.T) {
	t.Parallel()
	lines := []string{"gate/1", "0", zeros(32)}
	require.Equal(t, signedNote(lines...), must(audit.SignCheckpoint(gate, 0, audit.Hash{})))
	require.Equal(t, audit.Checkpoint{Origin: "gate/1"}, must(audit.OpenCheckpoint(signedNote(lines...), public(gate))))
	for _, text := range spoiled(lines, map[int][]string{0: {"gate/2"}, 1: {"x", "-1", "01", "+1"}, 2: {zeros(31), zeros(33), zeros(32) + "!"}}) {
		_, err := audit.OpenCheckpoint(text, public(gate))
		require.ErrorIs(t, err, audit.ErrCheckpoint, text)
	}
}

func TestCertificateMustBeWellFormedAndForAnotherKey(t *testing.T) {
	t.Parallel()
	lines := []string{"countersign-event-key/v1", signer.Public()}
	require.Equal(t, signedNote(lines...), certified)
	for _, text := range spoiled(lines, map[int][]string{0: {"x"}, 1: {"x", gate.Public()}}) {
		_, err := audit.OpenCertificate(text, public(gate))
		require.ErrorIs(t, err, audit.ErrCertificate, text)
	}
}

func TestContinuationIsWellFormedForAnyReason(t *testing.T) {
	t.Parallel()
	c := audit.Continuation{Origin: "gate/2", Known: audit.Checkpoint{Origin: "gate/1"}, By: "zoë", Reason: "a\nbackup"}
	lines := []string{"countersign-continuation/v1", "gate/2", "gate/1", "0", zeros(32), `"zo\u00eb"`, `"a\nbackup"`}
	require.Equal(t, signedNote(lines...), must(audit.SignContinuation(gate, c)))
	require.Equal(t, c, must(audit.OpenContinuation(signedNote(lines...), public(gate))))
	for _, text := range spoiled(lines, map[int][]string{0: {"x"}, 1: {"a b"}, 3: {"x", "-1"}, 4: {zeros(31), zeros(32) + "!"}, 5: {"x"}, 6: {"x"}}) {
		_, err := audit.OpenContinuation(text, public(gate))
		require.ErrorIs(t, err, audit.ErrContinuation, text)
	}
}

func TestNoteNeedsAKeyAndIsBounded(t *testing.T) {
	t.Parallel()
	text := signedNote("gate/1", "1", zeros(32))
	for size, want := range map[int]error{64 << 10: nil, 64<<10 + 1: audit.ErrCheckpoint} {
		witness := strings.Repeat("w", size-len(text+"—  \n"+zeros(68)))
		_, err := audit.OpenCheckpoint(text+"— "+witness+" "+zeros(68)+"\n", public(gate))
		require.ErrorIs(t, err, want, size)
	}
	_, err := audit.OpenCheckpoint(text, audit.PublicKey{})
	require.ErrorIs(t, err, audit.ErrCheckpoint)
}

func TestPublishedCheckpointNeedsACompleteSignature(t *testing.T) {
	t.Parallel()
	first, body, witness := signedNote("gate/1", "1", zeros(32)), "gate/1\n2\n"+zeros(32)+"\n\n", "— witness "+zeros(68)+"\n"
	for name, text := range map[string]string{
		"witnesses after ours":      first + witness + witness,
		"witnesses before ours":     strings.Replace(first, "\n\n", "\n\n"+witness+witness, 1),
		"one witness before ours":   strings.Replace(first, "\n\n", "\n\n"+witness, 1),
		"the end of an earlier one": "1\n" + zeros(32) + "\n\n" + witness + first,
		"no end of the line":        first + body + "— gate/1 " + zeros(68),
		"a short signature":         first + body + "— gate/1 " + zeros(67) + "\n",
		"no base64":                 first + body + "— gate/1 " + zeros(69) + "!\n",
		"no dash":                   first + body + "- gate/1 " + zeros(68) + "\n",
		"a word more":               first + body + "— gate/1 " + zeros(68) + " x\n",
	} {
		got, err := audit.ReadCheckpoints(text, public(gate))
		require.NoError(t, err, name)
		require.Equal(t, []audit.Checkpoint{{Origin: "gate/1", Size: 1}}, got, name)
	}
	for _, text := range []string{body, first + body + witness} {
		_, err := audit.ReadCheckpoints(text, public(gate))
		require.ErrorIs(t, err, audit.ErrCheckpoint, text)
	}
}

func TestNextOriginFollowsTheLastKnownGeneration(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		origin      string
		generation  int
		known, next string
	}{
		{"gate", 1, "", "gate/2"},
		{"gate", 1, "gate/2", "gate/3"},
		{"gate/9", 9, "gate/3", "gate/10"},
		{"gate/1", 1, "other/5", "gate/2"},
		{"gate/01", 1, "", "gate/01/2"},
	} {
		require.Equal(t, c.generation, audit.Generation(c.origin), c.origin)
		require.Equal(t, c.next, audit.NextOrigin(c.origin, audit.Checkpoint{Origin: c.known}), "%+v", c)
	}
}

func TestCheckpointOfAnotherLogIsRejectedUnderTheSameKey(t *testing.T) {
	t.Parallel()
	for origin, want := range map[string]error{"gate": nil, "gate/7": nil, "other/1": audit.ErrCheckpoint} {
		_, err := audit.OpenAnyCheckpoint(must(audit.SignCheckpoint(must(gate.Named(origin)), 1, audit.Hash{})), public(gate))
		require.ErrorIs(t, err, want, origin)
	}
}
