package harness

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// The released commits. The working tree must stay compatible with each.
const (
	FirstRelease   = "1215b06"  // schema 40
	SecondRelease  = "5142a22"  // schema 50
	ThirdRelease   = "5a8088d"  // schema 56
	FourthRelease  = "66badc5c" // schema 57
	FifthRelease   = "4862f758" // schema 58
	SixthRelease   = "684adecc" // schema 62
	SeventhRelease = "04d1590d" // schema 64
)

// Checkout returns a directory with the source of a git revision. The directory is kept in the
// user's cache, so later builds of the revision are quick.
func Checkout(ctx context.Context, revision string) (string, error) {
	commit, err := Output(ctx, "", nil, "git", "rev-parse", "--verify", "--quiet", revision+"^{commit}")
	if err != nil {
		return "", fmt.Errorf("revision %s is not in this clone. If the clone is shallow, run `git fetch --unshallow` "+
			"(in GitHub Actions, check out with `fetch-depth: 0`)", revision)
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

// Build compiles the countersign binary from the source in tree.
func Build(ctx context.Context, tree, binary string, flags ...string) error {
	command := append(append([]string{"go", "build", "-o", binary}, flags...), "countersign/cmd/countersign")
	_, err := Output(ctx, tree, nil, command...)
	return err
}
