package cli

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"countersign/audit"
	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/setup"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/envelope"
	"countersign/internal/fileowner"
	"countersign/policy"
)

type keysCmd struct {
	New        newKeyCmd        `cmd:"" help:"Generate an API key. It is printed once and not stored. Put its hash into the configuration as key_sha256."`
	Hash       hashKeyCmd       `cmd:"" help:"Print a key's hash, for key_sha256 in the configuration."`
	Check      checkKeyCmd      `cmd:"" help:"Show a key's owner and permissions in a configuration."`
	Callback   callbackKeyCmd   `cmd:"" help:"Generate a secret (whsec_) for signing callbacks."`
	Signing    signingKeyCmd    `cmd:"" help:"Generate a key pair (whsk_, whpk_) for ed25519 signatures of callbacks."`
	Encryption encryptionKeyCmd `cmd:"" help:"Generate or rotate the keyset that encrypts stored data."`
	Reencrypt  reencryptCmd     `cmd:"" help:"Re-encrypt all ticket keys with the keyset's primary key, so that older keys can be removed."`
	Audit      auditKeyCmd      `cmd:"" help:"Generate the keys that sign audit events and checkpoints."`
}

type newKeyCmd struct {
	Person bool `help:"Generate a person's key, for deciding over the API. Default: a caller's key."`
	JSON   bool `help:"Print one JSON line."`
}

// Run generates an API key.
func (c newKeyCmd) Run(env environment) error {
	generate, holder, section, more := policy.NewKey, "the caller", "callers", "      upstreams: […]    # the upstreams that it may call\n"
	if c.Person {
		generate, holder, section, more = policy.NewPersonKey, "the person", "people", ""
	}
	key, hash, err := generate()
	if err != nil {
		return fmt.Errorf("generate a key: %w", err)
	}
	if c.JSON {
		return json.NewEncoder(env.stdout).Encode(map[string]string{"key": key, "key_sha256": hash})
	}
	_, err = fmt.Fprintf(env.stdout, `key         %s
key_sha256  %s

Give the key to %s; it is not stored and cannot be shown again. Put the hash, which is
not secret, into the configuration:

  %s:
    - name: …
      key_sha256: %s
%s`, key, hash, holder, section, hash, more)
	return err
}

// keyFlags select where a key is read from. A key is never a flag value, because other users can read the command line.
type keyFlags struct {
	KeyFile string `help:"File with the key. Default: $COUNTERSIGN_KEY, or else standard input." placeholder:"FILE" type:"path"`
}

func (f keyFlags) read(env environment) (string, error) {
	text := env.getenv("COUNTERSIGN_KEY")
	if f.KeyFile == "" && text != "" && isRedirected(env.stdin) {
		_, _ = fmt.Fprintln(env.stderr, "warning: this is about the key in $COUNTERSIGN_KEY. To read standard input instead, add --key-file -")
	}
	if f.KeyFile != "" || text == "" {
		name := f.KeyFile
		if name == "" {
			name = "-"
		}
		if file, ok := env.stdin.(*os.File); ok && name == "-" && term.IsTerminal(file) {
			_, _ = fmt.Fprintln(env.stderr, "Paste the key, then press Enter and Ctrl-D. Or give --key-file FILE.")
		}
		var err error
		if text, err = readSmall(env, name); err != nil {
			return "", usageError{fmt.Errorf("read the key: %w", err)}
		}
	}
	if text = strings.TrimSpace(text); text == "" {
		return "", usageError{errors.New("no key was given: pass it on standard input, with --key-file FILE, or in COUNTERSIGN_KEY")}
	}
	return text, nil
}

