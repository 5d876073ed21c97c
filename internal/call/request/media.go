package request

import (
	"bytes"
	"mime"
	"slices"
	"strings"
)

// MaxParsed bounds the bodies whose values are read, in bytes.
const MaxParsed = 1 << 20

const (
	mediaForm     = "application/x-www-form-urlencoded"
	mediaGraphQL  = "application/graphql"
	mediaProtobuf = "application/vnd.kubernetes.protobuf"
	// protobufMagic starts every Kubernetes protobuf object.
	protobufMagic = "k8s\x00"
)

// jsonTypes are the media types besides …+json whose bodies are read as JSON. The last is YAML, which includes JSON.
var jsonTypes = []string{"application/json", "application/x-amz-json-1.0", "application/x-amz-json-1.1", "application/apply-patch+yaml"}

// MediaType returns the body's media type in lower case. It is "" unless there is exactly one and its charset is UTF-8
// or absent.
func (r *Reading) MediaType() string {
	declared := r.header("Content-Type")
	if len(declared) != 1 || strings.Contains(declared[0], ",") {
		return ""
	}
	media, params, err := mime.ParseMediaType(declared[0])
	if charset, named := params["charset"]; err != nil || named && !strings.EqualFold(charset, "utf-8") && !strings.EqualFold(charset, "utf8") {
		return ""
	}
	return media
}

// IsJSON reports whether the call declares a body of JSON in UTF-8 that is not compressed.
func (r *Reading) IsJSON() bool {
	media := r.MediaType()
	return (slices.Contains(jsonTypes, media) || strings.HasSuffix(media, "+json")) && !r.Encoded()
}

// IsForm reports whether the call declares a URL-encoded form in UTF-8 that is not compressed.
func (r *Reading) IsForm() bool { return r.MediaType() == mediaForm && !r.Encoded() }

// HasPairs reports whether the body is a URL-encoded form that can be split into its pairs. Unlike [Reading.IsForm], it
// accepts any charset that includes ASCII.
func (r *Reading) HasPairs() bool {
	media, _, _ := strings.Cut(r.ContentType(), ";")
	return strings.TrimSpace(media) == mediaForm && len(r.header("Content-Type")) == 1 && !r.Encoded() && r.checkCharset(r.formats()) == nil
}

// Encoded reports whether the body has a Content-Encoding, which the upstream would decode.
func (r *Reading) Encoded() bool { return len(r.codings()) > 0 }

// codings returns the content codings in the order in which they were applied.
func (r *Reading) codings() (out []string) {
	for _, value := range r.header("Content-Encoding") {
		for coding := range strings.SplitSeq(strings.ToLower(value), ",") {
			if coding = strings.TrimSpace(coding); coding != "identity" {
				out = append(out, coding)
			}
		}
	}
	return out
}

func (r *Reading) header(name string) (values []string) {
	for _, h := range r.call.Headers {
		if strings.EqualFold(h.Name, name) {
			values = append(values, h.Value)
		}
	}
	return values
}

// ContentType returns all Content-Type headers as one lower-case text. Lenient servers accept what MediaType rejects.
func (r *Reading) ContentType() string {
	return strings.ToLower(strings.TrimSpace(strings.Join(r.header("Content-Type"), ",")))
}

// declaresJSON reports whether the Content-Type is JSON or absent. Without a Content-Type some servers parse a form, in
// which & or ; starts a field even inside a JSON string.
func (r *Reading) declaresJSON() bool {
	if len(r.header("Content-Type")) == 0 {
		return !bytes.ContainsAny(r.call.Body, "&;")
	}
	return r.IsJSON()
}

// unreadableBody returns why the values of the body are not read, or nil.
func (r *Reading) unreadableBody() error {
	switch {
	case strings.Contains(r.ContentType(), mediaProtobuf) || bytes.HasPrefix(r.call.Body, []byte(protobufMagic)):
		return errProtobuf
	case len(r.call.Body) > MaxParsed:
		return errLarge
	case r.Encoded():
		return errCoded
	}
	return nil
}
