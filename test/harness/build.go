package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// ErrNoHistory means that this copy of the source lacks a revision.
var ErrNoHistory = errors.New("this check needs git and a clone with the full history. In a shallow clone, run `git fetch --unshallow`. " +
	"In GitHub Actions, check out with `fetch-depth: 0`")

// Checkout returns a directory with the source of a release or a git revision. The directory is kept in the
// user's cache, so later builds of the revision are quick.
func Checkout(ctx context.Context, revision string) (string, error) {
	if release, ok := FindRelease(revision); ok {
		revision = release.Commit
	}
	commit, err := Output(ctx, "", nil, "git", "rev-parse", "--verify", "--quiet", revision+"^{commit}")
	if err != nil {
		return "", fmt.Errorf("revision %s is not in this copy: %w", revision, ErrNoHistory)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	tree := filepath.Join(cache, "countersign-revisions", commit)
	if exists(tree) {
		return tree, nil
	}
	return tree, extract(ctx, commit, tree)
}

// extract unpacks a commit next to tree and renames it, so that tree is never incomplete.
func extract(ctx context.Context, commit, tree string) error {
	if err := os.MkdirAll(filepath.Dir(tree), 0o750); err != nil {
		return err
	}
	staging, err := os.MkdirTemp(filepath.Dir(tree), "staging-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(staging)
	archive := filepath.Join(staging, "tree.tar")
	root, err := Output(ctx, "", nil, "git", "rev-parse", "--show-toplevel") // in a subdirectory, git archives only that
	if err != nil {
		return err
	}
	if _, err := Output(ctx, root, nil, "git", "archive", "--prefix=tree/", "--output", archive, commit); err != nil {
		return err
	}
	if _, err := Output(ctx, staging, nil, "tar", "-xf", archive); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(staging, "tree"), tree); err != nil && !exists(tree) { // another process may have been first
		return err
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Build compiles the countersign binary from the source in tree, or from this module if tree is "".
//
// Linking takes seconds, and Go skips it only if its output is current. So Build keeps one binary for each set of tags
// in the tree's bin/builds, and copies it.
func Build(ctx context.Context, tree, binary string, tags ...string) error {
	module, err := Output(ctx, tree, nil, "go", "env", "GOMOD")
	if err != nil {
		return err
	}
	tagList := strings.Join(tags, ",")
	dir := filepath.Join(filepath.Dir(module), "bin", "builds", cmp.Or(tagList, "default"))
	lock, err := lockDir(dir) // two tests must not compile the same packages at once
	if err != nil {
		return err
	}
	defer lock.Close()
	kept := filepath.Join(dir, "countersign")
	if _, err := Output(ctx, tree, nil, "go", "build", "-tags", tagList, "-o", kept, "countersign/cmd/countersign"); err != nil {
		return err
	}
	// Another process copies it. If this one had the file open, a concurrent fork could make it "text file busy".
	_, err = Output(ctx, "", nil, "cp", kept, binary)
	return err
}

// lockDir creates a directory, and waits for its lock. Closing the file releases the lock.
func lockDir(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	file, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}
