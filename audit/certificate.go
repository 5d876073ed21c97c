package audit

import (
	"errors"
	"fmt"
	"strings"

	"golang.org/x/mod/sumdb/note"
)

// certificateKind is the first line of a certificate, so that it cannot be mistaken for a checkpoint.
const certificateKind = "countersign-event-key/v1"

// ErrCertificate means that a text is not a certificate issued by the log's key.
var ErrCertificate = errors.New("not an event key certificate issued by the log's key")

// Certify returns a signed note that allows a key to sign events. The log's key certifies the keys of the processes, so
// an auditor needs to pin only one key.
func Certify(log *Signer, event PublicKey) (string, error) {
	text, err := note.Sign(&note.Note{Text: certificateKind + "\n" + event.Text + "\n"}, log.Note())
	if err != nil {
		return "", fmt.Errorf("certify key %s: %w", event.ID, err)
	}
	return string(text), nil
}

// OpenCertificate returns the certified key if the log's key issued the certificate. Errors are ErrCertificate.
func OpenCertificate(text string, log PublicKey) (PublicKey, error) {
	body, err := openNote(text, log)
	if err != nil {
		return PublicKey{}, ErrCertificate
	}
	lines := strings.Split(body, "\n")
	if len(lines) != 3 || lines[0] != certificateKind || lines[2] != "" {
		return PublicKey{}, ErrCertificate
	}
	key, err := ParsePublicKey(lines[1])
	if err != nil || key.Text == log.Text {
		return PublicKey{}, ErrCertificate
	}
	return key, nil
}
