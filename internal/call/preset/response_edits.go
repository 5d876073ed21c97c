package preset

import (
	"net/http"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
)

// responseTokens are the members in which ordinary responses have a credential that would get a caller around the gate.
var responseTokens = map[string][]string{
	"github": {"temp_clone_token", "tempCloneToken"},
	"gitlab": {"runners_token"},
}

// gitHubLinks are the members with a link, besides those that end in _url. All but the first are in _links.
var gitHubLinks = []string{"url", "href", "self", "git"}

// fileRoutes return what a user has stored. That can be JSON with any members, such as a Terraform state.
var fileRoutes = map[string][]route{
	"github": routes(`
		GET /repos/{repo}/contents/{path...} file
		GET /repos/{repo}/readme/{path...}   file
		GET /repos/{repo}/git/blobs/{sha}    file`),
	"gitlab": routes(`
		GET /projects/{id}/repository/files/{rest...}   file
		GET /projects/{id}/repository/blobs/{rest...}   file
		GET /projects/{id}/jobs/{n}/artifacts/{rest...} file
		GET /projects/{id}/jobs/artifacts/{rest...}     file
		GET /projects/{id}/terraform/state/{rest...}    file
		GET /projects/{id}/secure_files/{n}/download    file
		GET /{kind}/{id}/packages/{rest...}             file
		GET /{kind}/{id}/uploads/{rest...}              file
		GET /projects/{id}/snippets/{n}/{rest...}       file
		GET /snippets/{n}/{rest...}                     file`),
}

// Tokens returns a test for the names of the JSON members that are blanked in the response to a call, or nil.
func (a API) Tokens(call approvals.Call) func(name string) bool {
	names := responseTokens[a.Preset]
	if names == nil || a.returnsFile(call) {
		return nil
	}
	return func(name string) bool { return slices.Contains(names, name) }
}

// Links returns a test for the names of the JSON members that clients follow in the response to a call, or nil.
func (a API) Links(call approvals.Call) func(name string) bool {
	switch {
	case a.Preset == "github" && !a.returnsFile(call):
		return func(name string) bool { return slices.Contains(gitHubLinks, name) || strings.HasSuffix(name, "_url") }
	case a.Preset == "anthropic" && strings.Contains(call.Path, "/batches") && !strings.HasSuffix(call.Path, "/results"):
		return func(name string) bool { return name == "results_url" }
	}
	return nil
}

func (a API) returnsFile(call approvals.Call) bool {
	path := a.restPath(reading{path: strings.Split(call.Path, "/")})
	if a.Preset == "github" {
		asksRaw := func(h approvals.Header) bool { return h.Name == "Accept" && strings.Contains(h.Value, "raw") }
		if !slices.ContainsFunc(call.Headers, asksRaw) {
			return false // the response describes the file
		}
		path = gitHubPath(path)
	}
	return slices.ContainsFunc(fileRoutes[a.Preset], func(r route) bool {
		_, matches := r.match(call.Method, path)
		return matches
	})
}

// sealWords are in the names of headers with which a client checks a body.
var sealWords = []string{"checksum", "digest", "md5", "sha256", "signature"}

// Editable reports whether a response is a JSON document of the API's own. A download, a part of a body, a stream and a
// body with a digest or a signature are not.
func Editable(status int, h http.Header) bool {
	media, _, _ := strings.Cut(strings.ToLower(h.Get("Content-Type")), ";")
	media = strings.TrimSpace(media)
	isFile := strings.Contains(media, ".raw") || h.Get("Content-Disposition") != ""
	if !callcheck.IsJSON(media) || isFile || status == http.StatusPartialContent {
		return false
	}
	for name := range h {
		name = strings.ToLower(name)
		if slices.ContainsFunc(sealWords, func(word string) bool { return strings.Contains(name, word) }) {
			return false
		}
	}
	return true
}
