package main

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"

	"countersign/test/harness"
)

const oasdiff = "github.com/oasdiff/oasdiff@v1.46.0"

// checkOpenAPI reports the changes to openapi.yaml that oasdiff rates as breaking or possibly breaking.
func checkOpenAPI(ctx context.Context, b *builds) ([]string, error) {
	out, err := harness.Output(ctx, "", nil, "go", "run", oasdiff, "breaking", "--format", "json",
		filepath.Join(b.released.tree, "openapi.yaml"), filepath.Join(b.current.tree, "openapi.yaml"))
	if err != nil {
		return nil, err
	}
	var changes []struct{ ID, Text, Operation, Path string }
	if err := json.Unmarshal([]byte(out), &changes); err != nil {
		return nil, fmt.Errorf("read the output of oasdiff: %w", err)
	}
	var problems []string
	for _, c := range changes {
		// UPGRADING.md says that new error codes can appear.
		if c.ID == "response-property-enum-value-added" && strings.Contains(c.Text, "code` response property") {
			continue
		}
		// UPGRADING.md has a step for programs that send an empty on_behalf_of.
		if c.ID == "request-property-min-length-set" && strings.Contains(c.Text, "`on_behalf_of`") {
			continue
		}
		problems = append(problems, fmt.Sprintf("%s %s: %s [%s]", c.Operation, c.Path, c.Text, c.ID))
	}
	return problems, nil
}
