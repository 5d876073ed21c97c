package mcpclient

import (
	"bytes"
	"encoding/json"

	"countersign/internal/boundedjson"
)

// message is a JSON-RPC request, notification or response.
type message struct {
	Version string          `json:"jsonrpc"`
	ID      json.RawMessage `json:"id,omitempty"`
	Method  string          `json:"method,omitempty"`
	Params  json.RawMessage `json:"params,omitempty"`
	Result  json.RawMessage `json:"result,omitempty"`
	Error   json.RawMessage `json:"error,omitempty"`
}

func (m message) encode() []byte {
	m.Version = "2.0"
	return encode(m)
}

// decodeMessage returns false for anything but one JSON-RPC message.
func decodeMessage(data []byte) (m message, ok bool) {
	if json.Unmarshal(data, &m) != nil {
		return m, false
	}
	if string(m.Error) == "null" { // some servers send both members
		m.Error = nil
	}
	return m, m.Method != "" || m.Result != nil || m.Error != nil
}

// answers reports whether the message is the response to a request. An error may lack the id.
func (m message) answers(id json.RawMessage) bool {
	return m.Method == "" && (bytes.Equal(m.ID, id) || m.Error != nil && (m.ID == nil || string(m.ID) == "null"))
}

func (m message) errorCode() int64 {
	var e struct{ Code int64 }
	_ = json.Unmarshal(m.Error, &e) // a malformed error has code 0
	return e.Code
}

// encode does not escape HTML, so that arguments are sent as they were approved.
func encode(v any) []byte {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(v) // all values are valid JSON
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}

// decodeObject keeps numbers as they are written. It returns nil for anything but an object, and for one that is too
// complex.
func decodeObject(data []byte) (fields map[string]any) {
	if boundedjson.Check(data, &fields) != nil {
		return nil
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if decoder.Decode(&fields) != nil {
		return nil
	}
	return fields
}
