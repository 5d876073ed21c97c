package preset

import (
	"bytes"
	"iter"

	"google.golang.org/protobuf/encoding/protowire"
)

// Field numbers of Kubernetes' protobuf messages.
const (
	fieldRaw protowire.Number = 2 // of the envelope, runtime.Unknown

	fieldMetadata protowire.Number = 1 // of every object

	fieldName         protowire.Number = 1 // of ObjectMeta
	fieldGenerateName protowire.Number = 2

	fieldSecretData       protowire.Number = 2
	fieldSecretType       protowire.Number = 3
	fieldSecretStringData protowire.Number = 4

	fieldMapKey protowire.Number = 1
)

// maxProtobufKeys bounds the keys that are listed. A summary has room for fewer.
const maxProtobufKeys = 200

// protobuf is an encoded message. It is read only for titles, never for a decision.
type protobuf []byte

// protobufObject returns the object in a body that is Kubernetes protobuf, as kubectl create sends it.
func protobufObject(body []byte, r reading) (protobuf, bool) {
	envelope, ok := bytes.CutPrefix(body, []byte("k8s\x00"))
	if !ok || r.MediaType() != "application/vnd.kubernetes.protobuf" {
		return nil, false
	}
	return protobuf(envelope).last(fieldRaw), true
}

// all yields each occurrence of a length-delimited field. It stops at malformed input, which the server refuses.
func (m protobuf) all(field protowire.Number) iter.Seq[protobuf] {
	return func(yield func(protobuf) bool) {
		for rest := m; len(rest) > 0; {
			number, kind, size := protowire.ConsumeField(rest)
			if size < 0 {
				return
			}
			if number == field && kind == protowire.BytesType {
				_, _, tag := protowire.ConsumeTag(rest)
				if value, _ := protowire.ConsumeBytes(rest[tag:]); !yield(value) {
					return
				}
			}
			rest = rest[size:]
		}
	}
}

// last returns a scalar field. Of several occurrences, a decoder keeps the last.
func (m protobuf) last(field protowire.Number) (out protobuf) {
	for value := range m.all(field) {
		out = value
	}
	return out
}

func (m protobuf) text(field protowire.Number) string { return string(m.last(field)) }

// message returns an embedded message. A decoder merges its occurrences, which is the same as joining them.
func (m protobuf) message(field protowire.Number) (out protobuf) {
	for value := range m.all(field) {
		out = append(out, value...)
	}
	return out
}

// keys returns the keys of a map.
func (m protobuf) keys(field protowire.Number) (out []string) {
	for entry := range m.all(field) {
		if out = append(out, entry.text(fieldMapKey)); len(out) == maxProtobufKeys {
			break
		}
	}
	return out
}
