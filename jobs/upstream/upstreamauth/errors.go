package upstreamauth

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"golang.org/x/oauth2"

	"countersign/internal/egress"
)

// jwtPattern matches a JSON Web Token. A token service may quote the assertion that it rejects.
var jwtPattern = regexp.MustCompile(`eyJ[\w-]+\.[\w.-]*`)

// cleanError returns an error without secrets. It does not wrap err, which may quote the response.
func cleanError(err error, values []string) error {
	hidden := secrets(values...)
	for _, value := range values { // OAuth 2.0 escapes a secret before it encodes it for Basic authentication
		hidden = append(hidden, egress.NewSecret(url.QueryEscape(value)))
	}
	return errors.New("get a token: " + egress.Scrub(jwtPattern.ReplaceAllString(reason(err), "[redacted]"), hidden...))
}

// reason describes a failed token request. Of a response body, it keeps only the error fields of OAuth 2.0 and GitHub.
func reason(err error) string {
	if blocked, ok := errors.AsType[*egress.BlockedError](err); ok {
		return fmt.Sprintf("%v: %v", blocked, blocked.Unwrap())
	}
	refusal, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok {
		return err.Error()
	}
	var body struct {
		Error, Message string
		Description    string `json:"error_description"`
	}
	_ = json.Unmarshal(refusal.Body, &body) // any other body is left out
	return strings.Join(strings.Fields(fmt.Sprintf("the token service responded with status %d %s %s",
		refusal.Response.StatusCode, cmp.Or(refusal.ErrorCode, body.Error), cmp.Or(body.Description, body.Message))), " ")
}
