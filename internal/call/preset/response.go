package preset

import (
	"bytes"
	"net/http"
	"regexp"
	"strings"

	"countersign/approvals"
	"countersign/approvals/httpmethod"
	"countersign/internal/call/request"
)

// Exchange is a call, and a response whose status counts as a success.
type Exchange struct {
	Call approvals.Call
	// Path has the decoded segments of the call's path.
	Path []string
	// Response has every header, and as much of the decoded body as was read.
	Response approvals.Result
	// BrokeOff means that the body is truncated for another reason than its size.
	BrokeOff bool
	// Condition is the call's success_when, or "". It replaces some checks of fields.
	Condition string
}

// exchange is an [Exchange] while it is checked.
type exchange struct {
	Exchange
	api  API
	read *request.Reading
	// replacedField means that the condition decides instead of a field that has failed. pendingError means that the
	// response has an error, which counts unless it explains such a field.
	replacedField, pendingError bool
	// hasProtocol caches [exchange.isRPCOrAWS].
	hasProtocol *bool
}

const (
	reportsError     = "the response reports an error"
	failedEntry      = "an entry of the batch has failed"
	incompleteReport = "the response is incomplete, and may have reported a failure"
)

// MutationFailure says how the response to a write reports a failure despite its status, or returns "". inconclusive means
// that the write may still have taken effect. The text never quotes the response.
func (a API) MutationFailure(e Exchange) (failure string, inconclusive bool) {
	x := &exchange{Exchange: e, api: a, read: request.Read(e.Call)}
	failure = x.graphQLFailure()
	if failure != "" {
		return failure, true
	}
	switch {
	case e.Response.Status/100 != 2, httpmethod.Reads(e.Call.Method):
	case a.isPush(e.Call, e.Path):
		return pushFailure(e.Call, e.Response)
	case IsS3(a.Service):
		failure = s3Failure(e.Call, e.Response)
	default:
		failure = x.reportedFailure()
		if failure == "" && x.pendingError && !x.replacedField {
			failure = reportsError
		}
		if failure != "" && x.onlyReads() { // this parses the call, so it comes last
			failure = ""
		}
	}
	return failure, failure != ""
}

var (
	failedPart = regexp.MustCompile(`(?m)^HTTP/\d(\.\d)? [45]\d\d`)
	// failedTrailer matches the trailer that gRPC-Web appends to the body.
	failedTrailer = regexp.MustCompile(`(?i)grpc-status: ?[1-9]`)
	// failedForm matches the errors of PayPal's NVP API and of older OAuth servers.
	failedForm = regexp.MustCompile(`^(?:[\w.%+-]+=[^&\s]*&)*(?:ACK=(?:Failure|PartialSuccess)|error=[a-z]+_)`)
	// failedRecords matches Kinesis's count of failed records in CBOR, unless it is zero.
	failedRecords = regexp.MustCompile(`qFailedRecordCount[^\x00]`)
	// fatalError is how PHP reports a crash, after it has sent its status.
	fatalError = []byte("<b>Fatal error</b>")
	// streamException is the header of an error in an AWS event stream.
	streamException = []byte(":message-type\x07\x00\x09exception")
)

// reportedFailure reads a response by its format. Many servers declare JSON and XML wrongly, so their first byte decides.
func (x *exchange) reportedFailure() string {
	r := x.Response
	media := strings.ToLower(responseHeader(r, "Content-Type"))
	body := bytes.TrimLeft(bytes.TrimPrefix(r.Body, []byte(byteOrderMark)), " \t\r\n")
	switch {
	case responseHeader(r, "X-Amz-Function-Error") != "":
		return "the Lambda function reported an error"
	case strings.HasPrefix(media, "application/problem+"), strings.HasPrefix(media, "text/html") && bytes.Contains(body, fatalError):
		return reportsError
	case !isBlank(responseHeader(r, "Grpc-Status")), strings.HasPrefix(media, "application/grpc-web") && failedTrailer.Match(body):
		return "the response has a gRPC error"
	case strings.HasPrefix(media, "multipart/mixed") && failedPart.Match(body), strings.Contains(media, "cbor") && failedRecords.Match(body):
		return failedEntry
	case r.Truncated && x.needsWholeReport(media):
		return incompleteReport
	case readStream(x.api.Preset, r).failed, strings.HasSuffix(media, "amazon.eventstream") && bytes.Contains(body, streamException):
		return "the stream has an error event"
	case bytes.HasPrefix(body, []byte("{")), bytes.HasPrefix(body, []byte("[")):
		return x.jsonFailure(body)
	case bytes.HasPrefix(body, []byte("<")):
		return x.xmlFailure(body)
	case failedForm.Match(body):
		return reportsError
	case strings.Contains(media, "json"), strings.Contains(media, "xml"):
		return x.unreadFailure()
	}
	return ""
}

const byteOrderMark = "\uFEFF"

// needsWholeReport reports whether the API is known to put a failure anywhere in the body. Any other response beyond
// max_response is judged by its start, because errors are short, and results such as embeddings are long.
func (x *exchange) needsWholeReport(media string) bool {
	isBatch := x.Response.Status == http.StatusMultiStatus || strings.HasPrefix(media, "multipart/mixed")
	return isBatch || x.api.Preset == "stripe" || awsBatch.MatchString(x.awsAction())
}

// unreadFailure is for a document whose end was not read. Any status but 200 says by itself what became of the call.
func (x *exchange) unreadFailure() string {
	if x.BrokeOff && x.Response.Status == http.StatusOK && x.Condition == "" {
		return incompleteReport
	}
	return ""
}

// onlyReads reports whether a POST is known to change nothing.
func (x *exchange) onlyReads() bool {
	action := x.awsAction()
	if awsRead.MatchString(action) && !awsNotRead.MatchString(action) {
		return true
	}
	return x.isGraphQLQuery() || x.api.describe(x.Call, reading{Reading: x.read, path: x.Path}).Reads
}

var awsBatch = regexp.MustCompile(`Batch|^Put(Records|Events|Targets)$`)

// awsAction returns the operation that a call names as AWS's SDKs do, under any preset. It is "" for other calls.
func (x *exchange) awsAction() string {
	if found := awsTarget.FindStringSubmatch(text(x.read.Headers().Get("x-amz-target"))); found != nil {
		return found[1]
	}
	if present(x.read.Form().Get("Version")) {
		return text(x.read.Form().Get("Action"))
	}
	return ""
}
