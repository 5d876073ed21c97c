package display

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"countersign/approvals"
)

// Limits of the text that is extracted from protobuf: all of it and each value in bytes, and the nesting.
const (
	maxExtracted      = 8 << 10
	maxExtractedValue = 300
	maxProtobufDepth  = 16
)

// kubernetesMagic starts every Kubernetes protobuf object.
const kubernetesMagic = "k8s\x00"

// cborMagic starts every Kubernetes CBOR object.
const cborMagic = "\xd9\xd9\xf7"

// IsOpaque reports whether the body has fields that people cannot read: a Kubernetes object in a binary format, or compressed
// JSON.
func (m Masked) IsOpaque() bool {
	media := m.reading.ContentType()
	declared := strings.Contains(media, "kubernetes.protobuf") || (strings.Contains(media, "json") && m.reading.Encoded())
	return (declared && m.BodySize() > 0) || bytes.HasPrefix(m.call.Body, []byte(kubernetesMagic)) || bytes.HasPrefix(m.call.Body, []byte(cborMagic))
}

// eachField visits the length-delimited fields of a message. It returns false if the message is malformed.
func eachField(message []byte, visit func(protowire.Number, []byte)) bool {
	for len(message) > 0 {
		number, kind, tag := protowire.ConsumeTag(message)
		if tag < 0 {
			return false
		}
		size := protowire.ConsumeFieldValue(number, kind, message[tag:])
		if size < 0 {
			return false
		}
		if kind == protowire.BytesType {
			value, _ := protowire.ConsumeBytes(message[tag:])
			visit(number, value)
		}
		message = message[tag+size:]
	}
	return true
}

// IsProtobufSecret reports whether a body is a Secret in Kubernetes protobuf.
func IsProtobufSecret(body []byte) (secret bool) {
	const typeMeta, kind = 1, 2
	envelope, ok := bytes.CutPrefix(body, []byte(kubernetesMagic))
	if !ok {
		return false
	}
	eachField(envelope, func(number protowire.Number, meta []byte) {
		if number == typeMeta {
			eachField(meta, func(number protowire.Number, name []byte) {
				secret = secret || number == kind && (string(name) == "Secret" || string(name) == "SecretList")
			})
		}
	})
	return secret
}

// ProtobufText returns the text values of a Kubernetes protobuf body, quoted, with a line for each message. The format
// has no field names. ProtobufText returns "" for a Secret and for any other body.
func ProtobufText(call approvals.Call) string {
	envelope, ok := bytes.CutPrefix(call.Body, []byte(kubernetesMagic))
	if !ok || IsProtobufSecret(call.Body) || namesSecrets(call.Path) {
		return ""
	}
	var x extractor
	x.message(envelope, 0)
	if x.cut {
		x.out.WriteString("\n[more text is not shown]")
	}
	return strings.TrimPrefix(x.out.String(), "\n")
}

// namesSecrets reports whether a path ends in the resource secrets or in one of its objects.
func namesSecrets(path string) bool {
	steps := strings.Split(strings.ToLower(strings.Trim(path, "/")), "/")
	n := len(steps)
	return steps[n-1] == "secrets" || n > 1 && steps[n-2] == "secrets" && (n < 3 || steps[n-3] != "namespaces")
}

type extractor struct {
	out strings.Builder
	cut bool
}

func (x *extractor) message(message []byte, depth int) {
	separator := "\n"
	eachField(message, func(_ protowire.Number, value []byte) {
		switch {
		case len(value) == 0 || x.cut:
		case x.out.Len() >= maxExtracted:
			x.cut = true
		case depth < maxProtobufDepth && isMessage(value):
			x.message(value, depth+1)
			separator = "\n"
		default:
			x.out.WriteString(separator + quoteValue(value))
			separator = " "
		}
	})
}

// isMessage tells a message from a string, which have the same encoding. A message has control characters, or starts
// with the tag of its first field, which is a line feed.
func isMessage(value []byte) bool {
	return (value[0] < ' ' || oddBytes(value) > 0) && eachField(value, func(protowire.Number, []byte) {})
}

func quoteValue(value []byte) string {
	switch {
	case !utf8.Valid(value):
		return fmt.Sprintf("[binary, %d bytes]", len(value))
	case len(value) > maxExtractedValue:
		return fmt.Sprintf("%q[cut, %d bytes in all]", bytes.ToValidUTF8(value[:maxExtractedValue], nil), len(value))
	}
	return strconv.Quote(string(value))
}
