package preset

import (
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// kubernetesVerbs are the verbs of RBAC that a call can have.
var kubernetesVerbs = []string{"get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"}

const dryRunIgnored = "Kubernetes ignores dryRun in the URL of a DELETE that has a body, and would delete the object; " +
	`put "dryRun": ["All"] into the body instead`

// kubernetesPath is a path as the API server splits it.
type kubernetesPath struct {
	group, namespace, resource, name, subresource string
	// prefix is "watch" or "proxy" for the old paths that begin with a verb.
	prefix string
}

// parseKubernetesPath returns false for a path without a resource, such as /version or /apis/apps/v1.
func parseKubernetesPath(path []string) (p kubernetesPath, ok bool) {
	switch {
	case len(path) > 2 && path[0] == "api":
		path = path[2:]
	case len(path) > 3 && path[0] == "apis":
		p.group, path = path[1], path[3:]
	default:
		return p, false
	}
	if len(path) > 1 && (path[0] == "watch" || path[0] == "proxy") {
		p.prefix, path = path[0], path[1:]
	}
	if len(path) > 2 && path[0] == "namespaces" && path[2] != "status" && path[2] != "finalize" {
		p.namespace, path = path[1], path[2:]
	}
	path = append(slices.Clip(path), "", "")
	p.resource, p.name, p.subresource = path[0], path[1], path[2]
	if p.prefix == "proxy" {
		p.subresource = "proxy"
	}
	return p, true
}

// kubernetesSegments returns a call's path from /api or /apis on. A gateway may have a prefix before it.
func (a API) kubernetesSegments(r reading) []string {
	path := slices.DeleteFunc(slices.Clone(r.path), func(s string) bool { return s == "" })
	isRoot := func(s string) bool { return s == "api" || s == "apis" }
	base := a.basePath()
	if i := slices.IndexFunc(base, isRoot); i >= 0 && (len(path) == 0 || !isRoot(path[0])) {
		return slices.Concat(base[i:], path)
	}
	return path
}

func (a API) describeKubernetes(call approvals.Call, r reading) Operation {
	path := a.kubernetesSegments(r)
	op := kubernetesOperation(path, call, r)
	if concernsSecret(path, call, r) {
		hideSecret(&op, call, r)
	}
	return op
}

func kubernetesOperation(path []string, call approvals.Call, r reading) Operation {
	p, isResource := parseKubernetesPath(path)
	verb := p.verb(call.Method, r)
	switch {
	case !isResource && isGetOrHead(call.Method):
		return Operation{Name: "get /" + strings.Join(path, "/"), Reads: true}
	case !isResource || verb == "":
		return Operation{}
	}
	op := Operation{Place: p.namespace, Object: Detail{Value: p.name}}
	op.Name, op.Includes = p.names(verb, r)
	dryRun := p.isDryRun(call, r)
	if call.Method == "DELETE" && len(call.Body) > 0 && !dryRun && present(r.QueryAlone().Get("dryRun")) {
		op.Refusal = dryRunIgnored
	}
	op.Reads = dryRun || p.reads(verb)
	if op.Action = p.action(verb, r); dryRun {
		op.Action = "Dry run: " + op.Action
	}
	if verb == "create" && p.name == "" {
		op.Object = newObjectName(call.Body, r)
	}
	return op
}

func (p kubernetesPath) verb(method string, r reading) string {
	switch watch := r.QueryAlone().Get("watch"); {
	case method == "DELETE" && p.name == "":
		return "deletecollection"
	case !isGetOrHead(method):
		return map[string]string{"POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}[method]
	case p.prefix == "watch":
		return "watch"
	case p.name != "":
		return "get"
	case present(watch) && text(watch) != "0" && !strings.EqualFold(text(watch), "false"):
		return "watch"
	}
	return "list"
}

// kubernetesIncludes lists the verbs whose effect a verb can also have.
var kubernetesIncludes = map[string][]string{
	"list": {"get"}, "watch": {"get", "list"}, "deletecollection": {"delete"}, "update": {"patch"}, "patch": {"update"},
}

// names returns the name of the operation and those that it includes. Only a custom resource has its group in the name,
// so that a rule that allows "create services" does not allow another project's services.
func (p kubernetesPath) names(verb string, r reading) (name string, includes []string) {
	resources := []string{p.resource}
	switch qualified := p.resource + "." + p.group; {
	case p.group == "":
	case !strings.Contains(p.group, ".") || strings.HasSuffix(p.group, ".k8s.io"):
		resources = append(resources, qualified)
	default:
		resources = []string{qualified, p.resource}
	}
	verbs := append([]string{verb}, kubernetesIncludes[verb]...)
	if isApply(r) {
		verbs = append(verbs, "create")
	}
	var all []string
	for _, resource := range resources {
		for _, v := range verbs {
			all = append(all, strings.TrimSuffix(v+" "+resource+"/"+p.subresource, "/"))
		}
		switch {
		case p.subresource == "eviction":
			all = append(all, "delete "+resource)
		case p.subresource != "" && (verb == "update" || verb == "patch"):
			all = append(all, "update "+resource, "patch "+resource)
		}
	}
	return all[0], all[1:]
}

func isApply(r reading) bool {
	return strings.HasPrefix(r.MediaType(), "application/apply-patch+")
}

// isStored reports whether the path names an object itself or a view of it. Other subresources, such as exec and
// proxy, can act on a GET and ignore dryRun.
func (p kubernetesPath) isStored() bool {
	return p.subresource == "" || p.subresource == "status" || p.subresource == "scale"
}

// selfReviews are created to ask who the client is and what it may do. Nothing is stored.
var selfReviews = []string{
	"authorization.k8s.io/selfsubjectaccessreviews", "authorization.k8s.io/selfsubjectrulesreviews", "authentication.k8s.io/selfsubjectreviews",
}

func (p kubernetesPath) reads(verb string) bool {
	switch verb {
	case "get", "list", "watch":
		return p.isStored() || p.subresource == "log"
	case "create":
		return p.name == "" && slices.Contains(selfReviews, p.group+"/"+p.resource)
	}
	return false
}

// isDryRun reports whether the server is certain to store nothing. It reads the options of a DELETE from the body if
// there is one, and then ignores the query.
func (p kubernetesPath) isDryRun(call approvals.Call, r reading) bool {
	switch {
	case isGetOrHead(call.Method) || !p.isStored():
		return false
	case call.Method == "DELETE" && len(call.Body) > 0:
		options := r.BodyAlone().Get("dryRun")
		return options.Kind() == request.List && text(options.Index(0)) == "All"
	}
	return text(r.QueryAlone().Get("dryRun")) == "All"
}

// action returns the start of a title, such as "Delete deployment" or "Patch scale of deployment".
func (p kubernetesPath) action(verb string, r reading) string {
	noun, query := p.resource, r.QueryAlone()
	if p.name != "" || verb == "create" {
		noun = singular(noun)
	}
	switch {
	case p.subresource != "":
		noun = p.subresource + " of " + noun
	case verb == "deletecollection" && text(query.Get("labelSelector"))+text(query.Get("fieldSelector")) != "":
		return "Delete all matching " + noun
	case verb == "deletecollection":
		return "Delete all " + noun
	}
	if verb == "patch" && isApply(r) {
		verb = "apply"
	}
	return capitalize(verb) + " " + noun
}

func singular(resource string) string {
	for _, ending := range [][2]string{{"endpoints", "endpoints"}, {"ies", "y"}, {"sses", "ss"}, {"uses", "us"}, {"s", ""}} {
		if stem, ok := strings.CutSuffix(resource, ending[0]); ok {
			return stem + ending[1]
		}
	}
	return resource
}

// newObjectName returns the name of the object that a call creates. A name that the server completes ends in "…".
func newObjectName(body []byte, r reading) Detail {
	metadata := r.BodyAlone().Get("metadata")
	name, prefix := text(metadata.Get("name")), text(metadata.Get("generateName"))
	if object, ok := protobufObject(body, r); ok {
		fields := object.message(fieldMetadata)
		name, prefix = fields.text(fieldName), fields.text(fieldGenerateName)
	} else if metadata.Get("name").Kind() == request.Ambiguous {
		return Detail{}
	}
	if name == "" && prefix != "" {
		return Detail{Value: prefix + "…", Field: "body.metadata.generateName"}
	}
	return Detail{Value: name, Field: "body.metadata.name"}
}
