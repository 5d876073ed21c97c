package egress

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// The headers of HTTP message signatures (RFC 9421).
const (
	HeaderSignatureInput   = "signature-input"
	HeaderMessageSignature = "signature"
)

const (
	// messageTag distinguishes our signatures from others on the same request.
	messageTag = "countersign-callback"
	// messageLife is how long a signature is valid.
	messageLife = 5 * time.Minute
)

// component is a part of a request that a signature covers, by its name in RFC 9421.
type component struct{ name, value string }

// signatureBase returns the signed text: a line for each component, and one for the signature's parameters (RFC 9421,
// section 2.5).
func signatureBase(covered []component, parameters string) string {
	var b strings.Builder
	for _, c := range covered {
		b.WriteString(`"` + c.name + `": ` + c.value + "\n")
	}
	b.WriteString(`"@signature-params": ` + parameters)
	return b.String()
}

// coveredBy returns the list of component names for Signature-Input.
func coveredBy(covered []component) string {
	names := make([]string, 0, len(covered))
	for _, c := range covered {
		names = append(names, `"`+c.name+`"`)
	}
	return "(" + strings.Join(names, " ") + ")"
}

// signMessage adds a signature for each key to a finished callback. It covers the method, the URL, the content, the id
// and the timestamp. Zero keys are skipped.
func signMessage(keys []SigningKey, target *url.URL, header http.Header, at time.Time) {
	covered := []component{{"@method", http.MethodPost}, {"@target-uri", targetURI(target)}}
	for _, name := range []string{HeaderContentDigest, "content-type", HeaderID, HeaderTimestamp} {
		covered = append(covered, component{name, header.Get(name)})
	}
	var inputs, signatures []string
	for _, key := range keys {
		private := key.private()
		if private == nil {
			continue
		}
		parameters := fmt.Sprintf(`%s;created=%d;expires=%d;keyid="%s";alg="ed25519";tag="%s"`,
			coveredBy(covered), at.Unix(), at.Add(messageLife).Unix(), key.PublicKey().ID(), messageTag)
		label := "sig" + strconv.Itoa(len(inputs)+1)
		signature := ed25519.Sign(private, []byte(signatureBase(covered, parameters)))
		inputs = append(inputs, label+"="+parameters)
		signatures = append(signatures, label+"=:"+base64.StdEncoding.EncodeToString(signature)+":")
	}
	if len(inputs) > 0 {
		header.Set(HeaderSignatureInput, strings.Join(inputs, ", "))
		header.Set(HeaderMessageSignature, strings.Join(signatures, ", "))
	}
}

// targetURI returns @target-uri as RFC 9421 defines it: a lower-case host without the default port, and the rest as it
// is sent.
func targetURI(u *url.URL) string {
	host := strings.ToLower(u.Host)
	if own := map[string]string{"https": ":443", "http": ":80"}[u.Scheme]; own != "" {
		host = strings.TrimSuffix(host, own)
	}
	return u.Scheme + "://" + host + u.RequestURI()
}
