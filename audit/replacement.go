package audit

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/mod/sumdb/note"
)

// A replacement is a note in which the log's key names a key that signed the log before it. Only the new key signs it,
// because the old one may have leaked or been lost. Auditors therefore get the new key from the operator, as they got the
// first. Replacements are stored and exported with the continuations.

// replacementKind is the first line of a replacement, so that it cannot be mistaken for another note.
const replacementKind = "countersign-former-key/v1"

// maxFormerKeys bounds the keys that a note is tried with.
const maxFormerKeys = 100

var errReplaced = errors.New("it says that the log's key was replaced; get the new public key from the operator, and verify with that")

// formerKey is a key that was replaced while the log's name had this generation.
type formerKey struct {
	key        PublicKey
	generation int
}

// SignReplacements returns the notes in which log replaces the key old, and each key that old has replaced. origin is
// the log's current name. Both keys must have the same name, which is the log's first.
func SignReplacements(log *Signer, old PublicKey, origin string) ([]string, error) {
	switch {
	case old.Name() != log.Name():
		return nil, fmt.Errorf("the new key is named %s, but must have the log's name, %s", log.Name(), old.Name())
	case old.Text == log.Public() || slices.ContainsFunc(old.former, func(f formerKey) bool { return f.key.Text == log.Public() }):
		return nil, errors.New("the new key has signed this log before")
	}
	var notes []string
	for _, f := range append(slices.Clone(old.former), formerKey{key: old, generation: Generation(origin)}) {
		text, err := note.Sign(&note.Note{Text: fmt.Sprintf("%s\n%s\n%d\n", replacementKind, f.key.Text, f.generation)}, log.Note())
		if err != nil {
			return nil, fmt.Errorf("sign the replacement of %s: %w", f.key.ID, err)
		}
		notes = append(notes, string(text))
	}
	return notes, nil
}

// openReplacement returns the former key that a note names, if log has signed the note.
func openReplacement(text string, log PublicKey) (f formerKey, ok bool) {
	if !strings.HasPrefix(text, replacementKind+"\n") {
		return f, false
	}
	body, err := openNote(text, log)
	if err != nil {
		return f, false
	}
	var public string
	if _, err := fmt.Sscanf(body, replacementKind+"\n%s\n%d\n", &public, &f.generation); err != nil {
		return f, false
	}
	f.key, err = ParsePublicKey(public)
	return f, err == nil && f.key.Name() == log.Name() && !bytes.Equal(f.key.Key, log.Key)
}

// WithFormer returns the key together with the keys that it has replaced, according to those of the notes that it has
// signed. The result also opens the checkpoints, continuations and receipts of the former keys. It does not open their
// certificates.
func (k PublicKey) WithFormer(notes []string) PublicKey {
	k.former = nil
	for _, text := range notes {
		if f, ok := openReplacement(text, k); ok && len(k.former) < maxFormerKeys {
			k.former = append(k.former, f)
		}
	}
	return k
}

// IsReplacement reports whether a note is a replacement that the key or one of its former keys has signed.
func (k PublicKey) IsReplacement(text string) bool {
	_, ok := openReplacement(text, k)
	return ok || slices.ContainsFunc(k.former, func(f formerKey) bool { return f.key.IsReplacement(text) })
}

// WithFormer is [PublicKey.WithFormer] with the bundle's notes. Use it to read checkpoints and receipts that were kept
// before the log's key was replaced.
func (b *Bundle) WithFormer(key PublicKey) PublicKey {
	var notes []string
	_ = each(b, continuedPart, func(row BundleContinuation) error { // VerifyBundle reports what cannot be read
		if _, ok := openReplacement(row.Note, key); ok && len(notes) < maxFormerKeys {
			notes = append(notes, row.Note)
		}
		return nil
	}, func(error) {})
	return key.WithFormer(notes)
}

func (k PublicKey) formerIDs() (ids []string) {
	for _, f := range k.former {
		ids = append(ids, f.key.ID)
	}
	return ids
}

// signedItself reports whether a valid checkpoint is signed by the key, and not by a former key.
func (k PublicKey) signedItself(checkpoint string) bool {
	if len(k.former) == 0 {
		return true
	}
	_, err := openOwnCheckpoint(checkpoint, k)
	return err == nil
}

// openAnyCertificate is [OpenCertificate], but also accepts the former keys.
func openAnyCertificate(text string, log PublicKey) (PublicKey, error) {
	key, err := OpenCertificate(text, log)
	for _, former := range log.former {
		if err != nil {
			key, err = OpenCertificate(text, former.key)
		}
	}
	return key, err
}
