package repeat

import (
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"countersign/approvals"
)

// Duplicate is another ticket, of any caller, on which the same call waits or was sent.
type Duplicate struct {
	ID string
	// Open means that approvers can still decide on it.
	Open bool
}

// DuplicateDigest is the same for calls that differ only in their headers, or in the white space, escapes and key order of
// a JSON body. Numbers are compared as they are written. Unlike an [Identity], it is not stored, and joins no requests.
func DuplicateDigest(call approvals.Call, preset string) [32]byte {
	body := jsontext.Value(call.Body).Clone()
	if body.Format(jsontext.ReorderRawObjects(true)) == nil {
		call.Body = body
	}
	if preset == "aws" {
		if without, token := withoutClientToken(call); sdkToken.MatchString(token) {
			call = without
		}
	}
	call.Headers = slices.DeleteFunc(slices.Clone(call.Headers), func(h approvals.Header) bool {
		namesOperation := strings.EqualFold(h.Name, "X-Amz-Target") // as the path does in other APIs
		return !namesOperation && boundaryOf(h) == ""
	})
	return Identify(approvals.Submission{Call: call}, "").Digest
}
