package preset

import (
	"encoding/binary"
	"encoding/xml"
	"fmt"
	"net/http"
	"strings"
)

// The XML errors of AWS. Each takes the code, the message and the request id.
const (
	s3Error    = `<Error><Code>%s</Code><Message>%s</Message><RequestId>%s</RequestId></Error>`
	ec2Error   = `<Response><Errors><Error><Code>%s</Code><Message>%s</Message></Error></Errors><RequestID>%s</RequestID></Response>`
	queryError = `<ErrorResponse><Error><Type>Sender</Type><Code>%s</Code><Message>%s</Message></Error><RequestId>%s</RequestId></ErrorResponse>`
)

// awsError writes an error in the protocol that the request uses.
func awsError(h http.Header, e Error, r *http.Request) []byte {
	layout, code := awsXMLLayout(r), e.camelCode()
	if e.Retry && e.Status == http.StatusTooManyRequests { // most SDKs recognize throttling by the code alone
		code = "Throttling"
		if layout == s3Error {
			code = "SlowDown"
		}
	}
	h.Set("X-Amz-Request-Id", e.RequestID)
	h.Set("X-Amzn-Requestid", e.RequestID)
	switch {
	case r.Header.Get("Smithy-Protocol") == "rpc-v2-cbor":
		h.Set("Smithy-Protocol", "rpc-v2-cbor")
		h.Set("Content-Type", "application/cbor")
		return cborMap("__type", code, "message", e.Message)
	case layout != "":
		h.Set("Content-Type", "application/xml")
		return fmt.Appendf([]byte(xml.Header), layout, code, escapeXML(e.Message), escapeXML(e.RequestID))
	}
	h.Set("X-Amzn-Errortype", code)
	return jsonBody(h, object{"__type": code, "message": e.Message})
}

// awsXMLLayout returns the XML error of the request's service, or "" if the service uses JSON.
func awsXMLLayout(r *http.Request) string {
	var service string
	if scope := sigV4Credential(r.Header.Get(authorization)); len(scope) > 2 {
		service = scope[len(scope)-2]
	}
	switch {
	case r.Header.Get("X-Amz-Target") != "":
		return ""
	case service == "ec2":
		return ec2Error
	case IsS3(service):
		return s3Error
	case service == "route53", service == "cloudfront", r.URL.Query().Has("Action"),
		strings.HasPrefix(r.Header.Get("Content-Type"), "application/x-www-form-urlencoded"):
		return queryError
	case service == "": // an unsigned request, which mostly S3 clients make
		return s3Error
	}
	return ""
}

func escapeXML(text string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(text)) // a Builder never fails
	return b.String()
}

// cborMap encodes names and values as a map of text strings (RFC 8949).
func cborMap(texts ...string) []byte {
	const beginMap, text32, end = 0xbf, 0x7a, 0xff
	out := []byte{beginMap}
	for _, text := range texts {
		out = binary.BigEndian.AppendUint32(append(out, text32), uint32(len(text))) //nolint:gosec // messages are short
		out = append(out, text...)
	}
	return append(out, end)
}
