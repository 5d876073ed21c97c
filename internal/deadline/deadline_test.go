package deadline_test

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/deadline"
)

//nolint:paralleltest // it changes the deadlines of the whole process
func TestDeadlinesAreStretchedUnlessATestAsksForTheRealOnes(t *testing.T) {
	t.Run("Exact", func(t *testing.T) {
		deadline.Exact(t)
		require.Equal(t, time.Second, deadline.Of(time.Second))
	})
	require.Greater(t, deadline.Of(time.Second), time.Second)
}

// notTheService lists the folders whose timeouts need no stretching.
var notTheService = []string{"../../client", "../../examples", "../../bin", "../../db/dbtest", "../../test"}

func TestE2ENoShortTimeoutBypassesThePackage(t *testing.T) {
	t.Parallel()
	files, packages := token.NewFileSet(), map[string][]*ast.File{}
	require.NoError(t, filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains(notTheService, filepath.ToSlash(path)):
			return filepath.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		packages[filepath.Dir(path)] = append(packages[filepath.Dir(path)], file)
		return err
	}))
	require.Greater(t, len(packages), 50)
	var bypasses []string
	for _, sources := range packages {
		bypasses = append(bypasses, shortTimeouts(files, sources)...)
	}
	require.Empty(t, bypasses, "pass these timeouts through deadline.Of")

	sample, err := parser.ParseFile(files, "sample.go", `package p; import "time"; const d = 2 * time.Second
		func f() { context.WithTimeout(nil, d); context.WithTimeout(nil, 10*d) }`, 0)
	require.NoError(t, err)
	require.Len(t, shortTimeouts(files, []*ast.File{sample}), 1, "the check finds a bypass")
}

// shortTimeouts lists the calls of context.WithTimeout in a package that have a constant of 5 s or less. A
// constant named …Interval or …After is the period of a loop, and no deadline.
func shortTimeouts(files *token.FileSet, sources []*ast.File) (found []string) {
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	config := types.Config{Importer: onlyTime{files}, Error: func(error) {}}
	_, _ = config.Check("", files, sources, info) // it evaluates the constants although imports are missing
	for _, source := range sources {
		for node := range ast.Preorder(source) {
			call, ok := node.(*ast.CallExpr)
			if !ok || types.ExprString(call.Fun) != "context.WithTimeout" {
				continue
			}
			value, name := info.Types[call.Args[1]].Value, types.ExprString(call.Args[1])
			isPeriod := strings.HasSuffix(name, "Interval") || strings.HasSuffix(name, "After")
			if value != nil && !isPeriod && constant.Compare(value, token.LEQ, constant.MakeInt64(int64(5*time.Second))) {
				found = append(found, files.Position(call.Pos()).String())
			}
		}
	}
	return found
}

// onlyTime imports the units of package time, and nothing else. Real imports would take minutes.
type onlyTime struct{ files *token.FileSet }

func (o onlyTime) Import(path string) (*types.Package, error) {
	if path != "time" {
		return nil, fs.ErrNotExist
	}
	source, err := parser.ParseFile(o.files, "time.go", `package time; type Duration int64
		const (Millisecond Duration = 1e6; Second = 1000 * Millisecond; Minute = 60 * Second; Hour = 60 * Minute)`, 0)
	if err != nil {
		return nil, err
	}
	return new(types.Config).Check(path, o.files, []*ast.File{source}, nil)
}
