package preset

import (
	"countersign/approvals"
)

// MutationFailure says why the vendor's own client takes a response with a successful status for an error, or returns "".
// inconclusive means that the write may still have taken effect. The text never quotes the response.
func (a API) MutationFailure(call approvals.Call, path []string, r approvals.Result) (failure string, inconclusive bool) {
	switch {
	case a.mayMutate(call, path):
		failure = a.graphQLFailure(r)
	case r.Status/100 != 2 || isGetOrHead(call.Method):
	case a.isPush(call, path):
		return pushFailure(call, r)
	case IsS3(a.Service):
		failure = s3Failure(call, r)
	case readStream(a.Preset, r).failed:
		return "the model's stream has an error event", false
	}
	return failure, failure != ""
}
