package resultbody

import "encoding/json"

// InCallback returns the result in a callback's payload, exactly as it is written there, or nil if there is none. A
// receiver can quote it in its response, so that response is only for those who may read the result.
func InCallback(payload []byte) []byte {
	var body struct {
		Data struct{ Result json.RawMessage }
	}
	if json.Unmarshal(payload, &body) != nil {
		return payload // any part of it may be the result
	}
	if string(body.Data.Result) == "null" {
		return nil
	}
	return body.Data.Result
}
