package proxy

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"countersign/internal/call/httpmethod"
	"countersign/internal/gate"
	"countersign/internal/text/boundedjson"
)

// withAgeNotice puts the age of a stored response where the upstream's usual client prints it. It returns the status and
// the body to send, and leaves them as they are if it knows no such place.
func withAgeNotice(request *gate.Request, h http.Header, status int, body []byte) (int, []byte) {
	upstream, notice := request.Upstream, request.AgeNotice()
	switch {
	case strings.HasPrefix(h.Get("Content-Type"), "application/x-git-"):
		return status, withGitMessage(body, notice)
	case upstream.Preset == "kubernetes": // kubectl and Helm print warnings
		h.Add("Warning", "299 - "+strconv.Quote(notice))
	case upstream.ErrorFormat == "vault" && status == http.StatusNoContent: // Vault does the same when it has a warning
		h.Set("Content-Type", "application/json")
		return http.StatusOK, withVaultWarning([]byte(`{"data":{}}`), notice, request.Ticket.Call.Method)
	case upstream.ErrorFormat == "vault":
		return status, withVaultWarning(body, notice, request.Ticket.Call.Method)
	}
	return status, body
}

// The side bands of git's protocol. git prints the progress band after "remote:".
const gitDataBand, gitProgressBand, gitErrorBand = 1, 2, 3

// withGitMessage inserts a message before the first pkt-line that is on a side band. A response without one stays as it
// is, because its client did not ask for side bands.
func withGitMessage(body []byte, message string) []byte {
	const prefix = 4 // the length of a line, in hex
	for at := 0; at+prefix < len(body); {
		length, err := strconv.ParseUint(string(body[at:at+prefix]), 16, 16)
		if err != nil {
			break
		}
		if band := body[at+prefix]; length > prefix && band >= gitDataBand && band <= gitErrorBand {
			line := fmt.Appendf(nil, "%04x%c%s\n", prefix+len(message)+2, gitProgressBand, message)
			return slices.Concat(body[:at], line, body[at:])
		}
		at += max(int(length), prefix) // a flush or a delimiter has no payload
	}
	return body
}

// withVaultWarning adds a warning to Vault's usual response. Any other body, such as a certificate or a key set, stays
// as it is. method is that of the call.
func withVaultWarning(body []byte, warning, method string) []byte {
	var members map[string]json.RawMessage
	var warnings []string
	if boundedjson.Unmarshal(body, &members) != nil {
		return body
	}
	old, hasWarnings := members["warnings"]
	isUsual := hasWarnings || members["request_id"] != nil || members["data"] != nil
	if !isUsual || (hasWarnings && boundedjson.Unmarshal(old, &warnings) != nil) {
		return body
	}
	// vault kv put prints no warnings, but it prints data. That is changed only where it cannot be a secret's value: after
	// a write, if it is empty or describes the new version.
	var data map[string]json.RawMessage
	if !httpmethod.Reads(method) && boundedjson.Unmarshal(members["data"], &data) == nil && data != nil {
		if describesVersion := data["version"] != nil && data["created_time"] != nil; describesVersion || len(data) == 0 {
			data["countersign_notice"], _ = json.Marshal(warning)
			members["data"], _ = json.Marshal(data)
		}
	}
	members["warnings"], _ = json.Marshal(append([]string{warning}, warnings...)) // strings always encode
	changed, _ := json.Marshal(members)                                           // it was decoded from JSON
	return changed
}
