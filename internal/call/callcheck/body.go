package callcheck

import (
	"bytes"
	"encoding/json"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"countersign/approvals"
)

// JSONContentType is the header of a JSON body. Every upstream accepts it, even if Content-Type is not listed.
func JSONContentType() approvals.Header {
	return approvals.Header{Name: "Content-Type", Value: "application/json"}
}

// MediaType returns the media type of the Content-Type among headers, in lower case. It returns "" if there is none.
func MediaType(headers []approvals.Header) string {
	for _, h := range headers {
		if strings.EqualFold(h.Name, "Content-Type") {
			media, _, _ := strings.Cut(h.Value, ";")
			return strings.ToLower(strings.TrimSpace(media))
		}
	}
	return ""
}

// IsJSON reports whether a media type stands for one JSON value.
func IsJSON(media string) bool {
	return strings.HasSuffix(media, "/json") || strings.HasSuffix(media, "+json") || strings.HasSuffix(media, "/x-json") ||
		strings.HasPrefix(media, "application/x-amz-json")
}

// SetJSONBody sets the body of a call from the body field of a submit or a fixture. Without a Content-Type the call gets
// that of JSON. With one that is not JSON, a string is sent as its text.
func SetJSONBody(call *approvals.Call, value []byte) {
	call.Body = value
	typed := slices.ContainsFunc(call.Headers, func(h approvals.Header) bool { return strings.EqualFold(h.Name, "Content-Type") })
	var text string
	switch media := MediaType(call.Headers); {
	case !typed:
		call.Headers = append(call.Headers, JSONContentType())
	case media != "" && !IsJSON(media) && bytes.HasPrefix(value, []byte(`"`)) && json.Unmarshal(value, &text) == nil:
		call.Body = []byte(text)
	}
}

// Typed builds the call that `countersign submit` would make from what a person typed. Target is the path with its query.
func Typed(upstream, method, target string, headers []approvals.Header, body []byte) approvals.Call {
	call := approvals.Call{Upstream: upstream, Method: strings.ToUpper(method), Headers: headers, Body: body}
	call.Path, call.Query, _ = strings.Cut(target, "?")
	if values, err := url.ParseQuery(call.Query); err == nil && Query(call.Query) != nil {
		call.Query = strings.ReplaceAll(values.Encode(), "+", "%20")
	}
	if MediaType(headers) == "" && utf8.Valid(body) && json.Valid(body) && string(bytes.TrimSpace(body)) != "null" {
		SetJSONBody(&call, bytes.TrimSpace(body))
	}
	return call
}
