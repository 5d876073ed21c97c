package account

import "countersign/approvals"

// Found says what an operator found at the upstream. It follows their name.
func Found(f approvals.Finding) string {
	if f.TookEffect() {
		return "found that the call took effect"
	}
	return "found that the call had no effect"
}
