package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"strconv"
)

// mutant is one change of one file: the bytes between two places are replaced.
type mutant struct {
	file     string
	src      []byte // of the file
	line     int
	from, to int
	by       string
	was      string
	in       *function // nil outside of functions
}

// function is where a function's body lies, without its braces.
type function struct {
	from, to int
	returns  bool
}

// swaps are what an operator is replaced by. Each is tried by itself.
var swaps = map[token.Token][]token.Token{
	token.EQL: {token.NEQ}, token.NEQ: {token.EQL},
	token.LSS: {token.LEQ, token.GEQ}, token.LEQ: {token.LSS, token.GTR},
	token.GTR: {token.GEQ, token.LEQ}, token.GEQ: {token.GTR, token.LSS},
	token.LAND: {token.LOR}, token.LOR: {token.LAND},
	token.ADD: {token.SUB}, token.SUB: {token.ADD}, token.MUL: {token.QUO}, token.QUO: {token.MUL},
}

// finder collects the mutants of a file.
type finder struct {
	path string
	src  []byte
	set  *token.FileSet
	in   *function
	out  []mutant
}

// mutants lists all changes that there are to a file: operators are swapped, conditions never hold or
// always, a case is never taken, a negation is dropped, true is false, a number is one more, a constant ten
// times as large or another text, an error is not returned, and a statement that assigns or calls is left out.
func mutants(path string) ([]mutant, error) {
	src, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, path, src, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	f := &finder{path: path, src: src, set: set}
	for _, d := range file.Decls {
		f.in = nil
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil {
			f.in = &function{from: f.at(fn.Body.Lbrace + 1), to: f.at(fn.Body.Rbrace), returns: fn.Type.Results != nil}
			f.errors(fn.Type, fn.Body)
			ast.Inspect(fn.Body, f.visit) // a number in its signature is part of a type
			continue
		}
		ast.Inspect(d, f.visit)
	}
	return f.out, nil
}

func (f *finder) at(p token.Pos) int { return f.set.Position(p).Offset }

func (f *finder) text(n ast.Node) string { return string(f.src[f.at(n.Pos()):f.at(n.End())]) }

func (f *finder) change(from, to token.Pos, by string) {
	a, b := f.at(from), f.at(to)
	f.out = append(f.out, mutant{file: f.path, src: f.src, line: f.set.Position(from).Line, from: a, to: b, by: by, was: string(f.src[a:b]), in: f.in})
}

func (f *finder) replace(n ast.Node, by string) { f.change(n.Pos(), n.End(), by) }

func (f *finder) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GenDecl:
		if n.Tok == token.CONST {
			f.constants(n)
		}
		return n.Tok == token.VAR // types are no decisions
	case *ast.BinaryExpr:
		for _, by := range swaps[n.Op] {
			f.change(n.OpPos, n.OpPos+token.Pos(len(n.Op.String())), by.String())
		}
	case *ast.UnaryExpr:
		if n.Op == token.NOT {
			f.change(n.OpPos, n.OpPos+1, "")
		}
	case *ast.Ident:
		if by := map[string]string{"true": "false", "false": "true"}[n.Name]; by != "" {
			f.replace(n, by)
		}
	case *ast.BasicLit:
		if n.Kind == token.INT {
			f.replace(n, "("+n.Value+" + 1)")
		}
	case *ast.CallExpr:
		if name, ok := n.Fun.(*ast.Ident); ok && name.Name == "make" {
			return false // room that is too much or too little is no mistake
		}
	case *ast.FuncLit:
		f.errors(n.Type, n.Body)
	case ast.Stmt:
		f.statement(n)
	}
	return true
}

func (f *finder) statement(s ast.Stmt) {
	switch s := s.(type) {
	case *ast.IfStmt:
		f.replace(s.Cond, "false && ("+f.text(s.Cond)+")")
		f.replace(s.Cond, "true || ("+f.text(s.Cond)+")")
	case *ast.SwitchStmt:
		for _, c := range s.Body.List {
			if c, ok := c.(*ast.CaseClause); ok && s.Tag == nil && len(c.List) == 1 {
				f.replace(c.List[0], "false && ("+f.text(c.List[0])+")")
			}
		}
	case *ast.AssignStmt:
		if s.Tok != token.DEFINE {
			f.replace(s, "")
		}
	case *ast.ExprStmt, *ast.IncDecStmt:
		f.replace(s, "")
	}
}

// constants changes what constants are: texts to another, numbers to ten times as many.
func (f *finder) constants(d *ast.GenDecl) {
	for _, s := range d.Specs {
		for _, v := range s.(*ast.ValueSpec).Values {
			kinds := map[token.Token]bool{}
			ast.Inspect(v, func(n ast.Node) bool {
				if one, ok := n.(*ast.BasicLit); ok {
					kinds[one.Kind] = true
				}
				return true
			})
			switch {
			case kinds[token.STRING]:
				f.replace(v, strconv.Quote("another"))
			case kinds[token.INT]:
				f.replace(v, "10 * ("+f.text(v)+")")
			}
		}
	}
}

// errors has a function return no error where it does. Functions in it are looked at by themselves.
func (f *finder) errors(t *ast.FuncType, body *ast.BlockStmt) {
	if t.Results == nil {
		return
	}
	last := t.Results.List[len(t.Results.List)-1]
	if name, ok := last.Type.(*ast.Ident); !ok || name.Name != "error" {
		return
	}
	ast.Inspect(body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ReturnStmt:
			if last := len(n.Results) - 1; last == t.Results.NumFields()-1 && f.text(n.Results[last]) != "nil" {
				f.replace(n.Results[last], "nil")
			}
		case *ast.IfStmt:
			return f.text(n.Cond) != "err != nil" // that this never holds is the same mistake
		case *ast.FuncLit:
			return false
		}
		return true
	})
}
