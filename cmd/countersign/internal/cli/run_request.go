package cli

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"countersign/approvals"
	"countersign/client"
	"countersign/internal/call/display"
)

// arguments is a command line.
type arguments []string

// Decode keeps each word as it is. kong's own decoder replaces bytes that are not UTF-8.
func (a *arguments) Decode(ctx *kong.DecodeContext) error {
	for _, token := range ctx.Scan.PopWhile(kong.Token.IsValue) {
		*a = append(*a, fmt.Sprint(token.Value))
	}
	return nil
}

// newRequest returns what the approvers are asked. It has neither the caller's key nor the values of --redact.
func (g *gatedCommand) newRequest() (r client.RunRequest, err error) {
	r = client.RunRequest{
		Name: g.Name, Justification: g.hide(g.Justification), OnBehalfOf: string(g.OnBehalfOf), CallbackURL: g.Callback,
		IdempotencyKey: string(g.IdempotencyKey),
	}
	if r.Metadata, err = pairs("--metadata", g.Metadata); err != nil {
		return r, err
	}
	for name, value := range r.Metadata {
		r.Metadata[name] = g.hide(value)
	}
	for _, name := range g.File {
		sum, err := hashFile(name)
		if err != nil {
			return r, fmt.Errorf("--file: %w", err)
		}
		r.Files = append(r.Files, client.RunFile{Name: name, SHA256: sum})
	}
	if g.Show != "" {
		if r.Show, err = readUpTo(g.env, g.Show, approvals.MaxBody); err != nil {
			return r, fmt.Errorf("--show: %w", err)
		}
	}
	r.Show = g.hide(r.Show)
	for _, word := range g.Command {
		r.Command = append(r.Command, g.hide(word))
	}
	return r, nil
}

// hide removes the caller's key and the values of --redact from a text for the server.
func (g *gatedCommand) hide(text string) string {
	return strings.ToValidUTF8(redact(replaceKey([]string{text}, g.callerKey, "$COUNTERSIGN_KEY")[0], g.Redact), "\uFFFD")
}

// redact replaces every occurrence of the secrets, also where they overlap.
func redact(text string, secrets []string) string {
	hidden := make([]bool, len(text))
	for _, secret := range secrets {
		for at := 0; secret != ""; at++ {
			n := strings.Index(text[at:], secret)
			if n < 0 {
				break
			}
			at += n
			for i := range len(secret) {
				hidden[at+i] = true
			}
		}
	}
	var b strings.Builder
	for i := range len(text) {
		switch {
		case !hidden[i]:
			b.WriteByte(text[i])
		case i == 0 || !hidden[i-1]:
			b.WriteString(display.Marker)
		}
	}
	return b.String()
}

// shortestKey is the length below which a key could be part of an unrelated word.
const shortestKey = 16

// replaceKey returns texts with another value in place of the caller's key. A shell has already copied that key into
// variables such as AWS_ACCESS_KEY_ID.
func replaceKey(texts []string, key, with string) []string {
	out := slices.Clone(texts)
	for i, text := range out {
		if len(key) >= shortestKey {
			out[i] = strings.ReplaceAll(text, key, with)
		}
	}
	return out
}

func hashFile(name string) (string, error) {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return "", fmt.Errorf("%s is not a regular file", name)
	}
	file, err := os.Open(name) //nolint:gosec // the user names the file
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }() // nothing was written
	sum := sha256.New()
	if _, err := io.Copy(sum, file); err != nil {
		return "", err
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}

// changedFileError means that a file no longer has the hash that was approved.
type changedFileError struct{ error }

func checkFiles(files []client.RunFile) error {
	for _, f := range files {
		sum, err := hashFile(f.Name)
		if err != nil {
			return changedFileError{err}
		}
		if sum != f.SHA256 {
			return changedFileError{fmt.Errorf("%s has changed since approval was requested", f.Name)}
		}
	}
	return nil
}
