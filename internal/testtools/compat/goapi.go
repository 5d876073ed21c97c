package main

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"countersign/internal/testtools/harness"
)

// checkGoAPI reports exported Go names that were removed or changed.
func checkGoAPI(ctx context.Context, b *builds) ([]string, error) {
	tool := filepath.Join(b.current.tree, "internal", "testtools", "compat", "apicheck")
	out, err := harness.Output(ctx, tool, nil, "go", "run", ".", b.released.tree, b.current.tree)
	return slices.DeleteFunc(lines(out), func(change string) bool {
		return strings.HasPrefix(change, "migrations.Latest: value changed ") // it grows with every migration
	}), err
}

func lines(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}