// isRedirected reports whether standard input is a pipe or a file.
func isRedirected(stdin io.Reader) bool {
	file, ok := stdin.(*os.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice == 0
}

func looksLikeKey(text string) bool {
	return strings.HasPrefix(text, "csk_") || strings.HasPrefix(text, "csp_")
}

var errNotAKey = errors.New("this is not a key: keys begin with csk_ or csp_")

type hashKeyCmd struct {
	keyFlags
}

// Run prints the hash of a key.
func (c hashKeyCmd) Run(env environment) error {
	key, err := c.read(env)
	if err != nil {
		return err
	}
	if !looksLikeKey(key) {
		return usageError{errNotAKey}
	}
	sum := sha256.Sum256([]byte(key))
	_, err = fmt.Fprintln(env.stdout, hex.EncodeToString(sum[:]))
	return err
}

type checkKeyCmd struct {
	keyFlags
	policyFlags
	JSON bool `help:"Print one JSON line."`
}

// checkedKey describes a key and its owner.
type checkedKey struct {
	Kind      string   `json:"kind"` // caller or person
	Name      string   `json:"name"`
	Key       string   `json:"key,omitempty"`
	Expires   string   `json:"expires,omitempty"`
	Scopes    []string `json:"scopes,omitempty"`
	Upstreams []string `json:"upstreams,omitempty"`
	Methods   []string `json:"methods,omitempty"`
	Networks  []string `json:"networks,omitempty"`
}

// Run prints the owner of a key. An unknown key gives exit code 8, as it would on the server.
func (c checkKeyCmd) Run(env environment) error {
	key, err := c.read(env)
	if err != nil {
		return err
	}
	path, err := c.path(env)
	if err != nil {
		return err
	}
	config, unread, err := policy.LoadHashes(path, env.getenv)
	if err != nil {
		return usageError{err}
	}
	found, ok := checkKey(env, config, key)
	if !ok && len(unread) > 0 {
		return usageError{fmt.Errorf("cannot identify the key: the hashes in %s cannot be read here", strings.Join(unread, ", "))}
	}
	if !ok && !looksLikeKey(key) {
		return codedError{errNotAKey, exitNotAllowed}
	}
	if !ok {
		return codedError{errors.New("the key is not in this configuration, or has expired"), exitNotAllowed}
	}
	if c.JSON {
		return json.NewEncoder(env.stdout).Encode(found)
	}
	rows := [][]string{{found.Kind, found.Name}}
	for _, row := range [][2]string{
		{"key", found.Key},
		{"expires", found.Expires},
		{"scopes", strings.Join(found.Scopes, ", ")},
		{"upstreams", strings.Join(found.Upstreams, ", ")},
		{"methods", strings.Join(found.Methods, ", ")},
		{"networks", strings.Join(found.Networks, ", ")},
	} {
		if row[1] != "" {
			rows = append(rows, row[:])
		}
	}
	_, err = fmt.Fprint(env.stdout, stdoutStyle(env).Columns("", rows, nil))
	return err
}

func checkKey(env environment, config *policy.Config, key string) (checkedKey, bool) {
	if p, ok := config.PersonByKey(key, env.now()); ok {
		return checkedKey{Kind: "person", Name: p.Name}, true
	}
	caller, k, ok := config.CallerByKey(key, env.now())
	if !ok {
		return checkedKey{}, false
	}
	out := checkedKey{Kind: "caller", Name: caller.Name, Key: k.Name, Scopes: k.Scopes, Upstreams: k.Upstreams, Methods: k.Methods}
	if len(out.Scopes) == 0 { // a key without its own limits has all of its caller's rights
		out.Scopes = policy.Scopes()
	}
	if len(out.Upstreams) == 0 {
		out.Upstreams = caller.Upstreams
	}
	if !k.Expires.IsZero() {
		out.Expires = k.Expires.UTC().Format("2006-01-02T15:04:05Z")
	}
	for _, n := range k.Networks {
		out.Networks = append(out.Networks, n.String())
	}
	return out, true
}

type callbackKeyCmd struct{}

// Run generates a callback secret.
func (callbackKeyCmd) Run(env environment) error {
	return printSecret(env, setup.NewCallbackSecret())
}

type signingKeyCmd struct {
	JSON bool `help:"Print one JSON line."`
}

// Run generates a key pair.
func (c signingKeyCmd) Run(env environment) error {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return fmt.Errorf("generate a key: %w", err)
	}
	secret, shown := "whsk_"+base64.StdEncoding.EncodeToString(private), "whpk_"+base64.StdEncoding.EncodeToString(public)
	if c.JSON {
		return json.NewEncoder(env.stdout).Encode(map[string]string{"private": secret, "public": shown})
	}
	_, err = fmt.Fprintf(env.stdout, `private  %s
public   %s

Store the private key where only the service can read it, and add it to the configuration:

  signing: {keys: [file:/run/secrets/signing]}

Give each receiver the public key and its endpoint ID, which countersign callbacks list shows.
The public key is also published at /.well-known/jwks.json.
`, secret, shown)
	return err
}

