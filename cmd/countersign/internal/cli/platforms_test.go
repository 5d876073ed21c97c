package cli

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"
)

// sources is a package in the output of `go list`.
type sources struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	Module          *struct{ Main bool }
}

// imports resolves the imports of one package to packages that were checked before.
type imports struct {
	done  map[string]*types.Package
	named map[string]string
}

func (i imports) Import(path string) (*types.Package, error) {
	if path == "unsafe" {
		return types.Unsafe, nil
	}
	if actual, ok := i.named[path]; ok {
		path = actual
	}
	return i.done[path], nil
}

// compilesFor type-checks the program and its dependencies for another system. That takes seconds, and a build takes minutes.
func compilesFor(t *testing.T, goos, goarch string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Module", "countersign/cmd/countersign")
	cmd.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	listed, err := cmd.Output()
	require.NoError(t, err)
	done, files := make(map[string]*types.Package), token.NewFileSet()
	for all := json.NewDecoder(bytes.NewReader(listed)); all.More(); {
		var p sources
		require.NoError(t, all.Decode(&p))
		if p.ImportPath == "unsafe" {
			continue
		}
		ours := p.Module != nil && p.Module.Main
		var parsed []*ast.File
		for _, name := range p.GoFiles {
			f, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			require.NoError(t, err)
			parsed = append(parsed, f)
		}
		c := types.Config{
			Importer: imports{done, p.ImportMap}, IgnoreFuncBodies: !ours, Sizes: types.SizesFor("gc", goarch),
			Error: func(err error) { t.Error(err) },
		}
		done[p.ImportPath], _ = c.Check(p.ImportPath, files, parsed, nil) // c.Error reports the errors
	}
	require.Contains(t, done, "countersign/cmd/countersign")
}

// The checks build a release only for their own system, so this test checks the others.
func TestE2EProgramTypeChecksForEveryReleasedSystem(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../../../.goreleaser.yaml")
	require.NoError(t, err)
	var config struct {
		Builds []struct{ Goos []string }
	}
	require.NoError(t, yaml.Unmarshal(text, &config))
	require.Len(t, config.Builds, 1)
	for _, goos := range config.Builds[0].Goos {
		if goos != runtime.GOOS { // this test was compiled for runtime.GOOS
			t.Run(goos, func(t *testing.T) { t.Parallel(); compilesFor(t, goos, "amd64") })
		}
	}
}
