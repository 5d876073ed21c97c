package client

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// messageSignature is what Countersign writes about each of its signatures in Signature-Input (RFC 9421): the label, then
// exactly these components and parameters. A request may have others, which are passed over.
var messageSignature = regexp.MustCompile(`^([a-z][a-z0-9]{0,15})=` +
	`(\("@method" "@target-uri" "content-digest" "content-type" "webhook-id" "webhook-timestamp"\)` +
	`;created=([0-9]{1,12});expires=([0-9]{1,12});keyid="[A-Za-z0-9_-]{1,64}";alg="ed25519";tag="countersign-callback")$`)

// receivedAt checks an origin as receivers know it.
func receivedAt(origin string) (string, error) {
	u, err := url.Parse(origin)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.User != nil || strings.TrimSuffix(u.Path, "/") != "" || strings.ContainsAny(origin, "?#") {
		return "", errors.New("client: CallbackConfig.ReceivedAt must be an origin such as https://payroll.example.com")
	}
	own := map[string]string{"https": ":443", "http": ":80"}[u.Scheme]
	return u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), own), nil
}

// VerifyRequest is like Verify, but takes a request whose body has been read. If ReceivedAt is configured, the request
// needs an HTTP message signature (RFC 9421) for the exact URL that received it.
func (v *Verifier) VerifyRequest(r *http.Request, body []byte) error {
	if v.receivedAt == "" {
		return v.Verify(r.Context(), r.Header, body)
	}
	_, at, _, err := signed(r.Header)
	if err != nil {
		return err
	}
	now := v.now()
	if now.Sub(at) > v.tolerance || at.Sub(now) > v.tolerance {
		return ErrCallbackTime
	}
	proofs, err := v.messageProofs(r, body, now)
	switch {
	case err != nil:
		return err
	case len(proofs) == 0:
		return ErrCallbackSignature
	case asymmetric(v.keys, proofs):
		return v.addressed(body)
	case v.jwks == nil:
		return ErrCallbackSignature
	}
	if err := v.jwks.verify(r.Context(), proofs, now); err != nil {
		return err
	}
	return v.addressed(body)
}

// messageProofs are the signatures of a request that are in force, each with what it must be over.
func (v *Verifier) messageProofs(r *http.Request, body []byte, now time.Time) (out []proof, err error) {
	signatures := members(r.Header.Values("Signature"))
	late := false
	for _, input := range members(r.Header.Values("Signature-Input")) {
		m := messageSignature.FindStringSubmatch(input)
		if m == nil {
			continue
		}
		created, _ := strconv.ParseInt(m[3], 10, 64) // twelve digits fit
		expires, _ := strconv.ParseInt(m[4], 10, 64)
		if time.Unix(created, 0).Sub(now) > v.tolerance || !now.Before(time.Unix(expires, 0).Add(v.tolerance)) {
			late = true
			continue
		}
		for _, s := range signatures {
			encoded, found := strings.CutPrefix(s, m[1]+"=:")
			raw, err := base64.StdEncoding.Strict().DecodeString(strings.TrimSuffix(encoded, ":"))
			if found && err == nil && len(out) < maxTries {
				out = append(out, proof{content: v.signatureBase(r, body, m[2]), signature: raw})
			}
		}
	}
	if late && len(out) == 0 {
		return nil, ErrCallbackTime
	}
	return out, nil
}

// members splits a structured field dictionary. The members that we read contain no comma.
func members(lines []string) (out []string) {
	const most = 8 << 10
	all := strings.Join(lines, ",")
	if len(all) > most {
		return nil
	}
	for _, m := range strings.Split(all, ",") {
		out = append(out, strings.Trim(m, " \t"))
	}
	return out
}

// signatureBase is the text that a signature of this request must be over. The digest is that of the body as it came.
func (v *Verifier) signatureBase(r *http.Request, body []byte, parameters string) []byte {
	target := r.RequestURI // as it was on the wire, whatever a router has made of r.URL
	if !strings.HasPrefix(target, "/") {
		target = r.URL.RequestURI()
	}
	sum := sha256.Sum256(body)
	return fmt.Appendf(nil, "\"@method\": %s\n\"@target-uri\": %s%s\n\"content-digest\": sha-256=:%s:\n\"content-type\": %s\n"+
		"\"webhook-id\": %s\n\"webhook-timestamp\": %s\n\"@signature-params\": %s", r.Method, v.receivedAt, target,
		base64.StdEncoding.EncodeToString(sum[:]), strings.Join(r.Header.Values("Content-Type"), ", "),
		r.Header.Get("Webhook-Id"), r.Header.Get("Webhook-Timestamp"), parameters)
}
