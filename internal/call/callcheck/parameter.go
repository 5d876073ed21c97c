package callcheck

import (
	"countersign/approvals"
	"countersign/internal/call/request"
)

// HasParameter reports whether a raw query sets the parameter in any spelling, such as NAME or name[].
func HasParameter(rawQuery, name string) bool {
	return request.Read(approvals.Call{Query: rawQuery}).QuerySets(name)
}
