package preset

import (
	"bytes"
	"encoding/xml"
	"net/http"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// s3Failure reads the response to a write. CopyObject, UploadPartCopy, CompleteMultipartUpload and DeleteObjects need a
// whole report, because S3 sends their status before it has done the work. The operation's name is not used, because one
// unknown parameter leaves a call unnamed.
func s3Failure(call approvals.Call, r approvals.Result) string {
	read := request.Read(call)
	posts := func(parameter string) bool {
		return call.Method == http.MethodPost && present(read.QueryAlone().At(parameter))
	}
	copies := call.Method == http.MethodPut && present(read.Headers().Get("x-amz-copy-source"))
	deletes := posts("delete")
	needsReport := copies || deletes || posts("uploadId")
	if deletes && !r.Truncated && len(bytes.TrimSpace(r.Body)) == 0 { // the quiet mode has nothing to report
		return ""
	}
	var document struct {
		XMLName xml.Name
		Refused *struct{} `xml:"Error"`
	}
	err := xml.Unmarshal(r.Body, &document)
	switch {
	case document.XMLName.Local == "Error":
		return "S3 reported an error"
	case !needsReport:
	case document.Refused != nil:
		return "S3 refused at least one key"
	case err != nil:
		return "S3's report is missing or incomplete"
	}
	return ""
}
