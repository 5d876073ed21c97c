package repeat

import (
	"bytes"
	"encoding/xml"
	"net/http"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
)

// tokenHeaders carry the idempotency token of some AWS operations.
var tokenHeaders = []string{"client-token", "x-client-token", "x-amz-client-token", "x-amzn-client-token"}

// isTokenName reports whether a parameter of an AWS operation is its idempotency token. Services differ in case.
func isTokenName(name string) bool {
	return strings.EqualFold(name, "ClientToken") || strings.EqualFold(name, "ClientRequestToken")
}

// withoutClientToken returns a copy of an AWS call without the value of its idempotency token, and that value. The SDK
// makes up a new token each time the program repeats its call. The copy is only compared, never sent.
func withoutClientToken(call approvals.Call) (_ approvals.Call, token string) {
	call.Query, token = cutFormToken(call.Query)
	call.Headers = slices.Clone(call.Headers)
	for i, h := range call.Headers {
		if slices.Contains(tokenHeaders, strings.ToLower(h.Name)) {
			token, call.Headers[i].Value = token+h.Value, ""
		}
	}
	// An uploaded object and the payload of a function are the user's data, in which every byte counts.
	if call.Method != http.MethodPost || strings.HasSuffix(call.Path, "/invocations") {
		return call, token
	}
	var start, end int
	switch media := callcheck.MediaType(call.Headers); {
	case media == "application/x-www-form-urlencoded":
		rest, found := cutFormToken(string(call.Body))
		call.Body = []byte(rest)
		return call, token + found
	case strings.Contains(media, "json"):
		start, end = findJSONToken(call.Body)
	case media == "" || strings.Contains(media, "xml"):
		start, end = findXMLToken(call.Body)
	}
	token += string(call.Body[start:end])
	call.Body = slices.Concat(call.Body[:start], call.Body[end:])
	return call, token
}

func cutFormToken(form string) (rest, token string) {
	offset := 0
	for field := range strings.SplitSeq(form, "&") {
		if name, value, _ := strings.Cut(field, "="); isTokenName(name) {
			return form[:offset+len(name)] + form[offset+len(field):], value
		}
		offset += len(field) + 1
	}
	return form, ""
}

// findJSONToken returns the place of the token among the top-level members of an object. Deeper ones are user data.
func findJSONToken(body []byte) (start, end int) {
	d := jsontext.NewDecoder(bytes.NewReader(body))
	if open, err := d.ReadToken(); err != nil || open.Kind() != '{' {
		return 0, 0
	}
	for d.PeekKind() == '"' {
		name, err := d.ReadToken()
		if err != nil {
			break
		}
		wanted := isTokenName(name.String())
		value, err := d.ReadValue()
		if err != nil {
			break
		}
		if wanted && value.Kind() == '"' {
			return int(d.InputOffset()) - len(value), int(d.InputOffset())
		}
	}
	return 0, 0
}

// findXMLToken returns the place of the token among the children of the root element.
func findXMLToken(body []byte) (start, end int) {
	d := xml.NewDecoder(bytes.NewReader(body))
	for depth := 0; ; {
		before := int(d.InputOffset())
		next, err := d.RawToken()
		if err != nil {
			return 0, 0
		}
		switch element := next.(type) {
		case xml.StartElement:
			depth, start = depth+1, int(d.InputOffset())
		case xml.EndElement:
			if depth--; depth == 1 && isTokenName(element.Name.Local) {
				return start, before
			}
		}
	}
}
