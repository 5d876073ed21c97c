package repeat

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/xml"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
)

const formType = "application/x-www-form-urlencoded"

// withoutClientToken returns a copy of an AWS call without the value of its idempotency token, and that value. The SDK
// makes up a new token each time the program repeats its call. The copy is only compared, never sent.
func withoutClientToken(call approvals.Call) (_ approvals.Call, token string) {
	for _, place := range awsTokens().placesOf(call) {
		without := call
		switch place.in {
		case "header":
			without.Headers, token = cutHeader(call.Headers, place.name)
		case "query":
			without.Query, token = cutField(call.Query, place.name)
		default:
			without.Body, token = cutMember(call.Body, callcheck.MediaType(call.Headers), place.name)
		}
		if token != "" {
			return without, token
		}
	}
	return call, ""
}

func cutHeader(headers []approvals.Header, name string) (rest []approvals.Header, value string) {
	i := slices.IndexFunc(headers, func(h approvals.Header) bool { return strings.EqualFold(h.Name, name) })
	if i < 0 {
		return headers, ""
	}
	rest = slices.Clone(headers)
	rest[i].Value = ""
	return rest, headers[i].Value
}

// cutField cuts a value out of a query or a form.
func cutField(form, name string) (rest, value string) {
	offset := 0
	for field := range strings.SplitSeq(form, "&") {
		if value, found := strings.CutPrefix(field, name+"="); found {
			return form[:offset+len(name)] + form[offset+len(field):], value
		}
		offset += len(field) + 1
	}
	return form, ""
}

// cutMember cuts the value of a top-level member out of a body.
func cutMember(body []byte, media, name string) (rest []byte, value string) {
	var start, end int
	switch {
	case media == formType:
		form, found := cutField(string(body), name)
		return []byte(form), found
	case strings.Contains(media, "json"):
		start, end = findJSONToken(body, name)
	case media == "application/cbor":
		start, end = findCBORToken(body, name)
	case media == "" || strings.Contains(media, "xml"):
		start, end = findXMLToken(body, name)
	}
	return slices.Concat(body[:start], body[end:]), string(body[start:end])
}

// tokenLength is the length of a UUID, and of Terraform's tokens.
const tokenLength = 36

// findCBORToken returns the place of the text that follows a name. It does not decode the body: an SDK always sets the
// top-level member, so a name that occurs only once is that member's.
func findCBORToken(body []byte, name string) (start, end int) {
	const shortText, textWithLength = 0x60, 0x78                                                                  // RFC 8949 section 3
	head := slices.Concat([]byte{shortText + byte(len(name))}, []byte(name), []byte{textWithLength, tokenLength}) //nolint:gosec // names have under 24 bytes
	start = bytes.Index(body, head) + len(head)
	if bytes.Count(body, head) != 1 || start+tokenLength > len(body) {
		return 0, 0
	}
	return start, start + tokenLength
}

// findJSONToken returns the place of the token among the top-level members of an object. Deeper ones are user data.
func findJSONToken(body []byte, member string) (start, end int) {
	d := jsontext.NewDecoder(bytes.NewReader(body))
	if open, err := d.ReadToken(); err != nil || open.Kind() != '{' {
		return 0, 0
	}
	for d.PeekKind() == '"' {
		name, err := d.ReadToken()
		if err != nil {
			break
		}
		wanted := name.String() == member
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
func findXMLToken(body []byte, member string) (start, end int) {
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
			depth--
			if depth == 1 && element.Name.Local == member {
				return start, before
			}
		}
	}
}
