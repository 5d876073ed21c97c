package preset

import (
	"slices"
	"strings"
	"testing"

	"countersign/test/manual"
)

func TestReferencePageOfPresets(t *testing.T) {
	t.Parallel()
	var page strings.Builder
	page.WriteString("# Presets\n\n" +
		"These are each preset's defaults, which you can [change](proxy.md#change-a-preset), " +
		"and the [operations](operations.md#operations) that it knows by name.\n\n" +
		"Every preset also accepts the `base_url` itself as a path, and forwards these request headers: " + manual.Codes(commonRequest) + ".\n")
	for _, name := range Names() {
		p := presets[name]
		page.WriteString("\n## " + name + "\n\n")
		item := func(label string, values ...string) {
			if len(values) > 0 {
				page.WriteString("* " + label + ": " + manual.Codes(values) + "\n")
			}
		}
		item("`key_from`", p.KeyFrom...)
		item("`error_format`", p.ErrorFormat)
		item("`paths`", p.Paths...)
		item("`request_headers`", p.RequestHeaders...)
		operations := slices.Clone(restAPIs[name].others)
		for _, r := range restAPIs[name].routes {
			operations = append(operations, r.name)
		}
		slices.Sort(operations)
		item("operations", slices.Compact(operations)...)
		if name == "aws" {
			item("services whose reads the starter rules allow", awsChecked...)
		}
	}
	manual.RequireGenerated(t, "presets.md", page.String())
}
