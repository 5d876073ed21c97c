package preset

import (
	"fmt"
	"net/http"
	"strings"
	"unicode"
)

// maxGitMessage keeps a message within one pkt-line, which holds 65,516 bytes.
const maxGitMessage = 8 << 10

// RenderGit writes an error for a request of git's smart HTTP protocol, whatever the upstream's error format. It returns
// a nil body for any other request.
//
// git prints the text of a failed GET, but discards the body of a failed POST. An error of a POST therefore has status
// 200 and is a fatal error in git's own protocol, as it is from git's own servers.
func RenderGit(h http.Header, e Error, r *http.Request) (status int, body []byte) {
	service := gitService(r)
	if service == "" {
		return e.Status, nil
	}
	message := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) { // git prints the message to a terminal as it is
			return ' '
		}
		return r
	}, strings.ToValidUTF8(e.Message[:min(len(e.Message), maxGitMessage)], ""))
	if r.Method == http.MethodGet || e.Status == http.StatusUnauthorized { // git signs in after a 401
		h.Set("Content-Type", "text/plain; charset=utf-8")
		return e.Status, []byte(message + "\n")
	}
	h.Set("Content-Type", "application/x-"+service+"-result")
	marker := "ERR "
	if service == "git-receive-pack" {
		marker = "\x03" // the side band for fatal errors
	}
	return http.StatusOK, fmt.Appendf(nil, "%04x%s%s", 4+len(marker)+len(message), marker, message)
}

// gitService returns the git service that a request is for, or "". Both the path and the request's form must fit, so
// that no other client can get a 200 for an error.
func gitService(r *http.Request) string {
	for _, service := range []string{"git-upload-pack", "git-receive-pack"} {
		if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/info/refs") && r.URL.RawQuery == "service="+service ||
			r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/"+service) && r.Header.Get("Content-Type") == "application/x-"+service+"-request" {
			return service
		}
	}
	return ""
}
