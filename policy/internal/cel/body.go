package cel

import (
	"bytes"
	"mime"
	"slices"
	"strings"

	"cel.dev/cel-go/common/types"

	"countersign/approvals"
)

// maxConditionBody bounds the bodies that conditions look into, in bytes.
const maxConditionBody = 1 << 20

const (
	mediaForm     = "application/x-www-form-urlencoded"
	mediaGraphQL  = "application/graphql"
	mediaProtobuf = "application/vnd.kubernetes.protobuf"
	// protobufMagic starts every Kubernetes protobuf object.
	protobufMagic = "k8s\x00"
)

// contentTypes returns the values of the call's Content-Type headers.
func (q *Input) contentTypes() []string {
	var out []string
	for _, h := range q.Call.Headers {
		if strings.EqualFold(h.Name, "Content-Type") {
			out = append(out, h.Value)
		}
	}
	return out
}

// mediaType returns the body's media type. It is "" unless there is exactly one and its charset is UTF-8 or absent.
func (q *Input) mediaType() string {
	said := q.contentTypes()
	if len(said) != 1 || strings.Contains(said[0], ",") {
		return ""
	}
	media, params, err := mime.ParseMediaType(said[0])
	if charset, named := params["charset"]; err != nil || named && !strings.EqualFold(charset, "utf-8") {
		return ""
	}
	return media
}

// mentionsType reports whether any Content-Type contains a text. Lenient servers accept headers that mediaType rejects.
func (q *Input) mentionsType(text string) bool {
	return slices.ContainsFunc(q.contentTypes(), func(value string) bool { return strings.Contains(strings.ToLower(value), text) })
}

// declaresJSON reports whether the Content-Type is JSON in UTF-8, or absent. Without a Content-Type
// some servers parse a form, in which & or ; starts a field even inside a JSON string.
func (q *Input) declaresJSON() bool {
	if len(q.contentTypes()) == 0 {
		return !bytes.ContainsAny(q.Call.Body, "&;")
	}
	media := q.mediaType()
	return media == "application/json" || strings.HasSuffix(media, "+json")
}

// encoded reports whether the body has a Content-Encoding, which the upstream would decode.
func (q *Input) encoded() bool {
	return slices.ContainsFunc(q.Call.Headers, func(h approvals.Header) bool {
		return strings.EqualFold(h.Name, "Content-Encoding") && !strings.EqualFold(h.Value, "identity")
	})
}

// unreadableBody returns why no parser can read the body, or nil.
func (q *Input) unreadableBody() error {
	switch {
	case q.mentionsType(mediaProtobuf) || bytes.HasPrefix(q.Call.Body, []byte(protobufMagic)):
		return errProtobuf
	case len(q.Call.Body) > maxConditionBody:
		return errLarge
	case q.encoded():
		return errCoded
	}
	return nil
}

// parsed returns the variable body.
func (q *Input) parsed() any {
	if len(q.Call.Body) == 0 {
		return jsonNull{}
	}
	if err := q.unreadableBody(); err != nil {
		return types.WrapErr(err)
	}
	if !q.declaresJSON() {
		return types.WrapErr(errType)
	}
	v, err := parseJSON(string(q.Call.Body))
	if err != nil {
		return types.WrapErr(err)
	}
	return v
}
