package audit

import (
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
)

// continuationKind is the first line of a continuation, so that it cannot be mistaken for a checkpoint.
const continuationKind = "countersign-continuation/v1"

// ErrContinuation means that a text is not a continuation signed by the log's key.
var ErrContinuation = errors.New("not a continuation that the log's key signed")

// Continuation records that a log continues under a new name, because the database contradicted a published checkpoint
// after a restore or a rewrite. No more checkpoints are signed under the old name; the continuation links the two
// names.
type Continuation struct {
	// Origin is the new name.
	Origin string
	// Known is the last published checkpoint under the old name.
	Known Checkpoint
	// By and Reason say who decided it, and why.
	By, Reason string
}

// SignContinuation writes a continuation as a note, signed by the key of the log's first name.
func SignContinuation(s *Signer, c Continuation) (string, error) {
	body := fmt.Sprintf("%s\n%s\n%s\n%d\n%s\n%s\n%s\n", continuationKind, c.Origin, c.Known.Origin, c.Known.Size,
		base64.StdEncoding.EncodeToString(c.Known.Root[:]), strconv.QuoteToASCII(c.By), strconv.QuoteToASCII(c.Reason))
	text, err := note.Sign(&note.Note{Text: body}, s.Note())
	if err != nil {
		return "", fmt.Errorf("sign the continuation as %s: %w", c.Origin, err)
	}
	return string(text), nil
}

// OpenContinuation parses a continuation and checks that the key signed it. Errors are ErrContinuation.
func OpenContinuation(text string, log PublicKey) (Continuation, error) {
	for _, former := range log.former {
		// A key that has leaked must not excuse a loss after it was replaced.
		if c, err := OpenContinuation(text, former.key); err == nil && Generation(c.Origin) <= former.generation {
			return c, nil
		}
	}
	body, err := openNote(text, log)
	if err != nil {
		return Continuation{}, ErrContinuation
	}
	lines := strings.Split(body, "\n")
	if len(lines) != 8 || lines[0] != continuationKind || lines[7] != "" {
		return Continuation{}, ErrContinuation
	}
	c := Continuation{Origin: lines[1], Known: Checkpoint{Origin: lines[2]}}
	var errs [4]error
	c.Known.Size, errs[0] = strconv.ParseInt(lines[3], 10, 64)
	root, err := base64.StdEncoding.Strict().DecodeString(lines[4])
	errs[1] = err
	c.By, errs[2] = strconv.Unquote(lines[5])
	c.Reason, errs[3] = strconv.Unquote(lines[6])
	if errors.Join(errs[:]...) != nil || len(root) != len(c.Known.Root) || c.Known.Size < 0 || !keyNames.MatchString(c.Origin) {
		return Continuation{}, ErrContinuation
	}
	copy(c.Known.Root[:], root)
	return c, nil
}

// generation matches the number at the end of a log's name.
var generation = regexp.MustCompile(`^(.*)/([1-9][0-9]{0,8})$`)

// NextOrigin returns the name under which a log continues: both gate and gate/1 become gate/2. A restored backup may
// not know about later continuations, so the names known outside the database count too.
func NextOrigin(origin string, known Checkpoint) string {
	if SameLog(origin, known.Origin) && Generation(known.Origin) > Generation(origin) {
		origin = known.Origin
	}
	if m := generation.FindStringSubmatch(origin); m != nil {
		n, _ := strconv.Atoi(m[2]) // nine digits at most
		return m[1] + "/" + strconv.Itoa(n+1)
	}
	return origin + "/2"
}

// SameLog reports whether two names belong to one log, that is, differ only in the trailing number.
func SameLog(a, b string) bool { return stem(a) == stem(b) }

func stem(origin string) string {
	if m := generation.FindStringSubmatch(origin); m != nil {
		return m[1]
	}
	return origin
}

// Generation returns the trailing number of a log's name, or 1 if there is none.
func Generation(origin string) int {
	if m := generation.FindStringSubmatch(origin); m != nil {
		n, _ := strconv.Atoi(m[2]) // nine digits at most
		return n
	}
	return 1
}

// OpenAnyCheckpoint is like [OpenCheckpoint], but accepts any of the log's names. The caller must check the
// [Continuation] between two names. It also accepts the key's former keys; see [PublicKey.WithFormer].
func OpenAnyCheckpoint(text string, key PublicKey) (Checkpoint, error) {
	c, err := openOwnCheckpoint(text, key)
	for _, former := range key.former {
		if err != nil {
			c, err = openOwnCheckpoint(text, former.key)
		}
	}
	return c, err
}

// openOwnCheckpoint is [OpenAnyCheckpoint] without the former keys.
func openOwnCheckpoint(text string, key PublicKey) (Checkpoint, error) {
	origin, _, _ := strings.Cut(text, "\n")
	if origin == key.Name() {
		return OpenCheckpoint(text, key)
	}
	if !keyNames.MatchString(origin) || !SameLog(origin, key.Name()) {
		return Checkpoint{}, ErrCheckpoint
	}
	named, err := key.Named(origin)
	if err != nil {
		return Checkpoint{}, ErrCheckpoint
	}
	return OpenCheckpoint(text, named)
}
