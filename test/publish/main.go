// Command publish writes a tagged copy of the current commit under the module path at which it is hosted. The module
// in this repository is named countersign, which go install and go get cannot fetch.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/mod/module"
)

func main() {
	address := flag.String("module", "", "the hosting address, such as example.com/acme/countersign")
	version := flag.String("version", "", "the tag, such as v1.2.3")
	out := flag.String("out", "out/publish", "the git repository to create")
	flag.Parse()
	path := modulePath(*address)
	if err := publish(context.Background(), path, *version, *out); err != nil {
		fmt.Fprintln(os.Stderr, "publish:", err)
		os.Exit(1)
	}
	fmt.Printf("%s has %s %s. To publish it:\n\n  git -C %s push REMOTE %s\n", *out, path, *version, *out, *version)
}

func publish(ctx context.Context, path, version, out string) error {
	if err := module.Check(path, version); err != nil || module.CanonicalVersion(version) != version {
		return errors.Join(errors.New("give an address and a tag, such as MODULE=example.com/acme/countersign VERSION=v1.2.3"), err)
	}
	out, err := filepath.Abs(out)
	if err != nil {
		return err
	}
	if _, err := os.Stat(out); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s exists: remove it first", out)
	}
	// Cloning copies only what is committed, and keeps the history that the copy comes from.
	if err := git(ctx, ".", "clone", "--quiet", ".", out); err != nil {
		return err
	}
	if err := rewriteTree(out, path); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"remote", "remove", "origin"},
		{"commit", "--quiet", "--all", "--message", "Release " + version + " as " + path},
		{"tag", "--force", version},
	} {
		if err := git(ctx, out, args...); err != nil {
			return err
		}
	}
	return nil
}

func git(ctx context.Context, dir string, args ...string) error {
	cmd := exec.CommandContext(ctx, "git", args...) //nolint:gosec // the maintainer's own arguments
	cmd.Dir = dir
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("git %s: %w: %s", args[0], err, output)
	}
	return nil
}
