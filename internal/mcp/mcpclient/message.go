package mcpclient

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"countersign/internal/mcp/mcptool"
	"countersign/internal/text/boundedjson"
)

var byteOrderMark = []byte("\uFEFF")

type message mcptool.Message

func (m message) encode() []byte {
	m.Version = "2.0"
	return mcptool.Encode(m)
}

// decodeMessages reads one JSON-RPC message or a list of them. It returns none for anything else.
func decodeMessages(data []byte) (messages []message) {
	if data = bytes.TrimSpace(bytes.TrimPrefix(data, byteOrderMark)); bytes.HasPrefix(data, []byte("[")) {
		if boundedjson.Unmarshal(data, &messages) != nil {
			return nil
		}
	} else if messages = make([]message, 1); json.Unmarshal(data, &messages[0]) != nil {
		return nil
	}
	for i, m := range messages {
		if string(m.Error) == "null" { // some servers send both members
			messages[i].Error = nil
		}
	}
	return messages
}

// answers reports whether the message is the response to a request. An error may lack the id. Some servers return the
// id as a string or as a float.
func (m message) answers(id int64) bool {
	if m.Method != "" || m.Result == nil && m.Error == nil {
		return false
	}
	given, err := strconv.ParseFloat(strings.Trim(string(m.ID), `"`), 64)
	return err == nil && given == float64(id) || m.Error != nil && (m.ID == nil || string(m.ID) == "null")
}

type rpcError struct {
	Code    int64
	Message string
}

func (m message) rpcError() (e rpcError) {
	_ = json.Unmarshal(m.Error, &e) // a malformed error has code 0
	return e
}
