// Command apicheck prints the incompatible changes between the exported Go APIs of two source
// trees, one per line. It is a separate module to keep apidiff out of the product's go.mod.
//
//	apicheck OLD_DIR NEW_DIR
package main

import (
	"errors"
	"fmt"
	"go/types"
	"os"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: apicheck OLD_DIR NEW_DIR")
		os.Exit(2)
	}
	changes, err := incompatibleChanges(os.Args[1], os.Args[2])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	for _, change := range changes {
		fmt.Println(change)
	}
}

func incompatibleChanges(oldDir, newDir string) ([]string, error) {
	before, err := load(oldDir)
	if err != nil {
		return nil, err
	}
	after, err := load(newDir)
	if err != nil {
		return nil, err
	}
	var changes []string
	for _, change := range apidiff.Changes(before, after).Changes {
		if !change.Compatible {
			changes = append(changes, strings.ReplaceAll(change.Message, exportedPrefix, ""))
		}
	}
	return changes, nil
}

// load returns the importable packages of the module in dir, merged into one package.
func load(dir string) (*types.Package, error) {
	module, paths, err := importable(dir)
	if err != nil {
		return nil, err
	}
	loaded, err := packages.Load(&packages.Config{Dir: dir, Mode: packages.NeedName | packages.NeedTypes}, paths...)
	if err != nil {
		return nil, err
	}
	if packages.PrintErrors(loaded) > 0 {
		return nil, fmt.Errorf("%s does not compile", dir)
	}
	m := newMerger(module)
	for _, p := range loaded {
		m.add(p.Types)
	}
	return m.merged, nil
}

// importable lists the packages that another module can import.
func importable(dir string) (module string, paths []string, err error) {
	listed, err := packages.Load(&packages.Config{Dir: dir, Mode: packages.NeedName | packages.NeedModule}, "./...")
	if err != nil {
		return "", nil, err
	}
	for _, p := range listed {
		if p.Module != nil && p.Name != "main" && !isInternal(p.PkgPath) {
			module, paths = p.Module.Path, append(paths, p.PkgPath)
		}
	}
	if len(paths) == 0 {
		return "", nil, errors.New("no importable package in " + dir)
	}
	return module, paths, nil
}

func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }
