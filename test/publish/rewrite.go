package main

import (
	"bytes"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const localModule = "countersign"

// modulePath accepts a hosting address as it is copied from a browser.
func modulePath(address string) string {
	return strings.TrimSuffix(strings.TrimPrefix(address, "https://"), "/")
}

var (
	moduleLine = regexp.MustCompile(`(?m)^module ` + localModule + `$`)
	// documentedImport matches the imports in the manual's Go examples.
	documentedImport = regexp.MustCompile(`"` + localModule + `(/(?:client|audit|policy|approvals)")`)
)

// rewriteTree changes the module path in go.mod, in imports and in the manual's examples.
func rewriteTree(dir, path string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // each file is closed after it is written
	return fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || name != "go.mod" && filepath.Ext(name) != ".go" && filepath.Ext(name) != ".md" {
			return err
		}
		text, err := root.ReadFile(name)
		if err != nil {
			return err
		}
		switch filepath.Ext(name) {
		case ".mod":
			text = moduleLine.ReplaceAllLiteral(text, []byte("module "+path))
		case ".md":
			text = documentedImport.ReplaceAll(text, []byte(`"`+path+"$1"))
		default:
			if text, err = rewriteImports(name, text, path); err != nil {
				return err
			}
		}
		return root.WriteFile(name, text, 0o600)
	})
}

// rewriteImports changes only import declarations. Other strings that start with "countersign/" name advisory locks
// and signed formats, which must stay the same.
func rewriteImports(name string, source []byte, path string) ([]byte, error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, source, parser.ImportsOnly)
	if err != nil {
		return nil, err
	}
	source = bytes.Clone(source)
	for _, spec := range slices.Backward(file.Imports) {
		imported, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return nil, err
		}
		if imported == localModule || strings.HasPrefix(imported, localModule+"/") {
			start := files.Position(spec.Path.Pos()).Offset + len(`"`)
			source = slices.Replace(source, start, start+len(localModule), []byte(path)...)
		}
	}
	return source, nil
}
