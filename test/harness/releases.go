package harness

import (
	"context"
	"slices"
)

// Release is a released commit. The working tree must open its stored data.
type Release struct {
	Version string
	Commit  string
	Schema  int
}

// Releases lists every release, oldest first. UPGRADING.md has the same table.
var Releases = []Release{
	{"0.1.0", "1215b06", 40},
	{"0.2.0", "5142a22", 50},
	{"0.3.0", "5a8088d", 56},
	{"0.4.0", "66badc5c", 57},
	{"0.5.0", "4862f758", 58},
	{"0.6.0", "684adecc", 62},
	{"0.7.0", "04d1590d", 64},
	{"0.8.0", "858443b3", 67},
	{"0.9.0", "f875b92d", 68},
	{"0.10.0", "9258ab10", 71},
	{"0.11.0", "19634281", 75},
	{"0.12.0", "c6acd8ff", 82},
}

// LastRelease returns the newest release.
func LastRelease() Release { return Releases[len(Releases)-1] }

// FindRelease returns the release with this version or commit. The name "last" selects the newest.
func FindRelease(name string) (Release, bool) {
	if name == "last" {
		return LastRelease(), true
	}
	for _, r := range Releases {
		if name == r.Version || name == r.Commit {
			return r, true
		}
	}
	return Release{}, false
}

// AtLeast reports whether r has this version or a later one. It panics if that version is not released.
func (r Release) AtLeast(version string) bool {
	other, ok := FindRelease(version)
	if !ok {
		panic("harness: there is no release " + version)
	}
	return slices.Index(Releases, r) >= slices.Index(Releases, other)
}

// Build compiles the release's binary from the git history.
func (r Release) Build(ctx context.Context, binary string) error {
	tree, err := Checkout(ctx, r.Commit)
	if err != nil {
		return err
	}
	return Build(ctx, tree, binary)
}
