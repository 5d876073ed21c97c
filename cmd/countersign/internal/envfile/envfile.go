// Package envfile reads and writes countersign.env, in the syntax that systemd and POSIX shells share.
package envfile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"countersign/db/pgadmin"
	"countersign/policy"
)

// Name is the file's name.
const Name = "countersign.env"

const maxSize = 1 << 20

var escape = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`")

// Line returns one assignment.
func Line(name, value string) string { return name + `="` + escape.Replace(value) + "\"\n" }

// PathFor returns the path of a configuration's env file: beside a file, or inside a directory.
func PathFor(config string) string {
	if info, err := os.Stat(config); err == nil && info.IsDir() { //nolint:gosec // the operator's own path
		return filepath.Join(config, Name)
	}
	return filepath.Join(filepath.Dir(config), Name)
}

// Env is the process's environment, extended by one reading of the file. It never changes.
type Env struct {
	// Problems lists the lines that shells and systemd read differently.
	Problems policy.Problems
	// Notes lists the reasons why the file, or a line of it, is not in effect.
	Notes policy.Problems
	// Stale means that the file has changed while this user could not read it, and that the change is not in effect.
	Stale bool

	path      string
	process   func(string) string
	variables map[string]variable
	modified  time.Time // the file's time when the variables were taken
	// inherited has the variables that the process got from the file, through systemd or a shell.
	inherited map[string]bool
}

// Open reads the file. A missing file has no variables. A variable of the process wins, unless it has the file's value:
// then it came from the file, and follows the file in [Env.Reread].
func Open(path string, process func(string) string) (*Env, error) {
	return (&Env{path: path, process: process, modified: Modified(path)}).Reread()
}

// Reread returns the environment with the file's current content.
func (e *Env) Reread() (*Env, error) {
	next := &Env{path: e.path, process: e.process, inherited: map[string]bool{}, modified: Modified(e.path)}
	text, err := read(e.path)
	switch {
	case errors.Is(err, fs.ErrPermission): // systemd may have read it as root
		next.Stale = !next.modified.Equal(e.modified)
		next.variables, next.inherited, next.modified = e.variables, e.inherited, e.modified
		next.Notes = policy.Problems{{File: e.path, Message: "this user may not read the file, so changes to it are not in effect", Hint: "make it readable, or restart the service"}}
		return next, nil
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	next.variables = parse(text, func(line int, d difference) {
		next.Problems = append(next.Problems, policy.Problem{File: e.path, Line: line, Column: 1, Message: d.message, Hint: d.hint})
	})
	maps.Copy(next.inherited, e.inherited)
	for _, name := range slices.Sorted(maps.Keys(next.variables)) {
		v, set := next.variables[name], e.process(name)
		if v.replaces > 0 {
			next.Notes = append(next.Notes, next.At(name, fmt.Sprintf("this line replaces the value of line %d", v.replaces), "remove one of them"))
		}
		more, same := strings.CutPrefix(e.locate(set), e.locate(v.value))
		switch {
		case set == "" || next.inherited[name]:
		case same && (more == "" || more == "\r" || v.comment != "" && strings.TrimSpace(more) == v.comment):
			next.inherited[name] = true
		default:
			next.Stale = e.Stale // the process may have the value from before the change
			next.Notes = append(next.Notes, next.At(name, "the process's environment has another value, so this line is not in effect", "unset the variable, and restart"))
		}
	}
	return next, nil
}

// Getenv returns a variable's value, or "".
func (e *Env) Getenv(name string) string {
	if e.inherited[name] {
		return e.locate(e.variables[name].value)
	}
	return e.locate(cmp.Or(e.process(name), e.variables[name].value))
}

// locate finds the certificates of a database URL beside the file, so that they move with the folder.
func (e *Env) locate(value string) string { return pgadmin.LocateFiles(value, filepath.Dir(e.path)) }

// At returns a problem at the line that assigns a variable. Its Line is 0 if there is none.
func (e *Env) At(name, message, hint string) policy.Problem {
	return policy.Problem{File: e.path, Line: e.variables[name].line, Column: 1, Message: name + ": " + message, Hint: hint}
}

// ChangedSince lists the variables of either reading that have another value now, sorted.
func (e *Env) ChangedSince(before *Env) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(e.variables)), maps.Keys(before.variables))
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return e.Getenv(name) == before.Getenv(name) })
}

// Modified returns when a file was last written, or the zero time. That needs no permission to read it.
func Modified(path string) time.Time {
	if info, err := os.Stat(path); err == nil { //nolint:gosec // the operator's own path
		return info.ModTime()
	}
	return time.Time{}
}

func read(path string) (string, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { //nolint:gosec // beside the operator's configuration
		return "", fmt.Errorf("%s is not a regular file", path) // a pipe could block forever
	}
	file, err := os.Open(path) //nolint:gosec // likewise
	if err != nil {
		return "", err
	}
	defer file.Close() //nolint:errcheck // only read
	text, err := io.ReadAll(io.LimitReader(file, maxSize+1))
	if len(text) > maxSize {
		return "", fmt.Errorf("%s is larger than 1 MiB", path)
	}
	return string(text), err
}
