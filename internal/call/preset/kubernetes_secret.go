package preset

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/call/request"
)

// concernsSecret reports whether a call is on a Secret or carries one. The server refuses a misspelled path, but only
// after approvers have seen the call.
func concernsSecret(path []string, call approvals.Call, r reading) bool {
	p, _ := parseKubernetesPath(strings.Split(strings.ToLower(strings.Join(path, "/")), "/"))
	kind := strings.ToLower(text(r.BodyAlone().Get("kind")))
	return p.group == "" && (p.resource == "secrets" || p.resource == "secret") ||
		kind == "secret" || kind == "secretlist" || display.IsProtobufSecret(call.Body)
}

// secretValues are the places of a Secret's values: in the object, in annotations, where tools keep a copy of it or the
// command line, in a JSON Patch, and in a list, which a preview can read.
var secretValues = []string{
	"body.data.*", "body.stringData.*", "body.metadata.annotations.*",
	"body.value", "body.items.data.*", "body.items.stringData.*", "body.items.metadata.annotations",
}

// secretFields matches the paths, joined with spaces, that a Secret, a JSON Patch or the options of a DELETE can have.
// Each is harmless, or hidden by secretValues.
var secretFields = regexp.MustCompile(`(?s)^(apiVersion|kind|type|immutable|(data|stringData|metadata annotations) .*` +
	`|metadata (name|generateName|namespace|uid|resourceVersion|generation|selfLink|(creation|deletion)Timestamp|deletionGracePeriodSeconds)` +
	`|metadata (\$\w+/)?(labels|finalizers|ownerReferences|managedFields) .*` +
	`|\d+ (op|path|from|value|value .*)` +
	`|propagationPolicy|gracePeriodSeconds|orphanDependents|dryRun \d+|preconditions (uid|resourceVersion))$`)

// hasOnlySecretFields reports whether a body is JSON in which every value is empty or has a known place.
func hasOnlySecretFields(body []byte) bool {
	known := true
	return display.JSONLeaves(body, func(leaf display.Leaf) {
		empty := leaf.Value == "null" || leaf.Value == "{}" || leaf.Value == "[]"
		blank := slices.ContainsFunc(leaf.Path[:min(2, len(leaf.Path))], func(name string) bool { return strings.Contains(name, " ") })
		known = known && !blank && (empty || secretFields.MatchString(strings.Join(leaf.Path, " ")))
	}) && known
}

// hideSecret redacts a Secret's values. A plan can only list what is hidden, and must not quote the call. So a body is
// hidden whole unless all its fields are known, as are protobuf and YAML.
func hideSecret(op *Operation, call approvals.Call, r reading) {
	op.Redact = slices.Clone(secretValues)
	body := r.BodyAlone()
	if account := text(body.At("metadata", "annotations", "kubernetes.io/service-account.name")); account != "" {
		op.Details = []Detail{{Label: "Service account", Value: account, Field: "body.metadata.annotations"}}
	}
	if len(call.Body) == 0 || body.Kind() != request.Ambiguous && hasOnlySecretFields(call.Body) {
		return
	}
	op.Redact = append(op.Redact, "body")
	if object, ok := protobufObject(call.Body, r); ok && call.Method != "DELETE" {
		keys := slices.Concat(object.keys(fieldSecretData), object.keys(fieldSecretStringData))
		op.Details = []Detail{
			{Label: "Type", Value: cmp.Or(object.text(fieldSecretType), "Opaque"), Field: "body.type"},
			{Label: "Keys", Value: cmp.Or(strings.Join(keys, ", "), "(none)"), Field: "body.data"},
		}
	}
}
