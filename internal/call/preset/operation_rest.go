package preset

import (
	"net/url"
	"regexp"
	"slices"
	"strings"

	"countersign/approvals"
)

// restAPI is an API that routes by method and path. Its GETs and HEADs are reads.
type restAPI struct {
	// root is the path under which the routes are.
	root   []string
	routes []route
	// others are the names that no route has.
	others []string
}

// route names the calls with a method and a path.
type route struct {
	methods, path []string
	name          string
	// title may have the variables of the path.
	title string
	reads bool
}

// routes reads a table with one route on each line: methods, path, name, and then a title or the word "reads". In a
// path, {x} is one segment and {x...} is the rest, if any.
func routes(table string) (out []route) {
	for line := range strings.Lines(strings.TrimSpace(table)) {
		f := strings.Fields(line)
		r := route{methods: strings.Split(f[0], ","), path: strings.Split(f[1], "/")[1:], name: f[2], title: strings.Join(f[3:], " ")}
		if r.title == "reads" {
			r.title, r.reads = "", true
		}
		out = append(out, r)
	}
	return out
}

// match returns the title of a call that the route matches. Like servers, it ignores case, ";parameters" and a format
// suffix in a literal.
func (r route) match(method string, path []string) (title string, ok bool) {
	if method == "HEAD" {
		method = "GET"
	}
	rest := strings.HasSuffix(r.path[len(r.path)-1], "...}")
	if !slices.Contains(r.methods, method) || len(path) != len(r.path) && (!rest || len(path) < len(r.path)-1) {
		return "", false
	}
	var values []string
	for i, want := range r.path {
		switch {
		case strings.HasSuffix(want, "...}"):
			values = append(values, strings.Replace(want, "...", "", 1), strings.Join(path[i:], "/"))
		case want[0] == '{':
			values = append(values, want, path[i])
		case !isLiteral(path[i], want):
			return "", false
		}
	}
	return strings.NewReplacer(values...).Replace(r.title), true
}

func isLiteral(segment, literal string) bool {
	if i := strings.IndexAny(segment, ";."); i >= 0 {
		segment = segment[:i]
	}
	return strings.EqualFold(segment, literal)
}

// restPath returns a call's path below the API's root. The base URL may end before, in or after the root.
func (a API) restPath(r reading) []string {
	root, base := restAPIs[a.Preset].root, a.basePath()
	path := slices.DeleteFunc(slices.Clone(r.path), func(s string) bool { return s == "" })
	if i := slices.IndexFunc(base, func(s string) bool { return s == root[0] || s == "repos" && a.Preset == "github" }); i >= 0 {
		path = slices.Concat(base[i:], path)
	}
	for _, segment := range root {
		if len(path) > 0 && isLiteral(path[0], segment) {
			path = path[1:]
		}
	}
	return path
}

func (a API) describeREST(method string, r reading) Operation {
	if _, named := restAPIs[a.Preset]; !named {
		return Operation{Reads: isGetOrHead(method)}
	}
	return a.route(method, a.restPath(r))
}

func (a API) route(method string, path []string) Operation {
	for _, r := range restAPIs[a.Preset].routes {
		if title, ok := r.match(method, path); ok {
			return Operation{Name: r.name, Action: title, Reads: r.reads || isGetOrHead(method)}
		}
	}
	return Operation{Reads: isGetOrHead(method)}
}

func (a API) describeGitHub(call approvals.Call, r reading) Operation {
	path := a.restPath(r)
	if op, ok := a.describeGit(call, r); ok {
		return op
	}
	if len(path) == 1 && path[0] == "graphql" {
		return describeGraphQL(call, r)
	}
	return a.route(call.Method, gitHubPath(path))
}

