package approvals

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash"
	"maps"
	"slices"
	"time"
)

// Header is one header of a call. Headers are sent in order.
type Header struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Call is a ticket's privileged HTTP request, exactly as it will be sent. Path is the escaped path under the upstream's
// base URL; Query is the raw query without "?". A Call never changes after submit.
type Call struct {
	Upstream string   `json:"upstream"`
	Method   string   `json:"method"`
	Path     string   `json:"path"`
	Query    string   `json:"query,omitempty"`
	Headers  []Header `json:"headers,omitempty"`
	Body     []byte   `json:"body,omitempty"`
	// RecordedQuery is Query without its redacted values, or "" if it has none. Events and tables then hold only this
	// text, and Query is encrypted with the body. A call that was read without its body has this text as its Query.
	RecordedQuery string `json:"-"`
	// FormValues has what a person entered in the form that built the call, by field. It is encrypted with the body, and
	// is not sent.
	FormValues map[string]string `json:"-"`
	// Key is the ticket's key.
	Key Key `json:"-"`
}

// Binding is everything that an approval is bound to. A change to any field changes the digest, which invalidates the
// approvals.
type Binding struct {
	Caller     string
	OnBehalfOf string
	Call       Call
	// UpstreamDigest is the digest of the upstream's configuration (base URL,
	// credential references, limits), so that re-pointing an upstream is noticed.
	UpstreamDigest string
	CallbackURL    string
	ExpiresAt      time.Time
	// NotBefore is the earliest time to send the call. Zero means at once.
	NotBefore time.Time
	// Justification and Metadata are shown to approvers with the call.
	Justification string
	Metadata      map[string]string
}

// Digest returns the request digest in hex. It is the HMAC-SHA256, under the ticket's key, of a domain-separated
// canonical form. Each field is prefixed with its length, so two different bindings never have the same bytes. Without
// the key, an attacker can neither forge a digest nor guess the call from it. For a ticket submitted without a key, it
// is a SHA-256 over fewer fields.
func (b Binding) Digest() string {
	h := b.Call.Key.hash()
	write := func(s string) { writeField(h, s) }
	if b.Call.Key.keyed() {
		write("countersign-request/v2")
		write(b.Justification)
		writeCount(h, len(b.Metadata))
		for _, name := range slices.Sorted(maps.Keys(b.Metadata)) {
			write(name)
			write(b.Metadata[name])
		}
	} else {
		write("countersign-request/v1")
	}
	write(b.Caller)
	write(b.OnBehalfOf)
	write(b.Call.Upstream)
	write(b.UpstreamDigest)
	write(b.Call.Method)
	write(b.Call.Path)
	write(b.Call.Query)
	writeCount(h, len(b.Call.Headers))
	for _, f := range b.Call.Headers {
		write(f.Name)
		write(f.Value)
	}
	write(b.Call.BodyDigest())
	write(b.CallbackURL)
	write(b.ExpiresAt.UTC().Format(time.RFC3339Nano))
	if !b.NotBefore.IsZero() { // an extra field cannot collide with a binding that lacks it
		write(b.NotBefore.UTC().Format(time.RFC3339Nano))
	}
	return hex.EncodeToString(h.Sum(nil))
}

// BodyDigest returns the digest of the body in hex; see [Key.Commit].
func (c Call) BodyDigest() string { return c.Key.Commit(commitBody, c.Body) }

// check validates the call against the limits. It refuses invalid UTF-8, which neither events nor the stored call could
// return unchanged.
func (c Call) check() error {
	for _, f := range []struct {
		what, text string
		limit      int
	}{
		{"upstream", c.Upstream, MaxName},
		{"method", c.Method, MaxMethod},
		{"path", c.Path, MaxPath},
		{"query", c.Query, MaxQuery},
	} {
		if err := checkText(f.what, f.text, f.limit); err != nil {
			return err
		}
	}
	if len(c.Headers) > MaxHeaders {
		return refuse(CodeInvalid, "the call has %d headers, at most %d are allowed", len(c.Headers), MaxHeaders)
	}
	for _, h := range c.Headers {
		if err := checkText("a header name", h.Name, MaxHeaderName); err != nil {
			return err
		}
		if err := checkText("a header value", h.Value, MaxHeaderValue); err != nil {
			return err
		}
	}
	if len(c.Body) > MaxBody {
		return refuse(CodeInvalid, "the body is %d bytes long, at most %d are allowed", len(c.Body), MaxBody)
	}
	return nil
}

// Fingerprint returns the short form of a request digest that people compare: the first 16 hex digits, in groups of
// four, of its HMAC-SHA256 under the installation's key. The key prevents guessing a request's secrets from the
// fingerprint. It returns "" if the key or the digest is empty.
func Fingerprint(key []byte, digest string) string {
	if len(key) == 0 || digest == "" {
		return ""
	}
	h := hmac.New(sha256.New, key)
	_, _ = h.Write([]byte(digest)) // a hash never fails
	text := hex.EncodeToString(h.Sum(nil)[:8])
	return text[0:4] + " " + text[4:8] + " " + text[8:12] + " " + text[12:16]
}

func writeField(h hash.Hash, s string) {
	writeCount(h, len(s))
	_, _ = h.Write([]byte(s)) // a hash never fails
}

func writeCount(h hash.Hash, n int) {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], uint64(n)) //nolint:gosec // a length is never negative
	_, _ = h.Write(b[:])
}
