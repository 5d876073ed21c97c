package mcp

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"strings"

	"countersign/api/problem"
	"countersign/internal/text/boundedjson"
)

// canonicalJSON sorts names and removes spaces, so that a repeated call has the same bytes. Numbers keep their digits.
func canonicalJSON(raw []byte) ([]byte, error) {
	if err := boundedjson.Check(raw, nil); err != nil { // sorting copies each level again
		return nil, problem.New(problem.MalformedJSON, "the arguments are nested too deeply")
	}
	value := jsontext.Value(raw).Clone()
	if err := value.Format(jsontext.ReorderRawObjects(true)); err != nil {
		return nil, problem.New(problem.MalformedJSON, "the arguments are not valid JSON").Because(err)
	}
	return value, nil
}

// argumentObject returns a tool's arguments as a JSON object. A client may leave them out.
func argumentObject(raw json.RawMessage) (json.RawMessage, error) {
	switch {
	case len(raw) == 0 || string(raw) == "null":
		return json.RawMessage("{}"), nil
	case raw.Kind() != '{':
		return nil, invalidArguments("they must be an object")
	}
	return raw, nil
}

// decodeArguments refuses unknown arguments: ignoring one would send another call than the agent meant.
func decodeArguments(raw json.RawMessage, into any) error {
	err := jsonv2.Unmarshal(raw, into, jsonv2.RejectUnknownMembers(true))
	wrong, located := errors.AsType[*jsonv2.SemanticError](err)
	switch {
	case err == nil:
		return nil
	case !located:
		return invalidArguments("they are not valid JSON")
	case errors.Is(err, jsonv2.ErrUnknownName):
		return invalidArguments("there is no argument " + problem.Quote(wrong.JSONPointer.LastToken()))
	}
	return invalidArguments(problem.Quote(strings.TrimPrefix(string(wrong.JSONPointer), "/")) + " has the wrong type")
}

func invalidArguments(why string) error {
	return invalidParams("The call was NOT made. The arguments do not fit the tool's schema: %s", why)
}
