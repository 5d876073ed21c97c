package repeat

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"countersign/approvals"
)

// UndoingMethods returns the methods of the later calls that can undo the request's call.
func (r Request) UndoingMethods() []string {
	if r.Effect == Adds {
		return []string{http.MethodDelete}
	}
	return []string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}
}

// UndoneBy reports whether a later call may have changed the object of the request's call. It reads only the upstream,
// the method and the path of each.
//
// A wrong yes costs a second card, and a wrong no passes an old result for a new one. So paths are compared loosely.
func (r Request) UndoneBy(call, later approvals.Call) bool {
	sameUpstream := call.Upstream == later.Upstream
	switch {
	case !slices.Contains(r.UndoingMethods(), later.Method):
		return false
	case r.ToolReads != nil: // nothing says which objects a tool touches
		return sameUpstream && !r.ToolReads(later.Path)
	case EffectOf(later) == Reads:
		return false
	}
	path, laterPath := segments(call.Path), segments(later.Path)
	if sameUpstream && nested(path, laterPath) {
		return true
	}
	// A host's Git endpoint and its API are often two upstreams.
	return r.Effect != Adds && sameRepository(repositoryOf(path), repositoryOf(laterPath))
}

// segments splits a path as the most lenient server would: decoded, in lower case, and without empty segments.
func segments(path string) []string {
	if decoded, err := url.PathUnescape(path); err == nil {
		path = decoded
	}
	return strings.FieldsFunc(strings.ToLower(path), func(r rune) bool { return r == '/' })
}

// nested reports whether two paths are equal, or one is below the other. A write to a collection can create any of its
// members, and deleting it removes them.
func nested(a, b []string) bool {
	n := min(len(a), len(b))
	return slices.Equal(a[:n], b[:n])
}

// repository is what a path says about the Git repository that it belongs to. The zero value means none.
type repository struct {
	// name is the repository's path. For a push or a fetch it may start with a prefix of the server. For one of GitLab's
	// projects it goes on with the rest of the call's path.
	name []string
	// id is set if the path has the repository's number instead of its name.
	id string
	// git means that the call is a push or a fetch.
	git bool
}

// repositoryOf reads the paths of git, and those of the APIs of GitHub, Gitea and GitLab.
func repositoryOf(path []string) repository {
	if n := len(path) - 1; n > 0 && (path[n] == "git-receive-pack" || path[n] == "git-upload-pack") {
		name := slices.Clone(path[:n])
		name[n-1] = strings.TrimSuffix(name[n-1], ".git")
		return repository{name: name, git: true}
	}
	if len(path) > 2 && path[0] == "api" { // as in /api/v4
		path = path[2:]
	}
	switch {
	case len(path) < 2:
	case path[0] == "repos" && len(path) > 2:
		return repository{name: path[1:3]}
	case path[0] != "projects" && path[0] != "repositories":
	case strings.Trim(path[1], "0123456789") == "":
		return repository{id: path[1]}
	default:
		return repository{name: path[1:]}
	}
	return repository{}
}

// sameRepository reports whether two calls may belong to one repository. A number counts only against a call of git,
// because other APIs have numbered projects too.
func sameRepository(a, b repository) bool {
	if b.git {
		a, b = b, a
	}
	switch {
	case !a.git:
		return a.name != nil && slices.Equal(a.name, b.name)
	case b.id != "":
		return true // a number can stand for any name
	case b.name == nil:
		return false
	}
	for start := range max(len(a.name)-1, 1) { // the owner and the name must remain
		if nested(a.name[start:], b.name) {
			return true
		}
	}
	return false
}
