package main

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var released = map[string]string{
	"db/db.go": `package db
type Store struct{ Name string; conn int }
func (*Store) Get(id string) (Ticket, error) { return Ticket{}, nil }
func Open() *Store { return nil }
type Ticket struct{ ID string }
type Outbox interface{ Put(Ticket) error }
type Page[T any] struct{ Items []T }
func (p Page[T]) First() T { return p.Items[0] }
const Limit = 10`,
	"api/api.go": `package api
import "m/db"
func List(*db.Store) db.Page[db.Ticket] { return db.Page[db.Ticket]{} }`,
}

// moved is the same API, with its types in an internal package behind aliases and embedding.
var moved = map[string]string{
	"db/internal/store/store.go": `package store
type Reader struct{}
func (*Reader) Get(id string) (Row, error) { return Row{}, nil }
type Row struct{ ID string }
type Outbox interface{ Put(Row) error }
type Page[T any] struct{ Items []T }
func (p Page[T]) First() T { return p.Items[0] }
const Limit = 10`,
	"db/db.go": `package db
import "m/db/internal/store"
type Store struct{ Name string; *store.Reader }
func Open() *Store { return nil }
type Ticket = store.Row
type Outbox = store.Outbox
type Page[T any] = store.Page[T]
const Limit = store.Limit`,
	"api/api.go": released["api/api.go"],
}

func TestIncompatibleChanges(t *testing.T) {
	old := writeModule(t, released)
	for name, c := range map[string]struct{ from, to, want string }{
		"AcceptsMove":            {},
		"RemovedFunction":        {"func Open", "func open", "db.Open: removed"},
		"RemovedEmbeddedMethod":  {") Get(", ") get(", "(*db.Store).Get: removed"},
		"ChangedEmbeddedMethod":  {"Get(id string)", "Get(id int)", "(*db.Store).Get: changed from"},
		"RemovedAliasedField":    {"ID string", "Key string", "db.Ticket.ID: removed"},
		"RemovedGenericMethod":   {") First(", ") first(", "First: removed"},
		"AddedInterfaceMethod":   {"Put(Row) error", "Put(Row) error; Flush()", "Flush: added"},
		"RemovedInterfaceMethod": {"Put(Row) error", "", "db.Outbox.Put: removed"},
		"CopiedInsteadOfAliased": {"Ticket = store.Row", "Ticket store.Row", "(*db.Store).Get: changed from"},
		"ChangedConstant":        {"Limit = 10", "Limit = 11", "db.Limit: value changed"},
	} {
		t.Run(name, func(t *testing.T) {
			files := maps.Clone(moved)
			for path, text := range files {
				files[path] = strings.Replace(text, c.from, c.to, 1)
			}
			got, err := incompatibleChanges(old, writeModule(t, files))
			if err != nil {
				t.Fatal(err)
			}
			if c.want == "" && len(got) > 0 {
				t.Errorf("got %q, want no change", got)
			}
			if c.want != "" && !slices.ContainsFunc(got, func(line string) bool { return strings.Contains(line, c.want) }) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func writeModule(t *testing.T, files map[string]string) string {
	t.Helper()
	tree := fstest.MapFS{"go.mod": {Data: []byte("module m\ngo 1.26\n")}}
	for path, text := range files {
		tree[path] = &fstest.MapFile{Data: []byte(text)}
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, tree); err != nil {
		t.Fatal(err)
	}
	return dir
}