type encryptionKeyCmd struct {
	Rotate string `help:"Print this keyset with a new primary key. The old keys still decrypt existing data." placeholder:"FILE" type:"path"`
}

// Help is shown below the flags.
func (encryptionKeyCmd) Help() string {
	return `Generates a keyset. With --rotate, adds a key to an existing one.

  countersign keys encryption > keyset.json

and in the configuration:  encryption: {keyset: file:/run/secrets/keyset.json}

Keep it apart from the database and its backups. If you lose the keyset, you lose the data.`
}

// Run generates or rotates a keyset.
func (c encryptionKeyCmd) Run(env environment) error {
	var text string
	var err error
	if c.Rotate == "" {
		text, err = envelope.NewKeyset()
	} else if text, err = readSmall(env, c.Rotate); err == nil {
		text, err = envelope.Rotate(text)
	}
	if err != nil {
		err = fmt.Errorf("generate a keyset: %w", err)
		if c.Rotate != "" {
			return usageError{err}
		}
		return err
	}
	return printSecret(env, text)
}

// printSecret prints a line. If standard output is a file, it first makes the file private.
func printSecret(env environment, text string) error {
	if file, ok := env.stdout.(*os.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			_ = file.Chmod(info.Mode().Perm() & 0o700) // only the owner can; doctor reports a file that stays open
		}
	}
	_, err := fmt.Fprintln(env.stdout, text)
	return err
}

type auditKeyCmd struct {
	Name string `help:"Name of the log: letters, digits and ._/- such as countersign.example.com/1. Auditors pin it together with the public key. Default: a unique name."`
	Dir  string `help:"Write the private keys to this directory, as event.key and checkpoint.key, readable by their owner only." placeholder:"DIR" type:"path"`
	JSON bool   `help:"Print one JSON line."`
}

// Help is shown below the flags.
func (auditKeyCmd) Help() string {
	return `Generates two key pairs. Every service process needs the event key. The checkpoint key signs the
whole log, and is best kept by a separate process under another account.

  countersign keys audit --name countersign.example.com/1 --dir /run/secrets

Give the public checkpoint key to your auditors through a separate channel. With it they can verify
the log without trusting the service or its database.`
}

// Run generates the event and checkpoint keys.
func (c auditKeyCmd) Run(env environment) error {
	c.Name = cmp.Or(c.Name, service.NewLogName())
	eventPrivate, eventPublic, err := audit.NewKey(c.Name + "/events")
	if err != nil {
		return usageError{err}
	}
	private, public, err := audit.NewKey(c.Name)
	if err != nil {
		return usageError{err}
	}
	if c.Dir != "" {
		first, second := filepath.Join(c.Dir, "event.key"), filepath.Join(c.Dir, "checkpoint.key")
		if err := writeNew(first, eventPrivate+"\n"); err != nil {
			return err
		}
		if err := writeNew(second, private+"\n"); err != nil {
			return errors.Join(err, os.Remove(first)) // a leftover file would block a retry
		}
		eventPrivate, private = "", ""
	}
	if c.JSON {
		return json.NewEncoder(env.stdout).Encode(map[string]string{
			"event_key": eventPrivate, "event_public": eventPublic, "checkpoint_key": private, "checkpoint_public": public,
		})
	}
	_, err = fmt.Fprintf(env.stdout, `events       private  %s
             public   %s
checkpoints  private  %s
             public   %s

Add the private keys to the configuration:

  audit: {event_key: file:/run/secrets/event.key, checkpoint_key: file:/run/secrets/checkpoint.key}

Auditors pin the public checkpoint key. It certifies the event key.
`, cmp.Or(eventPrivate, "in event.key"), eventPublic, cmp.Or(private, "in checkpoint.key"), public)
	return err
}

// writeNew creates a file that only its owner can read. It fails if the file exists.
func writeNew(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600) //nolint:gosec // the user names the directory
	if err != nil {
		return fmt.Errorf("write a key: %w", err)
	}
	fileowner.Inherit(path)
	_, err = f.WriteString(text)
	return errors.Join(err, f.Sync(), f.Close())
}
