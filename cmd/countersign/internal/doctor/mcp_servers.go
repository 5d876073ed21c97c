package doctor

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"countersign/internal/egress"
	"countersign/internal/mcp/mcpclient"
	"countersign/internal/mcp/toolcall"
	"countersign/internal/text/plural"
	"countersign/jobs/upstream"
	"countersign/policy"
)

// checkTools lists the tools of an MCP server.
func (d *doctor) checkTools(ctx context.Context, up policy.Upstream) {
	if up.Protocol != policy.ProtocolMCP {
		return
	}
	var catalog *mcpclient.Catalog
	executor, err := egress.NewExecutor(egress.ExecutorConfig{Now: d.opts.Now})
	if err == nil {
		catalog, err = upstream.CheckTools(ctx, executor, up, d.opts.Now)
	}
	if err != nil {
		d.failListing(up.Name, err)
		return
	}
	names := make([]string, len(catalog.Tools))
	for i, tool := range catalog.Tools {
		names[i] = tool.Name
	}
	if len(names) == 0 {
		d.warn(up.Name+": the server offers no tools", "check what its credentials allow, and the query of base_url")
	} else {
		d.ok(fmt.Sprintf("%s: %s: %s", up.Name, plural.Count(len(names), "tool", "tools"), strings.Join(names, ", ")))
	}
	for _, warning := range catalog.Warnings {
		d.warn(up.Name+": "+warning, "if agents need it, change the tool on the server")
	}
	if endpoint := catalog.Endpoint(); endpoint.Path != up.BaseURL.Path {
		d.warn(up.Name+": the server redirects to "+endpoint.EscapedPath(), "the redirect is followed; to avoid it, use that path in base_url")
	}
}

func (d *doctor) failListing(name string, err error) {
	what, do := name+": "+err.Error(), "agents get none of its tools; check that it runs, and that this machine can reach it"
	if failed, ok := errors.AsType[*mcpclient.Error](err); ok && failed.Message != "" {
		what += fmt.Sprintf(" (the server says %.200q)", failed.Message)
	} else if ok && failed.Outcome.Kind != egress.Answered {
		what += fmt.Sprintf(" (%v)", failed.Outcome.Err)
	}
	if errors.Is(err, toolcall.ErrPermanent) {
		do = "agents get none of its tools until this is corrected"
	}
	d.fail(what, do)
}
