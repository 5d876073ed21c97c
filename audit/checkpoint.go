package audit

import (
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
)

// Checkpoint is the state of the log at one time: its size and its Merkle root (RFC 6962).
type Checkpoint struct {
	// Origin names the log. It is the name of the key that signs, which auditors pin.
	Origin string
	Size   int64
	Root   Hash
}

// ErrCheckpoint means that a text is not a checkpoint signed by the expected key.
var ErrCheckpoint = errors.New("not a checkpoint that this key signed")

// maxNote bounds a signed note when it is read, in bytes. A checkpoint has about 200, and
// witnesses add a line each.
const maxNote = 64 << 10

// SignCheckpoint encodes a checkpoint as a signed note (C2SP tlog-checkpoint), with the three standard lines and no
// extensions.
func SignCheckpoint(s *Signer, size int64, root Hash) (string, error) {
	body := fmt.Sprintf("%s\n%d\n%s\n", s.Name(), size, base64.StdEncoding.EncodeToString(root[:]))
	text, err := note.Sign(&note.Note{Text: body}, s.Note())
	if err != nil {
		return "", fmt.Errorf("sign checkpoint %d: %w", size, err)
	}
	return string(text), nil
}

// OpenCheckpoint parses a checkpoint, and checks that the key signed it and that its origin is the key's name. Other
// signatures, such as those of witnesses, are ignored. Errors are ErrCheckpoint.
func OpenCheckpoint(text string, key PublicKey) (Checkpoint, error) {
	body, err := openNote(text, key)
	if err != nil {
		return Checkpoint{}, ErrCheckpoint
	}
	lines := strings.Split(body, "\n")
	if len(lines) != 4 || lines[3] != "" || lines[0] != key.note.Name() {
		return Checkpoint{}, ErrCheckpoint
	}
	c := Checkpoint{Origin: lines[0]}
	c.Size, err = strconv.ParseInt(lines[1], 10, 64)
	if err != nil || c.Size < 0 || strconv.FormatInt(c.Size, 10) != lines[1] {
		return Checkpoint{}, ErrCheckpoint
	}
	root, err := base64.StdEncoding.Strict().DecodeString(lines[2])
	if err != nil || len(root) != len(c.Root) {
		return Checkpoint{}, ErrCheckpoint
	}
	copy(c.Root[:], root)
	return c, nil
}

func openNote(text string, key PublicKey) (string, error) {
	if len(text) > maxNote || key.note == nil {
		return "", ErrCheckpoint
	}
	n, err := note.Open([]byte(text), note.VerifierList(key.note))
	if err != nil {
		return "", err
	}
	return n.Text, nil
}

// ReadCheckpoints parses all checkpoints in a text, such as the file they are published to. It accepts any of the log's
// names, and skips a checkpoint that a crash left incomplete. It returns ErrCheckpoint if one is signed by another key,
// or if there are none.
func ReadCheckpoints(text string, key PublicKey) (out []Checkpoint, err error) {
	lines := strings.SplitAfter(text, "\n")
	for i, line := range lines {
		if i < 4 || !wholeSignature(line) || strings.HasPrefix(lines[i-1], "— ") {
			continue
		}
		last := i
		for last+1 < len(lines) && wholeSignature(lines[last+1]) { // witnesses' signatures
			last++
		}
		c, err := OpenAnyCheckpoint(strings.Join(lines[i-4:last+1], ""), key)
		if err != nil {
			return nil, err
		}
		out = append(out, c)
	}
	if len(out) == 0 {
		return nil, ErrCheckpoint
	}
	return out, nil
}

// wholeSignature reports whether a line is a complete signature line: a name, then in base64 a 4-byte key hash and at
// least an Ed25519 signature.
func wholeSignature(line string) bool {
	text, ended := strings.CutSuffix(line, "\n")
	fields := strings.Split(text, " ")
	if !ended || len(fields) != 3 || fields[0] != "—" {
		return false
	}
	signature, err := base64.StdEncoding.DecodeString(fields[2])
	return err == nil && len(signature) >= 4+ed25519.SignatureSize
}