// gitHubPath returns a path in the form that the routes have.
func gitHubPath(path []string) []string {
	switch {
	case len(path) > 2 && isLiteral(path[0], "repos"):
		path = slices.Concat([]string{"repos", path[1] + "/" + path[2]}, path[3:])
	case len(path) > 1 && isLiteral(path[0], "repositories"): // the same routes, by id
		path[0] = "repos"
	case len(path) > 1 && isLiteral(path[0], "organizations"):
		path[0] = "orgs"
	}
	return path
}

// secretExpansion matches Stripe's parameter expand, if it names an object that has a client_secret.
var secretExpansion = regexp.MustCompile(`(?is)expand[^&]*(intent|secret|session|source)`)

// expandsSecret reports whether a call to Stripe asks for such an object. Stripe also reads the body of a GET.
func expandsSecret(call approvals.Call) bool {
	for pair := range strings.SplitSeq(call.Query+"&"+string(call.Body), "&") {
		decoded, err := url.QueryUnescape(pair)
		if err != nil || secretExpansion.MatchString(decoded) {
			return true
		}
	}
	return false
}

const sudoParameter = "the parameter sudo makes GitLab act as another user; leave it out"

func (a API) describeGitLab(call approvals.Call, r reading) Operation {
	switch sets, err := r.Sets("sudo"); {
	case sets:
		return Operation{Refusal: sudoParameter}
	case err != nil:
		return Operation{Refusal: "the body may have GitLab's parameter sudo, and cannot be read: " + err.Error()}
	}
	if op, ok := a.describeGit(call, r); ok {
		return op
	}
	path := a.restPath(r)
	if len(path) == 1 && isLiteral(path[0], "graphql") {
		return Operation{} // a query can read CI variables, and rules for secrets could not tell
	}
	return a.route(call.Method, path)
}

// describeGit names the POSTs of Git's smart HTTP protocol. The path must be one that the REST API cannot have, because
// a file or a branch may be named git-upload-pack too.
func (a API) describeGit(call approvals.Call, r reading) (Operation, bool) {
	path := slices.Concat(a.basePath(), r.path)
	if call.Method != "POST" || call.Query != "" || len(path) < 3 {
		return Operation{}, false
	}
	repository, service := path[:len(path)-1], path[len(path)-1]
	isREST := func(s string) bool { return s == "-" || strings.EqualFold(s, "api") || strings.ContainsAny(s, "/;") }
	name, dotGit := strings.CutSuffix(strings.Join(repository, "/"), ".git")
	switch {
	case r.MediaType() != "application/x-"+service+"-request",
		a.Preset == "github" && (len(repository) != 2 || strings.EqualFold(path[0], "repos") || isREST(path[0])),
		a.Preset == "gitlab" && (!dotGit || isREST(path[0]) || slices.Contains(repository, "-") || hasAPIRoot(repository)):
		return Operation{}, false
	case service == "git-upload-pack":
		return Operation{Name: "git.fetch", Reads: true, Action: "Fetch from " + name}, true
	case service == "git-receive-pack": // before a large push, Git tests its credentials with an empty one
		return describePush(name, call.Body), true
	}
	return Operation{}, false
}

// hasAPIRoot reports whether a path has /api/v4 anywhere. GitLab can be installed under a prefix.
func hasAPIRoot(path []string) bool {
	return strings.Contains(strings.ToLower("/"+strings.Join(path, "/")), "/api/v4")
}

// renamedToken matches an alias of GitHub's clone token. The response would have it under a name that is not blanked.
var renamedToken = regexp.MustCompile(`:([\s,\x{FEFF}]|#.*)*tempCloneToken`)

// describeGraphQL names a call to a GraphQL endpoint whose queries cannot read secrets.
func describeGraphQL(call approvals.Call, r reading) Operation {
	switch text(r.GraphQL().Operation) {
	case "query":
		return Operation{Name: "graphql.query", Reads: !renamedToken.MatchString(r.GraphQL().Documents)}
	case "mutation":
		return Operation{Name: "graphql.mutation"}
	}
	return Operation{AnyOf: "graphql.", Reads: isGetOrHead(call.Method) && call.Query == "" && len(call.Body) == 0}
}
