package render

import (
	"encoding/json"
	"regexp"
	"strconv"

	"countersign/approvals"
)

var (
	handlePattern  = regexp.MustCompile(`^h_[0-9a-f]{32}$`)
	reviewPattern  = regexp.MustCompile(`^v_[0-9a-f]{32}$`)
	carriedPattern = regexp.MustCompile(`^([hv]_[0-9a-f]{32})(?:\.([0-9a-f]{32}))?$`)
)

// ValidHandle reports whether h has the format of a card's handle: "h_" and 128 random bits in hex. It does not check
// that the handle exists.
func ValidHandle(h string) bool { return handlePattern.MatchString(h) }

// ValidReview is [ValidHandle] for the handle of an open full view, which begins with "v_".
func ValidReview(h string) bool { return reviewPattern.MatchString(h) }

// carried returns the value for a button or modal: the handle, followed by a proof that binds it to the ticket and
// stage.
func (v View) carried(handle string) string {
	if v.Ticket.Call.Key.IsZero() {
		return handle
	}
	return handle + "." + HandleProof(handle, v.Ticket, v.Stage)
}

// ParseHandle splits the value of a button or modal into its handle and its proof, which may be empty.
func ParseHandle(value string) (handle, proof string, ok bool) {
	m := carriedPattern.FindStringSubmatch(value)
	if m == nil {
		return "", "", false
	}
	return m[1], m[2], true
}

// HandleProof binds a handle to a ticket and a stage. Only a holder of the ticket's key can compute it.
func HandleProof(handle string, t approvals.Ticket, stage int) string {
	return t.Call.Key.Commit(approvals.CommitButton, []byte(handle+"/"+strconv.Itoa(stage)))[:32]
}

// pointer is all that a modal's private_metadata holds.
type pointer struct {
	Handle string `json:"h"`
}

func (p pointer) encode() string {
	raw, _ := json.Marshal(p) // a struct of one string always marshals
	return string(raw)
}

var pointerPattern = regexp.MustCompile(`^\{"h":"([hv]_[0-9a-f.]+)"\}$`)

// ParseMetadata returns the value in a modal's private_metadata. It accepts only the exact bytes that a renderer writes.
func ParseMetadata(metadata string) (value string, ok bool) {
	m := pointerPattern.FindStringSubmatch(metadata)
	if m == nil {
		return "", false
	}
	return m[1], true
}
