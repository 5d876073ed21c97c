package preset

import (
	"bytes"
	"encoding/json/jsontext"
	"net/http"
	"slices"
	"strings"

	"countersign/internal/call/request"
)

// batchLists name the lists in which OData, Salesforce and others have one result for each entry of a batch.
var batchLists = []string{"responses", "results", "compositeresponse", "batchitemresponse"}

// wrappers name the object in which Flutterwave, Paystack, Authorize.Net and others have the status of what a POST has made.
var wrappers = []string{"data", "messages"}

// searches are the ends of the paths whose results are stored records. A record that has failed is no failure of the call.
var searches = []string{"search", "query", "list", "find", "filter"}

// jsonScan reads the top-level fields of a response, and those of the entries of a batch. It builds no tree, and it also
// reads the start of a truncated body.
type jsonScan struct {
	*exchange
	decoder *jsontext.Decoder
	name    []byte // the folded name of the current field
	failure string
	// entries counts those of a batch, and confirmed the ones among them that report their own success.
	entries, confirmed int
}

// jsonFailure reads one JSON document, or a stream of them such as Docker's.
func (x *exchange) jsonFailure(body []byte) string {
	decoder := jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	s := jsonScan{exchange: x, decoder: decoder, name: make([]byte, 0, 64)}
	documents := 0
	for s.document() {
		documents++
	}
	unfinished := documents == 0 || decoder.StackDepth() > 0
	isStream := documents > 1 || (documents == 1 && unfinished)
	cutBatch := unfinished && s.confirmed > 0
	allConfirmed := s.entries > 0 && s.confirmed == s.entries
	switch {
	case s.failure != "":
		return s.failure
	case x.Response.Truncated && (isStream || cutBatch):
		return incompleteReport
	case x.Response.Status == http.StatusMultiStatus && !allConfirmed && x.Condition == "":
		return "the response does not confirm every entry of the batch"
	case unfinished:
		return x.unreadFailure()
	}
	return ""
}

// document reads the next document. Like the methods below, it returns false after a failure, or if it cannot go on.
func (s *jsonScan) document() bool {
	if s.decoder.PeekKind() == '[' {
		return s.batch()
	}
	return s.decoder.PeekKind() == '{' && s.object(s.topField)
}

// object calls member with each name. member must read the value.
func (s *jsonScan) object(member func(name []byte) bool) bool {
	s.delimiter()
	for s.decoder.PeekKind() == '"' {
		quoted, err := s.decoder.ReadValue()
		if err != nil {
			return false
		}
		name := quoted[1 : len(quoted)-1]
		s.name = foldName(s.name[:0], name)
		if !member(name) {
			return false
		}
	}
	return s.delimiter()
}

func (s *jsonScan) delimiter() bool {
	_, err := s.decoder.ReadToken()
	return err == nil
}

func (s *jsonScan) topField(name []byte) bool {
	kind := kindOf(s.name)
	isBatch := s.Response.Status == http.StatusMultiStatus || slices.Contains(batchLists, string(s.name))
	if kind == otherField && isBatch && s.decoder.PeekKind() == '[' {
		return s.batch()
	}
	isWrapper := slices.Contains(wrappers, string(s.name)) && s.decoder.PeekKind() == '{'
	if isWrapper && s.Call.Method == http.MethodPost && !s.isSearch() {
		return s.object(s.wrappedField)
	}
	f, more := s.field(name, kind)
	s.failure = s.fieldFailure(f)
	return more && s.failure == ""
}

// wrappedField counts only a word for a failure. The other fields of a wrapper describe a record, and not the call.
func (s *jsonScan) wrappedField(name []byte) bool {
	if kindOf(s.name) != statusField {
		return s.decoder.SkipValue() == nil
	}
	f, more := s.field(name, statusField)
	if f.failedByWord() {
		s.failure = s.fieldFailure(f)
	}
	return more && s.failure == ""
}

func (s *jsonScan) isSearch() bool {
	last := s.lastSegment()
	return slices.ContainsFunc(searches, func(end string) bool { return strings.HasSuffix(last, end) })
}

func (s *jsonScan) batch() bool {
	if s.isSearch() {
		return s.decoder.SkipValue() == nil
	}
	s.delimiter()
	for s.decoder.PeekKind() != ']' {
		if !s.entry() {
			return false
		}
	}
	return s.delimiter()
}

func (s *jsonScan) entry() bool {
	if s.decoder.PeekKind() != '{' {
		return s.decoder.SkipValue() == nil
	}
	s.entries++
	earlier := s.confirmed
	return s.object(func(name []byte) bool {
		isRPC := string(s.name) == "jsonrpc"
		f, more := s.field(name, kindOf(s.name))
		if isRPC || f.confirms() {
			s.confirmed = earlier + 1
		}
		replaced := s.Condition != "" && f.kind == statusField && f.failedByWord()
		if f.failed() && !replaced {
			s.failure = failedEntry
		}
		return more && s.failure == ""
	})
}

// field reads the value of a member. It returns the zero field for one that cannot report a failure.
func (s *jsonScan) field(name []byte, kind fieldKind) (f field, more bool) {
	if kind == otherField {
		return f, s.decoder.SkipValue() == nil
	}
	f = field{name: string(name), kind: kind}
	start := s.decoder.PeekKind()
	value, err := s.decoder.ReadValue()
	switch {
	case err != nil: // a value that is too long to end within the body has content
		f.list = s.Response.Truncated && start == '['
		f.object = s.Response.Truncated && start == '{'
		if s.Response.Truncated && start == '"' {
			f.text = "…"
		}
	case start == '[':
		f.list = hasEntries(value)
	case start == '{' && kind == errorField:
		f.object = hasEntries(value) && describesError(request.ParseJSON(value))
	case start == '{':
		f.object = hasEntries(value)
	default:
		f.text, f.number = strings.ToLower(string(bytes.Trim(value, `"`))), start == '0'
	}
	return f, err == nil
}

// hasEntries takes a whole list or object.
func hasEntries(value []byte) bool { return len(bytes.TrimSpace(value[1:len(value)-1])) > 0 }

// describesError reports whether an error object is more than a placeholder. Some servers send one with each success, in
// which all members are blank, or the code is "ok".
func describesError(v request.Value) bool {
	switch v.Kind() { //nolint:exhaustive // the others are scalars
	case request.Ambiguous:
		return true
	case request.List:
		return v.Len() > 0
	case request.Object:
		if slices.Contains(successWords, strings.ToLower(text(v.Exactly("code")))) {
			return false
		}
		names, _ := v.Names() // a JSON object always has them
		return slices.ContainsFunc(names, func(name string) bool { return describesError(v.Exactly(name)) })
	}
	return !isBlank(strings.ToLower(v.Text()))
}
