package simulation_test

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/policy/configschema"
)

// leftOut has the keys that the simulation does not draw, by the reason. A key stands for those below it too.
var leftOut = map[string][]string{
	"it only decides who the caller is, before any ticket exists":                                    {"callers.keys", "callers.login"},
	"it only decides who the requester is; the staff's tests in package screens change those people": {"callers.person", "callers.requesters"},
	"it refuses a request before a ticket exists, as the drawn limit on submits does": {
		"callers.limits.read", "callers.limits.submitting", "callers.limits.waiting",
		"rules.idempotency_key", "rules.justification.link", "rules.justification.pattern", "upstreams.max_body", "upstreams.methods",
	},
	"it changes how a callback is signed or carried, but not what it says": {
		"callers.callbacks.secrets", "callers.callbacks.origins.ca", "callers.callbacks.origins.certificate",
		"callers.callbacks.origins.concurrency", "callers.callbacks.origins.headers", "callers.callbacks.origins.message_signature",
		"callers.callbacks.origins.rate", "callers.callbacks.origins.signature", "callers.callbacks.origins.timeout",
		"callers.callbacks.origins.verification", "callers.callbacks.origins.verify",
	},
	"the default payload has the most to leak": {"callers.callbacks.origins.payload"},
	"it takes hours to matter":                 {"callers.callbacks.alert", "callers.callbacks.origins.disable_after", "rules.stages.escalate.off_hours"},
	"it only selects the rule, which is a pure function with tests of its own": {
		"rules.match.callers", "rules.match.operation", "rules.match.reads", "rules.match.tool", "rules.grants.may_differ",
	},
	"it only changes the count of votes, which package approvals compares with a model": {
		"rules.stages.denials", "rules.stages.escalate.need", "rules.break_glass.own_calls",
	},
	"it has no effect with the receipts that the ledger needs": {"rules.record"},
	"it needs a browser with a passkey":                        {"rules.assurance"},
	"the ledger has no objects to read first":                  {"rules.preview"},
	"the upstream's key of the same name is drawn":             {"rules.success", "rules.success_when"},
	"there is no mail server; package markertest reads mail":   {"rules.stages.notify.email"},
	"no channel refuses a card":                                {"rules.stages.notify.fallback"},
	"it changes how the gate connects or signs in, which the ledger does not check": {
		"upstreams.auth", "upstreams.ca", "upstreams.certificate", "upstreams.proxy", "upstreams.proxy_authorization",
	},
	"it changes how a request or a response is written, but not whether the call is sent": {
		"upstreams.error_format", "upstreams.hosts", "upstreams.ignore_headers", "upstreams.key_from", "upstreams.paths",
		"upstreams.request_headers", "upstreams.response_headers", "upstreams.set_headers",
	},
	"the ledger's responses are short, and none is a stream": {"upstreams.idle_timeout", "upstreams.max_response"},
	"the ledger speaks plain HTTP; its tool takes the same way through the gate": {
		"upstreams.protocol", "upstreams.mcp.ignore_servers", "upstreams.mcp.openapi", "upstreams.mcp.operations",
	},
}

func TestEverySettingIsDrawnOrLeftOut(t *testing.T) {
	t.Parallel()
	var schema struct {
		Definitions map[string]struct{ Properties map[string]any }
	}
	require.NoError(t, json.Unmarshal([]byte(configschema.JSON), &schema))
	drawn := map[string]bool{}
	addKeys(drawn, "", (&simulation{teams: drawTeams(1)}).teamSections("http://127.0.0.1"))
	listed := slices.Concat(slices.Collect(maps.Values(leftOut))...)

	known := map[string]bool{}
	for parent, definition := range schema.Definitions {
		section, _, _ := strings.Cut(parent, ".")
		if !slices.Contains([]string{"rules", "callers", "upstreams"}, section) {
			continue
		}
		for name := range definition.Properties {
			key := parent + "." + name
			known[key] = true
			isListed := slices.ContainsFunc(listed, func(above string) bool { return strings.HasPrefix(key+".", above+".") })
			assert.True(t, drawn[key] || isListed, "draw %s in configuration_test.go, or add it to leftOut with a reason", key)
		}
	}
	require.Contains(t, known, "rules.budget.per")
	for _, key := range listed {
		assert.True(t, known[key], "%s is left out, but there is no such key", key)
		assert.False(t, drawn[key], "%s is drawn, so remove it from leftOut", key)
	}
}

// addKeys adds the keys in a part of a configuration, each with the path that leads to it.
func addKeys(keys map[string]bool, path string, value any) {
	switch value := value.(type) {
	case []object:
		for _, item := range value {
			addKeys(keys, path, item)
		}
	case object:
		for name, below := range value {
			keys[path+name] = true
			addKeys(keys, path+name+".", below)
		}
	}
}
