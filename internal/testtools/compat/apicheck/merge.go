package main

import (
	"go/token"
	"go/types"
	"iter"
	"strings"
)

// exportedPrefix makes a qualified name such as "db.Store" count as exported. Reports omit it.
const exportedPrefix = "X:"

// merger copies the declarations of a module's packages into one package.
//
// apidiff follows a type alias only within a package. It reports `type Store = store.Store` as a
// changed type, and does not look at the fields and methods behind it. In a merged package the
// same move is a rename behind an alias, which apidiff accepts and checks in full.
type merger struct {
	module string
	merged *types.Package
	copies map[*types.TypeName]types.Type
}

func newMerger(module string) *merger {
	return &merger{module: module, merged: types.NewPackage(module, "merged"), copies: map[*types.TypeName]types.Type{}}
}

// add declares the exported names of p in the merged package.
func (m *merger) add(p *types.Package) {
	for _, name := range p.Scope().Names() {
		if obj := p.Scope().Lookup(name); obj.Exported() {
			m.merged.Scope().Insert(m.object(obj))
		}
	}
}

func (m *merger) object(obj types.Object) types.Object {
	name, typ := m.name(obj), m.typ(obj.Type())
	switch obj := obj.(type) {
	case *types.Const:
		return types.NewConst(token.NoPos, m.merged, name, typ, obj.Val())
	case *types.Func:
		return types.NewFunc(token.NoPos, m.merged, name, typ.(*types.Signature))
	case *types.TypeName:
		alias, ok := obj.Type().(*types.Alias)
		if !ok {
			return typ.(*types.Named).Obj()
		}
		if target, ok := typ.(*types.Named); ok && alias.TypeParams().Len() > 0 {
			typ = target.Origin() // a generic alias stands for the generic type, not for one instance
		}
		return types.NewTypeName(token.NoPos, m.merged, name, typ)
	default:
		return types.NewVar(token.NoPos, m.merged, name, typ)
	}
}

// name qualifies a top-level name with its package. It is exported only if another module can use it.
func (m *merger) name(obj types.Object) string {
	name := strings.TrimPrefix(obj.Pkg().Path(), m.module+"/") + "." + obj.Name()
	if obj.Exported() && !isInternal(obj.Pkg().Path()) {
		return exportedPrefix + name
	}
	return name
}

// pkg maps the module's packages to the merged one and leaves others alone.
func (m *merger) pkg(p *types.Package) *types.Package {
	if p != nil && strings.HasPrefix(p.Path()+"/", m.module+"/") {
		return m.merged
	}
	return p
}

func (m *merger) typ(t types.Type) types.Type {
	switch t := types.Unalias(t).(type) {
	case *types.Pointer:
		return types.NewPointer(m.typ(t.Elem()))
	case *types.Slice:
		return types.NewSlice(m.typ(t.Elem()))
	case *types.Array:
		return types.NewArray(m.typ(t.Elem()), t.Len())
	case *types.Map:
		return types.NewMap(m.typ(t.Key()), m.typ(t.Elem()))
	case *types.Chan:
		return types.NewChan(t.Dir(), m.typ(t.Elem()))
	case *types.Struct:
		return types.NewStruct(mapAll(t.Fields(), m.field), nil)
	case *types.Interface:
		return types.NewInterfaceType(mapAll(t.ExplicitMethods(), m.method), mapAll(t.EmbeddedTypes(), m.typ))
	case *types.Signature:
		return m.signature(t)
	case *types.TypeParam:
		return m.typeParam(t)
	case *types.Named:
		return m.named(t)
	default:
		return t
	}
}

func (m *merger) named(t *types.Named) types.Type {
	if t.Origin() != t {
		instance, _ := types.Instantiate(nil, m.named(t.Origin()), mapAll(t.TypeArgs().Types(), m.typ), false) // fails only when asked to validate
		return instance
	}
	if m.pkg(t.Obj().Pkg()) != m.merged {
		return t
	}
	if done, ok := m.copies[t.Obj()]; ok {
		return done
	}
	named := types.NewNamed(types.NewTypeName(token.NoPos, m.merged, m.name(t.Obj()), nil), nil, nil)
	m.copies[t.Obj()] = named
	named.SetTypeParams(mapAll(t.TypeParams().TypeParams(), m.typeParam))
	named.SetUnderlying(m.typ(t.Underlying()))
	for method := range t.Methods() {
		named.AddMethod(m.method(method))
	}
	return named
}

func (m *merger) typeParam(t *types.TypeParam) *types.TypeParam {
	if done, ok := m.copies[t.Obj()]; ok {
		return done.(*types.TypeParam)
	}
	param := types.NewTypeParam(types.NewTypeName(token.NoPos, m.merged, t.Obj().Name(), nil), nil)
	m.copies[t.Obj()] = param
	param.SetConstraint(m.typ(t.Constraint()))
	return param
}

func (m *merger) signature(s *types.Signature) *types.Signature {
	var recv *types.Var
	if s.Recv() != nil {
		// An interface literal is the receiver of its own methods. Copying it here would never end.
		if _, literal := s.Recv().Type().(*types.Interface); !literal {
			recv = m.param(s.Recv())
		}
	}
	return types.NewSignatureType(recv,
		mapAll(s.RecvTypeParams().TypeParams(), m.typeParam), mapAll(s.TypeParams().TypeParams(), m.typeParam),
		types.NewTuple(mapAll(s.Params().Variables(), m.param)...), types.NewTuple(mapAll(s.Results().Variables(), m.param)...),
		s.Variadic())
}

func (m *merger) method(f *types.Func) *types.Func {
	return types.NewFunc(token.NoPos, m.pkg(f.Pkg()), f.Name(), m.signature(f.Signature()))
}

func (m *merger) field(v *types.Var) *types.Var {
	return types.NewField(token.NoPos, m.pkg(v.Pkg()), v.Name(), m.typ(v.Type()), v.Embedded())
}

func (m *merger) param(v *types.Var) *types.Var {
	return types.NewParam(token.NoPos, m.merged, "", m.typ(v.Type()))
}

func mapAll[T any](all iter.Seq[T], f func(T) T) (mapped []T) {
	for v := range all {
		mapped = append(mapped, f(v))
	}
	return mapped
}
