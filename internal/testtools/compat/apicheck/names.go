package main

import (
	"go/types"
	"slices"
	"strings"
)

// exportedNames lists what another module can name in a merged package: top-level names, and their fields and methods.
// It leaves out the packages in except, and the members of those packages' types.
func exportedNames(merged *types.Package, except []string) []string {
	excepted := map[types.Type]bool{}
	var objects []types.Object
	for _, name := range merged.Scope().Names() {
		obj := merged.Scope().Lookup(name)
		qualified, exported := strings.CutPrefix(name, exportedPrefix)
		path, _, _ := strings.Cut(qualified, ".")
		switch {
		case !exported:
		case slices.Contains(except, path):
			if _, isType := obj.(*types.TypeName); isType {
				excepted[obj.Type()] = true
			}
		default:
			objects = append(objects, obj)
		}
	}
	var names []string
	for _, obj := range objects {
		name := strings.TrimPrefix(obj.Name(), exportedPrefix)
		names = append(names, name)
		if _, isType := obj.(*types.TypeName); !isType || excepted[obj.Type()] {
			continue
		}
		for _, member := range members(obj.Type()) {
			names = append(names, name+"."+member)
		}
	}
	return names
}

// members lists the exported methods and fields of a type, including promoted ones.
func members(t types.Type) []string {
	receiver := t
	if !types.IsInterface(t) {
		receiver = types.NewPointer(t)
	}
	var names []string
	for method := range types.NewMethodSet(receiver).Methods() {
		if method.Obj().Exported() {
			names = append(names, method.Obj().Name())
		}
	}
	return append(names, fields(t, map[types.Type]bool{})...)
}

// fields lists the exported fields of a struct. An embedded type counts only with its own fields.
func fields(t types.Type, seen map[types.Type]bool) (names []string) {
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem()
	}
	structure, ok := t.Underlying().(*types.Struct)
	if !ok || seen[t] {
		return nil
	}
	seen[t] = true
	for field := range structure.Fields() {
		switch {
		case field.Embedded():
			names = append(names, fields(field.Type(), seen)...)
		case field.Exported():
			names = append(names, field.Name())
		}
	}
	return names
}
