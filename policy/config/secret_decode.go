package config

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"unicode"

	"github.com/goccy/go-yaml/ast"

	"countersign/internal/text/lenient"
	"countersign/policy/yamlfile"
)

// maxSecret bounds a secret, in bytes.
const maxSecret = 64 << 10

// Secret decodes a reference and resolves it. Check, which may be nil, checks the value;
// its error must not repeat it.
func (d *Decoder) Secret(dst *Secret, check func(string) error) yamlfile.Field {
	return func(n ast.Node) {
		text, ok := n.(*ast.StringNode)
		if !ok {
			d.WrongType(n, "a secret must be a reference (env:NAME or file:PATH)")
			return
		}
		ref := text.Value
		if !strings.HasPrefix(ref, "env:") && !strings.HasPrefix(ref, "file:") {
			d.Problem(d.At(n), "write env:NAME or file:PATH", "a secret must not be written in the configuration")
			return
		}
		value, err := d.Resolve(ref)
		if err == nil && check != nil && !d.NoSecrets {
			if err = check(value); err != nil {
				err = fmt.Errorf("what %s holds %w", ref, err)
			}
		}
		if err != nil {
			d.Problem(d.At(n), "", "%s", err)
			return
		}
		*dst = NewSecret(value, ref)
	}
}

// maxArguments bounds the words of a reference to a program.
const maxArguments = 16

// SecretOrProgram decodes a reference, or a program that prints the value when needed. It checks that the program
// exists, so that a typo is found before the first call, but does not run it.
func (d *Decoder) SecretOrProgram(dst *Secret, check func(string) error) yamlfile.Field {
	return func(n ast.Node) {
		text, ok := n.(*ast.StringNode)
		if !ok || !strings.HasPrefix(text.Value, yamlfile.ExecPrefix) {
			d.Secret(dst, check)(n)
			return
		}
		s := Secret{ref: text.Value}
		if err := d.checkProgram(s); err != nil {
			d.Problem(d.At(n), `write "exec:/path/to/program arguments"`, "%s", err)
			return
		}
		*dst = s
	}
}

// PassEnv gives a program the named variables, with the values that env: references would have.
func (d *Decoder) PassEnv(program *Secret, names []yamlfile.Word) {
	var env []string
	for _, name := range names {
		if !yamlfile.EnvName.MatchString(name.Text) { // it is not repeated, because it may contain a value
			d.Problem(name.At, "set the value in the environment, or in countersign.env", "env takes only the names of variables")
			continue
		}
		if d.NoSecrets {
			continue
		}
		value, err := d.Resolve("env:" + name.Text)
		if err != nil {
			d.Problem(name.At, "", "%s", err)
			continue
		}
		env = append(env, name.Text+"="+value)
	}
	if env != nil {
		program.env = &env
	}
}

// checkProgram says what is wrong with a program, without repeating its arguments.
func (d *Decoder) checkProgram(s Secret) error {
	argv, _ := s.Exec()
	switch {
	case len(argv) == 0 || !filepath.IsAbs(argv[0]):
		return errors.New("exec: must be followed by the absolute path of a program")
	case len(argv) > maxArguments:
		return fmt.Errorf("exec: has %d words, at most %d are allowed", len(argv), maxArguments)
	case strings.ContainsFunc(s.ref, unicode.IsControl) || len(s.ref) > yamlfile.MaxText:
		return errors.New("exec: has a control character, or is too long")
	case d.NoSecrets:
		return nil
	}
	info, err := os.Stat(argv[0])
	if err != nil || !info.Mode().IsRegular() {
		return fmt.Errorf("the program %s cannot be run: %s", argv[0], FileReason(err))
	}
	if info.Mode().Perm()&0o111 == 0 {
		return fmt.Errorf("the program %s cannot be run: it is not executable", argv[0])
	}
	return nil
}

// Resolve returns what a reference names. Its errors name the reference only when it is
// well formed, since otherwise it may be the secret itself.
func (d *Decoder) Resolve(ref string) (string, error) {
	if name, ok := strings.CutPrefix(ref, "env:"); ok {
		if !yamlfile.EnvName.MatchString(name) {
			return "", errors.New("env: must be followed by the name of an environment variable")
		}
		value := d.Getenv(name)
		if line := yamlfile.SecretText(value); !strings.Contains(line, "\n") { // a PEM block keeps its last line end
			value = line
		}
		if value == "" {
			return "", fmt.Errorf("the environment variable of %s is not set or empty", ref)
		}
		if len(value) > maxSecret {
			return "", fmt.Errorf("what %s holds is larger than %s", ref, yamlfile.FormatSize(maxSecret))
		}
		return value, nil
	}
	path := strings.TrimPrefix(ref, "file:")
	if path == "" {
		return "", errors.New("file: must be followed by a path")
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(d.Src.Dir(), path)
	}
	d.Files = append(d.Files, path)
	return readSecret(ref, path)
}

func readSecret(ref, path string) (string, error) {
	// A pipe or device could block the load for ever.
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return "", fmt.Errorf("the file of %s cannot be read: %s", ref, FileReason(err))
	}
	f, err := os.Open(path) //nolint:gosec // the operator names the file
	if err != nil {
		return "", fmt.Errorf("the file of %s cannot be read: %s", ref, FileReason(err))
	}
	defer func() { _ = f.Close() }() // nothing was written
	content, err := io.ReadAll(io.LimitReader(f, maxSecret+1))
	value := yamlfile.SecretText(string(lenient.UTF8(content)))
	switch {
	case err != nil:
		return "", fmt.Errorf("the file of %s cannot be read: %s", ref, FileReason(err))
	case len(content) > maxSecret:
		return "", fmt.Errorf("the file of %s is larger than %s", ref, yamlfile.FormatSize(maxSecret))
	case value == "":
		return "", fmt.Errorf("the file of %s is empty", ref)
	}
	return value, nil
}

// FileReason returns the cause of a file error without the path, which the message already has.
func FileReason(err error) string {
	var path *os.PathError
	switch {
	case err == nil:
		return "not a regular file"
	case errors.As(err, &path):
		return path.Err.Error()
	}
	return err.Error()
}

// secrets decodes a list of at most so many references.
func (d *Decoder) secrets(what string, dst *[]Secret, most int, check func(string) error) yamlfile.Field {
	return func(n ast.Node) {
		d.List(what, func(item ast.Node) {
			var s Secret
			d.Secret(&s, check)(item)
			if s.IsZero() {
				return
			}
			for _, before := range *dst {
				if before.ref == s.ref {
					d.Problem(d.At(item), "", "%s has %s twice", what, s.ref)
				}
			}
			*dst = append(*dst, s)
		})(n)
		if seq, ok := n.(*ast.SequenceNode); ok && len(seq.Values) > most {
			d.Problem(d.At(n), "", "%s has %d items, at most %d are allowed", what, len(seq.Values), most)
		}
	}
}

// HeaderSafe accepts a valid header value.
func HeaderSafe(value string) error {
	if strings.TrimSpace(value) != value {
		return errors.New("has spaces around it")
	}
	for i := range len(value) {
		if value[i] < ' ' || value[i] > '~' {
			return errors.New("has a character that is not allowed in a header")
		}
	}
	return nil
}

// Authorities accepts one or more certificates in PEM.
func Authorities(value string) error {
	if !x509.NewCertPool().AppendCertsFromPEM([]byte(value)) {
		return errors.New("is not a PEM certificate")
	}
	return nil
}
