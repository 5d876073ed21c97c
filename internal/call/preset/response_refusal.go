package preset

import (
	"bytes"
	"net/http"
	"regexp"
	"slices"

	"countersign/approvals"
	"countersign/approvals/httpmethod"
)

// GaveUp reports whether a status says that a server or a gateway stopped waiting. The work behind it may go on.
func GaveUp(status int) bool {
	const clientClosedRequest = 499 // of nginx, and of Google's APIs for a cancelled operation
	return status == http.StatusRequestTimeout || status == clientClosedRequest
}

var (
	// keyStatuses are those with which APIs refuse an idempotency key that another request has used.
	keyStatuses = []int{http.StatusBadRequest, http.StatusConflict, http.StatusUnprocessableEntity}
	aboutKey    = regexp.MustCompile(`(?i)idempoten|duplicate_request_id`)
	// partlyDone matches InfluxDB's error, and the entry of a batch that has succeeded.
	partlyDone = regexp.MustCompile(`partial write|"status":\s*20[0-4]\b`)
	// changedDocuments matches the counts of Elasticsearch's update by query.
	changedDocuments = regexp.MustCompile(`"(updated|deleted)"\s*:\s*[1-9]`)
)

// RefusalMayHideEffect reports whether a 4xx leaves open that a write took effect: the upstream gave up waiting, did a part of
// the work, or has had another request with the call's key.
func RefusalMayHideEffect(call approvals.Call, r approvals.Result) bool {
	switch {
	case httpmethod.Reads(call.Method):
		return false
	case GaveUp(r.Status):
		return true
	case !slices.Contains(keyStatuses, r.Status):
		return false
	case bytes.Contains(r.Body, []byte(`"version_conflicts"`)):
		return changedDocuments.Match(r.Body)
	}
	// Many errors quote the call.
	reports := func(words *regexp.Regexp) bool { return words.Match(r.Body) && !words.Match(call.Body) }
	return reports(aboutKey) || reports(partlyDone)
}
