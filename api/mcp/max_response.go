package mcp

import (
	"regexp"

	"countersign/approvals"
	"countersign/policy"
)

// hasBinaryContent matches a tool's result, or the start of one, that has a block in base64.
var hasBinaryContent = regexp.MustCompile(`"type"\s*:\s*"(image|audio)"|"blob"\s*:\s*"`)

// maxResponseText names the setting at which an incomplete response was cut. It is "" for one that broke off earlier.
func maxResponseText(upstream policy.Upstream, r approvals.Result) string {
	if r.Size < upstream.MaxResponseBytes {
		return ""
	}
	return " That is the upstream's max_response. Ask for less data, or ask an operator to raise it, up to 8MiB."
}
