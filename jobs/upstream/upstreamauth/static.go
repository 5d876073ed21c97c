package upstreamauth

import (
	"fmt"
	"net/http"
	"net/url"

	"countersign/internal/call/callcheck"
	"countersign/internal/egress"
	"countersign/policy"
)

func basic(c *policy.BasicAuth) signer {
	return func(req *http.Request, _ []byte) ([]egress.Secret, error) {
		req.SetBasicAuth(c.Username.Reveal(), c.Password.Reveal())
		if c.Password.IsZero() { // the username is an API key
			return secrets(req.Header.Get("Authorization"), c.Username.Reveal()), nil
		}
		return secrets(req.Header.Get("Authorization")), nil // the scrubber finds the password in it
	}
}

// query appends the parameter. It leaves the approved query as it is, byte for byte.
func query(c *policy.QueryAuth) signer {
	return func(req *http.Request, _ []byte) ([]egress.Secret, error) {
		if callcheck.HasParameter(req.URL.RawQuery, c.Name) {
			return nil, fmt.Errorf("the query parameter %s carries the credential, so a caller cannot set it", c.Name)
		}
		if req.URL.RawQuery != "" {
			req.URL.RawQuery += "&"
		}
		req.URL.RawQuery += c.Name + "=" + url.QueryEscape(c.Value.Reveal())
		return secrets(c.Value.Reveal()), nil
	}
}

func secrets(values ...string) []egress.Secret {
	out := make([]egress.Secret, len(values))
	for i, value := range values {
		out[i] = egress.NewSecret(value)
	}
	return out
}
