package repeat

import (
	"bytes"
	"net/http"
	"net/url"

	"countersign/approvals"
)

// Unrepeatable says why the command that made a call will not send the same request when it is run again. The reason is
// a sentence without its full stop. It is "" for any call that is not known to be of that kind.
//
// The reason only changes advice. A program that does send the same request joins its ticket as usual.
func Unrepeatable(call approvals.Call) string {
	writes := call.Method == http.MethodPost || call.Method == http.MethodPut
	switch {
	case writes && inMultipartUpload(call):
		return "A command such as aws s3 cp starts a new multipart upload on each run"
	case writes && bytes.Contains(call.Body, []byte("helm.sh/release.v1")):
		return "Helm puts the time into its release record"
	case isHelmChange(call):
		return "Helm marks its release as pending before it changes an object, and does not resume it"
	case call.Method == http.MethodPatch && bytes.HasPrefix(call.Body, []byte(restartPatch)):
		return "The command kubectl rollout restart puts the time into its request"
	}
	return ""
}

// restartPatch starts the body that kubectl rollout restart sends.
const restartPatch = `{"spec":{"template":{"metadata":{"annotations":{"kubectl.kubernetes.io/restartedAt":`

// inMultipartUpload reports whether a write is S3's UploadPart or CompleteMultipartUpload.
func inMultipartUpload(call approvals.Call) bool {
	query, _ := url.ParseQuery(call.Query) // the parameters that parse are enough
	return query.Has("uploadId") && (query.Has("partNumber") || bytes.Contains(call.Body, []byte("<CompleteMultipartUpload")))
}

// isHelmChange reports whether a call is Helm's write of one of a release's objects.
func isHelmChange(call approvals.Call) bool {
	query, _ := url.ParseQuery(call.Query) // the parameters that parse are enough
	return query.Get("fieldManager") == "helm" && !query.Has("dryRun")
}
