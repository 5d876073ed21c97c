package mcpclient

import (
	"encoding/json"
	"net/http"
	"regexp"
	"slices"

	"countersign/internal/text/boundedjson"
)

// turnedAway are the statuses with which a server's transport refuses a request, whatever the body says.
var turnedAway = []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusTooManyRequests}

// aboutOutput matches the errors with which the TypeScript SDK rejects a tool's result. They have the code for invalid
// arguments, although the tool has run.
var aboutOutput = regexp.MustCompile(`(?i)output (validation|schema)|structured content`)

// FailedAfterStart reports whether the server has reported a failure that does not show that the tool never ran.
func (r Result) FailedAfterStart() bool {
	if r.Success || slices.Contains(turnedAway, r.Status) {
		return false
	}
	var reply message
	if messages := decodeMessages(r.Body); len(messages) == 1 {
		reply = messages[0]
	}
	e := reply.rpcError()
	if r.Failure == "" { // the status is an error, which only a reply from the tool can overrule
		return r.Status/100 == 4 && (reply.Result != nil || e.Code == codeInternal)
	}
	invalidArguments := e.Code == codeInvalidParams && !aboutOutput.MatchString(e.Message)
	refused := r.isRPCError() && (invalidArguments || e.Code == codeMethodNotFound)
	return !refused
}

// DeniesSuccess reports whether a tool's structured result has ok: false or success: false. Many tools report a failure
// in that way, and do not set isError.
func DeniesSuccess(result []byte) bool {
	var r struct{ StructuredContent struct{ OK, Success any } }
	if boundedjson.Unmarshal(result, &r) != nil {
		return false
	}
	return r.StructuredContent.OK == any(false) || r.StructuredContent.Success == any(false)
}

// isRPCError reports whether the body is a JSON-RPC error alone, and not a tool's result with a member of that name.
func (r Result) isRPCError() bool {
	var members map[string]json.RawMessage
	return boundedjson.Unmarshal(r.Body, &members) == nil && len(members) == 1
}
