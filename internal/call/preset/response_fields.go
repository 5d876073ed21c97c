package preset

import (
	"bytes"
	"slices"
	"strings"
	"unicode"

	"countersign/internal/call/request"
)

// fieldKind says how a field of a JSON or XML response can report a failure.
type fieldKind int

const (
	otherField   fieldKind = iota
	okField                // by being false
	successField           // likewise
	statusField            // with a word or an HTTP status
	codeField              // with an HTTP status as a number
	errorField             // with any content
	failedField            // with entries, in a list or an object
	errorsField            // with entries, in a list
)

// fieldKinds has the names in lower case, and without underscores.
var fieldKinds = func() map[string]fieldKind {
	kinds := make(map[string]fieldKind)
	for kind, names := range map[fieldKind]string{
		okField:      "ok",
		successField: "success issuccess",
		statusField:  "status state stat result resultcode statuscode httpstatuscode ack",
		codeField:    "code",
		errorField: "error errors errcode errorcode errormessage fault haserror haserrors iserror timedout partialfailureerror " +
			"failed failure failures errorcount numerrors failedcount failedentrycount failedputcount failedrecordcount",
		failedField: "rejectedlogeventsinfo batchresulterrorentry",
		errorsField: "rejected invalidparameters invalidlabels invalidanswers invalidexecutions notifyworkersfailurestatuses",
	} {
		for name := range strings.FieldsSeq(names) {
			kinds[name] = kind
		}
	}
	return kinds
}()

// These affixes cover most batch operations in botocore's models, and names such as BigQuery's insertErrors.
var (
	failedPrefixes = []string{"failed", "unprocessed", "unsuccessful"}
	errorsSuffixes = []string{"errors", "errorentries", "errorlist", "errorset", "failures"}
)

// foldName appends a name in the form of [fieldKinds].
func foldName(to, name []byte) []byte {
	for _, c := range name {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		if c != '_' {
			to = append(to, c)
		}
	}
	return to
}

// kindOf takes a folded name. It runs for each field of each write's response, so it allocates nothing.
func kindOf(name []byte) fieldKind {
	switch kind := fieldKinds[string(name)]; {
	case kind != otherField:
		return kind
	case slices.ContainsFunc(failedPrefixes, func(s string) bool { return bytes.HasPrefix(name, []byte(s)) }):
		return failedField
	case slices.ContainsFunc(errorsSuffixes, func(s string) bool { return bytes.HasSuffix(name, []byte(s)) }):
		return errorsField
	}
	return otherField
}

// field is a member of a JSON object, or an XML element.
type field struct {
	name string
	kind fieldKind
	// text is a scalar's value in lower case. number means that it is a JSON number.
	text   string
	number bool
	// list and object are set only for one that has content.
	list, object bool
}

var (
	failedWords = []string{"failed", "failure", "fail", "error", "declined", "denied", "refused", "rejected", "partialfailure", "partial_failure", "false"}
	// successWords also fill the error field of a success.
	successWords = []string{"ok", "success", "succeeded", "none", "no error", "noerror", "no_error"}
)

// isBlank reports whether a text in lower case is one with which servers say that there is no error.
func isBlank(text string) bool {
	return strings.Trim(text, "0.") == "" || text == "null" || text == "false" || slices.Contains(successWords, text)
}

// statusClass returns the first digit of an HTTP status, or 0 for any other text.
func statusClass(text string) byte {
	if len(text) != 3 || strings.Trim(text, "0123456789") != "" {
		return 0
	}
	return text[0] - '0'
}

// failed reports whether the field says that something has failed.
func (f field) failed() bool {
	errorStatus := statusClass(f.text) == 4 || statusClass(f.text) == 5
	switch f.kind {
	case okField, successField:
		return f.text == "false" || f.text == "0"
	case statusField:
		return errorStatus || f.failedByWord()
	case codeField:
		return errorStatus && f.number
	case errorField:
		return f.list || f.object || !isBlank(f.text)
	case failedField:
		return f.list || f.object
	case errorsField:
		return f.list
	case otherField:
	}
	return false
}

// failedByWord is for a statusField. A result of false is the ordinary answer of an RPC.
func (f field) failedByWord() bool {
	isAnswer := f.text == "false" && !strings.EqualFold(f.name, "status")
	return !isAnswer && slices.Contains(failedWords, f.text)
}

// confirms reports whether the field says that an entry of a batch has succeeded.
func (f field) confirms() bool {
	isVerdict := slices.Contains([]fieldKind{okField, successField, statusField, codeField}, f.kind)
	affirms := f.text == "true" || statusClass(f.text) == 2 || slices.Contains(successWords, f.text)
	return isVerdict && affirms
}

// fieldFailure says what a top-level field reports about the call, or returns "".
func (x *exchange) fieldFailure(f field) string {
	if !f.failed() || x.requested(f) || x.leftToCondition(f) {
		return ""
	}
	switch f.kind { //nolint:exhaustive // the others are errors
	case okField, successField:
		return "the response says that the call did not succeed"
	case statusField, codeField:
		return "the status in the response's body is a failure"
	case failedField, errorsField:
		return failedEntry
	}
	return reportsError
}

// leftToCondition reports whether success_when may decide instead of a field that has failed. Any condition replaces ok
// and status, and the error that explains them. It replaces another field by naming it, so that an operator can end a
// false doubt. It never replaces what a protocol defines.
func (x *exchange) leftToCondition(f field) bool {
	if x.Condition == "" {
		return false
	}
	isBulk := f.name == "errors" && f.text == "true" // as Elasticsearch reports a partial failure
	names := strings.FieldsFunc(x.Condition, func(r rune) bool { return !unicode.IsLetter(r) && r != '_' })
	switch {
	case f.kind == okField, f.kind == statusField:
		x.replacedField = true
	case isBulk, x.isRPCOrAWS():
		return false
	case slices.Contains(names, f.name):
		x.replacedField = true
	case f.kind == errorField, f.kind == codeField:
		x.pendingError = true
	default:
		return false
	}
	return true
}

func (x *exchange) isRPCOrAWS() bool {
	if x.hasProtocol == nil { // a stream can have many fields
		isRPC := bytes.Contains(x.Response.Body, []byte(`"jsonrpc"`))
		x.hasProtocol = new(isRPC || x.api.Preset == "aws" || x.awsAction() != "")
	}
	return *x.hasProtocol
}

// requestedStatuses has the status that a call asks for with the last segment of its path.
var requestedStatuses = map[string]string{"decline": "declined", "deny": "denied", "refuse": "refused", "reject": "rejected"}

// requested reports whether the response only repeats what the call has set, as when it marks a job as failed.
func (x *exchange) requested(f field) bool {
	names := []string{f.name}
	if f.kind == statusField {
		if requestedStatuses[x.lastSegment()] == f.text {
			return true
		}
		names = append(names, "status", "state")
	}
	return slices.ContainsFunc(names, func(name string) bool {
		sent := x.read.Param(name)
		if f.list {
			return sent.Kind() == request.List && sent.Len() > 0
		}
		return f.text != "" && strings.EqualFold(sent.Text(), f.text)
	})
}

// lastSegment returns the end of the call's path in lower case. base_url may be the whole endpoint.
func (x *exchange) lastSegment() string {
	for _, segment := range slices.Backward(x.Path) {
		if segment != "" {
			return strings.ToLower(segment)
		}
	}
	if base := x.api.basePath(); len(base) > 0 {
		return strings.ToLower(base[len(base)-1])
	}
	return ""
}
