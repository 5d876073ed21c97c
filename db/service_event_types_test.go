package db_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// productSource is the Go code of the product.
type productSource struct {
	functions []*ast.FuncDecl
	// constants has the expression of each constant, by names such as audit.TypeNamed. packages has each function's package.
	constants map[string]constant
	packages  map[*ast.FuncDecl]string
	// writers has the position of the parameter typ in each function, and in each field that is a function.
	writers map[signature]int
}

type constant struct {
	inPackage string
	value     ast.Expr
}

type signature struct {
	name       string
	parameters int
}

func readProductSource(t *testing.T) *productSource {
	t.Helper()
	source := &productSource{constants: map[string]constant{}, packages: map[*ast.FuncDecl]string{}, writers: map[signature]int{}}
	require.NoError(t, filepath.WalkDir("..", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && slices.Contains([]string{".git", "bin", "out", "node_modules", "testdata", "test", "emulator"}, entry.Name()) {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err == nil {
			source.add(file)
		}
		return err
	}))
	return source
}

func (s *productSource) add(file *ast.File) {
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			s.functions = append(s.functions, n)
			s.packages[n] = file.Name.Name
			s.addWriter(n.Name.Name, n.Type)
		case *ast.Field:
			if kind, isFunction := n.Type.(*ast.FuncType); isFunction && len(n.Names) > 0 {
				s.addWriter(n.Names[0].Name, kind)
			}
		case *ast.ValueSpec:
			for i, value := range n.Values {
				s.constants[file.Name.Name+"."+n.Names[i].Name] = constant{file.Name.Name, value}
			}
		}
		return true
	})
}

func (s *productSource) addWriter(name string, kind *ast.FuncType) {
	var parameters []string
	for _, field := range kind.Params.List {
		for _, parameter := range field.Names {
			parameters = append(parameters, fmt.Sprint(parameter, " ", field.Type))
		}
	}
	if position := slices.Index(parameters, "typ string"); position >= 0 {
		s.writers[signature{name, len(parameters)}] = position
	}
}

var eventType = regexp.MustCompile(`^[a-z_]+\.[a-z_]+$`)

// typesIn returns the event types in some code of a package, also those behind constants.
func (s *productSource) typesIn(inPackage string, code ast.Node) (types []string) {
	follow := func(name string) {
		if c, known := s.constants[name]; known {
			types = append(types, s.typesIn(c.inPackage, c.value)...)
		}
	}
	ast.Inspect(code, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BasicLit:
			if text, err := strconv.Unquote(n.Value); err == nil && eventType.MatchString(text) {
				types = append(types, text)
			}
		case *ast.SelectorExpr:
			follow(fmt.Sprint(n.X, ".", n.Sel))
			return false
		case *ast.Ident:
			follow(inPackage + "." + n.Name)
		}
		return true
	})
	return types
}

func calleeName(call *ast.CallExpr) string {
	switch callee := call.Fun.(type) {
	case *ast.Ident:
		return callee.Name
	case *ast.SelectorExpr:
		return callee.Sel.Name
	}
	return ""
}

// serviceEventTypes finds the types of service event in the source. Every function that writes one takes it as the
// parameter typ.
func serviceEventTypes(t *testing.T) (types []string) {
	t.Helper()
	source := readProductSource(t)
	for _, f := range source.functions {
		for n := range ast.Preorder(f) {
			call, isCall := n.(*ast.CallExpr)
			if !isCall {
				continue
			}
			if position, writes := source.writers[signature{calleeName(call), len(call.Args)}]; writes {
				types = append(types, source.typesOfArgument(f, call.Args[position])...)
			}
		}
	}
	slices.Sort(types)
	return slices.Compact(types)
}

// typesOfArgument returns the types that an argument can have. For a variable, those are all that its function names.
// For a call, they are all that the called function names.
func (s *productSource) typesOfArgument(caller *ast.FuncDecl, argument ast.Expr) []string {
	types := s.typesIn(s.packages[caller], argument)
	if len(types) > 0 {
		return types
	}
	inner, computed := argument.(*ast.CallExpr)
	for _, f := range s.functions {
		if !computed && f == caller || computed && f.Name.Name == calleeName(inner) {
			types = append(types, s.typesIn(s.packages[f], f)...)
		}
	}
	return types
}
