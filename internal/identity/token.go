package identity

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
)

// algorithms are the accepted signature algorithms. All are asymmetric, so a verifier cannot forge a token.
var algorithms = []string{"RS256", "ES256", "EdDSA"}

// types are the accepted values of typ. The same keys also sign tokens for other purposes, such as logout tokens.
var types = []string{"", "jwt", "at+jwt", "application/at+jwt"}

// header is what an unverified token says about how to verify it. Nothing else in it is trusted yet.
type header struct{ alg, kid, issuer string }

// peek reads a token without verifying it.
func peek(raw string) (header, error) {
	if len(raw) > maxTokenBytes {
		return header{}, invalid("it is longer than %d bytes", maxTokenBytes)
	}
	parts := strings.Split(raw, ".")
	if len(parts) != 3 || parts[2] == "" {
		return header{}, invalid("it does not have three parts")
	}
	head, err := object(parts[0])
	if err != nil {
		return header{}, err
	}
	body, err := object(parts[1])
	if err != nil {
		return header{}, err
	}
	out := header{alg: head.text("alg"), kid: head.text("kid"), issuer: body.text("iss")}
	switch {
	case !slices.Contains(algorithms, out.alg):
		return header{}, invalid("its signature algorithm is not supported")
	case !slices.Contains(types, strings.ToLower(head.text("typ"))):
		return header{}, invalid("its token type is not accepted")
	case out.issuer == "":
		return header{}, invalid("it names no issuer")
	}
	return out, nil
}

func object(part string) (claims, error) {
	raw, err := base64.RawURLEncoding.Strict().DecodeString(part)
	if err != nil {
		return nil, invalid("a part is not base64url")
	}
	var out claims
	if json.Unmarshal(raw, &out) != nil || out == nil {
		return nil, invalid("a part is not a JSON object")
	}
	return out, nil
}

// claims holds a token's claims by their exact names. In a struct, encoding/json would read "SUB" as "sub".
type claims map[string]json.RawMessage

// text returns a string claim, or "" if the claim is missing or has another type.
func (c claims) text(name string) string {
	var out string
	if json.Unmarshal(c[name], &out) != nil {
		return ""
	}
	return out
}

// comparable returns the claims that are strings or lists. It leaves out an address that the issuer has not
// verified, because the user may have typed any address.
func (c claims) comparable() map[string]any {
	out := make(map[string]any, len(c))
	for name, raw := range c {
		var v any
		if json.Unmarshal(raw, &v) != nil {
			continue
		}
		switch v.(type) {
		case string, []any:
			out[name] = v
		}
	}
	if verified, _ := c.emailVerified(); !verified {
		delete(out, "email")
	}
	return out
}

// audience returns aud, which is a string or an array of strings.
func (c claims) audience() []string {
	if one := c.text("aud"); one != "" {
		return []string{one}
	}
	var many []string
	if json.Unmarshal(c["aud"], &many) != nil {
		return nil
	}
	return many
}

// auth0Userinfo matches the userinfo endpoint of an Auth0 tenant, which differs from the issuer's on a custom domain.
var auth0Userinfo = regexp.MustCompile(`^https://[a-z0-9.-]+\.auth0(app)?\.com/userinfo$`)

// checkParties checks the issuer, the audience and the subject. A token that is also for other services must have been
// issued to us, because those services could replay it. The provider's own userinfo endpoint, which Auth0 adds to
// access tokens, is not another service.
func (c claims) checkParties(issuer string, audiences []string) error {
	subject, given := c.text("sub"), c.audience()
	ours := func(name string) bool { return name != "" && slices.Contains(audiences, name) }
	services := slices.DeleteFunc(slices.Clone(given), func(name string) bool {
		return !ours(name) && (name == strings.TrimSuffix(issuer, "/")+"/userinfo" || auth0Userinfo.MatchString(name))
	})
	switch {
	case c.text("iss") != issuer:
		return invalid("it is from another issuer")
	case !slices.ContainsFunc(given, ours):
		return invalid("it is for another audience")
	case len(services) > 1 && !ours(c.text("azp")):
		return invalid("it has several audiences and was issued to another one")
	case subject == "" || len(subject) > MaxSubject || strings.ContainsFunc(subject, unicode.IsControl):
		return invalid("its subject is missing, too long, or holds control characters")
	case c["events"] != nil:
		return invalid("it is a security event token")
	}
	return nil
}

// checkTimes checks that the token is valid now.
func (c claims) checkTimes(now time.Time) error {
	expires, ok := c.time("exp")
	if !ok || !now.Before(expires.Add(Leeway)) {
		return invalid("it has expired")
	}
	for _, name := range []string{"nbf", "iat"} {
		from, ok := c.time(name)
		if c[name] != nil && (!ok || from.After(now.Add(Leeway))) {
			return invalid("it is not valid yet: %s", name)
		}
	}
	return nil
}

// maxTime is the latest time that a claim can have: the end of the year 9999.
const maxTime = 253402300799

// time returns a claim that is a time in seconds since 1970 (RFC 7519 section 2).
func (c claims) time(name string) (time.Time, bool) {
	var seconds float64
	if c[name] == nil || bytes.Equal(c[name], []byte("null")) ||
		json.Unmarshal(c[name], &seconds) != nil || seconds < 0 || seconds > maxTime {
		return time.Time{}, false
	}
	return time.Unix(int64(seconds), 0), true
}

// emailVerified reports whether the issuer has verified the address, and whether it says either
// way. Entra sends xms_edov instead of email_verified. Some providers send a string.
func (c claims) emailVerified() (verified, stated bool) {
	for _, name := range []string{"email_verified", "xms_edov"} {
		if value := string(c[name]); value != "" && value != "null" {
			return value == "true" || value == `"true"`, true
		}
	}
	return false, false
}

// email returns the address if the issuer has verified it.
func (c claims) email() string {
	if verified, _ := c.emailVerified(); verified {
		return c.text("email")
	}
	return ""
}
