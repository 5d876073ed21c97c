package callcheck

import (
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"countersign/approvals"
)

var (
	lfsPath       = regexp.MustCompile(`/info/lfs/(objects/batch|locks(/verify|/[^/]+/unlock)?)$`)
	podStreamPath = regexp.MustCompile(`/namespaces/[^/]+/pods/[^/]+/(exec|attach|portforward)$`)
	podLogPath    = regexp.MustCompile(`/namespaces/[^/]+/pods/[^/]+/log$`)
)

// podStreamCommands names the commands that use each subresource of a pod.
var podStreamCommands = map[string]string{
	"exec": "kubectl exec and kubectl cp are", "attach": "kubectl attach is", "portforward": "kubectl port-forward is",
}

// Unsupported says which unsupported feature a call belongs to, and what to do instead. It returns "" for any other call.
// Refusing a client's first request by name spares approvers a card for a call that would fail anyway. This is no security
// boundary: a call that is not recognised goes to the rules as usual.
func Unsupported(preset string, call approvals.Call) string {
	if lfsPath.MatchString(call.Path) {
		return "Git LFS is not supported, because its files do not pass through Countersign. " +
			"Set GIT_LFS_SKIP_SMUDGE=1 to clone without them, or point lfs.url at the server itself"
	}
	if m := podStreamPath.FindStringSubmatch(call.Path); m != nil && preset == "kubernetes" {
		return podStreamCommands[m[1]] + " not supported, because a two-way stream cannot be approved as one call. Use a context that does not go through Countersign"
	}
	return ""
}

// UnsupportedStream says why a call cannot be made under its plan, or returns "". A sensitive rule stores the whole response
// before the client gets any of it, so a stream must end within the upstream's timeout.
func UnsupportedStream(preset string, call approvals.Call, plan approvals.Plan, timeout time.Duration) string {
	if preset != "kubernetes" || call.Method != http.MethodGet || !plan.Sensitive || plan.Action == approvals.ActionDeny {
		return ""
	}
	const why = " is not supported under a rule with sensitive: true, which stores a response before it is passed on. "
	query, _ := url.ParseQuery(call.Query) // the parameters that parse are enough
	seconds, _ := strconv.ParseInt(query.Get("timeoutSeconds"), 10, 32)
	endsInTime := seconds > 0 && time.Duration(seconds)*time.Second < timeout
	endlessWatch := isSet(query, "watch") && !endsInTime
	opensCard := plan.Action == approvals.ActionApprove && plan.InRun == nil
	switch {
	case endlessWatch, opensCard && retriesWatch(query):
		return "a watch, as of kubectl get --watch or kubectl wait," + why + "Poll with kubectl get instead"
	case isSet(query, "follow") && podLogPath.MatchString(call.Path):
		return "kubectl logs --follow" + why + "Leave out --follow"
	}
	return ""
}

// retriesWatch reports whether a query is the list with which kubectl wait starts again after each refused watch. Its
// first list has the version 0, and can be enough.
func retriesWatch(query url.Values) bool {
	version := query.Get("resourceVersion")
	resumes := version != "" && version != "0" && !query.Has("resourceVersionMatch")
	return resumes && !query.Has("watch") && strings.HasPrefix(query.Get("fieldSelector"), "metadata.name=")
}

// isSet reads a boolean parameter as Kubernetes does.
func isSet(query url.Values, name string) bool {
	value := query.Get(name)
	return query.Has(name) && value != "0" && !strings.EqualFold(value, "false")
}
