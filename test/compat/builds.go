package main

import (
	"context"
	"os"
	"path/filepath"

	"countersign/test/harness"
)

// build is a source tree and the countersign binary compiled from it.
type build struct{ name, tree, binary string }

// run runs the binary to its end and returns its standard output.
func (b build) run(ctx context.Context, env []string, args ...string) (string, error) {
	// Neither a replica of the developer's own database nor a trace collector may be contacted.
	env = append([]string{"READ_DATABASE_URL=", "OTEL_EXPORTER_OTLP_ENDPOINT=", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT="}, env...)
	return harness.Output(ctx, "", env, append([]string{b.binary}, args...)...)
}

// builds are the two sides of the comparison.
type builds struct {
	release           release
	released, current build
	dir               string // for the databases and logs of this comparison
}

// newBuilds prepares the comparison with a release in root. All comparisons share the current binary.
func newBuilds(ctx context.Context, root string, r release) (b *builds, err error) {
	b = &builds{release: r, dir: filepath.Join(root, r.Commit)}
	b.released = build{name: "released", binary: filepath.Join(b.dir, "released")}
	b.current = build{name: "current", binary: filepath.Join(root, "current")}
	if b.released.tree, err = harness.Checkout(ctx, r.Commit); err != nil {
		return nil, err
	}
	if b.current.tree, err = os.Getwd(); err != nil {
		return nil, err
	}
	return b, os.Mkdir(b.dir, 0o711) // Postgres may run as another user
}

// compile builds both binaries, unless an earlier part has done so.
func (b *builds) compile(ctx context.Context) error {
	for _, side := range []build{b.released, b.current} {
		if _, err := os.Stat(side.binary); err == nil {
			continue
		}
		if err := harness.Build(ctx, side.tree, side.binary); err != nil {
			return err
		}
	}
	return nil
}

// prepare compiles the binaries and creates a directory for a part's database and logs.
func (b *builds) prepare(ctx context.Context, name string) (string, error) {
	if err := b.compile(ctx); err != nil {
		return "", err
	}
	dir := filepath.Join(b.dir, name)
	return dir, os.Mkdir(dir, 0o711) // Postgres may run as another user
}
