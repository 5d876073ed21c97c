package mcptool

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"countersign/internal/call/callcheck"
	"countersign/internal/call/request"
)

const (
	headerMark                 = "x-mcp-header"
	base64Prefix, base64Suffix = "=?base64?", "?="
)

// eachParam visits the arguments that the schema marks with x-mcp-header, including those that are absent.
func eachParam(definition json.RawMessage, arguments []byte, visit func(header string, value request.Value)) {
	if !bytes.Contains(definition, []byte(headerMark)) {
		return
	}
	var descend func(schema, values request.Value)
	descend = func(schema, values request.Value) {
		properties := schema.Get("properties")
		names, _ := properties.Names() // a schema without properties marks nothing
		for _, name := range names {
			if mark := properties.At(name, headerMark); mark.Kind() == request.String && httpguts.ValidHeaderFieldName(mark.Text()) {
				visit("Mcp-Param-"+mark.Text(), values.Get(name))
			}
			descend(properties.Get(name), values.Get(name))
		}
	}
	descend(request.ParseJSON(definition).Get("inputSchema"), request.ParseJSON(arguments))
}

// hasHeader reports whether a value is one that a header repeats.
func hasHeader(value request.Value) bool {
	kind := value.Kind()
	return value.Err() == nil && kind != request.Object && kind != request.List && kind != request.Null
}

// ParamHeaders returns the Mcp-Param-* headers of a call. [Stateless] requires them.
func ParamHeaders(definition json.RawMessage, arguments []byte) map[string]string {
	out := make(map[string]string)
	eachParam(definition, arguments, func(header string, value request.Value) {
		if hasHeader(value) {
			out[header] = HeaderText(value.Text())
		}
	})
	return out
}

// CheckParamHeaders returns an error if a request's Mcp-Param-* headers do not repeat its arguments. A proxy in front
// may have acted on them.
func CheckParamHeaders(definition json.RawMessage, arguments []byte, headers http.Header) (err error) {
	eachParam(definition, arguments, func(header string, value request.Value) {
		switch given := headers.Values(header); {
		case len(given) == 0 && hasHeader(value):
			err = fmt.Errorf("the header %s is missing", header)
		case len(given) > 1, len(given) == 1 && !repeats(given[0], value):
			err = fmt.Errorf("the header %s does not match its argument", header)
		}
	})
	return err
}

func repeats(header string, value request.Value) bool {
	if !hasHeader(value) || !callcheck.PlainValue(header) {
		return false
	}
	if rest, ok := strings.CutPrefix(header, base64Prefix); ok && strings.HasSuffix(rest, base64Suffix) {
		decoded, err := base64.StdEncoding.DecodeString(strings.TrimSuffix(rest, base64Suffix))
		if header = string(decoded); err != nil {
			return false
		}
	}
	if header == value.Text() || value.Kind() == request.String {
		return header == value.Text()
	}
	given, err := strconv.ParseFloat(header, 64) // 42 repeats 42.0
	number, notNumber := strconv.ParseFloat(value.Text(), 64)
	const maxExact = 1 << 53
	return err == nil && notNumber == nil && given == number && max(number, -number) < maxExact
}

// HeaderText encodes a value that a header cannot carry as it is.
func HeaderText(text string) string {
	if callcheck.PlainValue(text) && text == strings.TrimSpace(text) && !strings.HasPrefix(text, base64Prefix) {
		return text
	}
	return base64Prefix + base64.StdEncoding.EncodeToString([]byte(text)) + base64Suffix
}
