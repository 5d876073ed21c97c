package preset

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"io"
	"slices"
	"strings"
)

// maxXMLDepth bounds the open elements of a response.
const maxXMLDepth = 100

// envelopes are the roots whose children are read like a root. The SOAP Body is one of those children.
var envelopes = []string{"envelope", "body"}

// xmlElement is an open element of a response.
type xmlElement struct {
	field
	folded string
	// reports means that the element can speak for the whole call, and holdsReports that its children can.
	reports, holdsReports bool
}

// xmlFailure reads a SOAP or XML-RPC fault, a WebDAV Multi-Status, the failed entries of an AWS batch, and the fields that
// count in JSON.
func (x *exchange) xmlFailure(body []byte) string {
	decoder := xml.NewDecoder(bytes.NewReader(body))
	decoder.Strict = false
	decoder.CharsetReader = func(_ string, r io.Reader) (io.Reader, error) { return r, nil } // the names are ASCII
	var open []xmlElement
	for len(open) < maxXMLDepth {
		token, err := decoder.Token()
		if err != nil {
			break
		}
		switch token := token.(type) {
		case xml.StartElement:
			open = openElement(open, token)
			if open[0].folded == "html" {
				return x.pageFailure()
			}
			if len(open) > 1 {
				continue
			}
			if failure := x.attributeFailure(token.Attr); failure != "" {
				return failure
			}
		case xml.CharData:
			if last := len(open) - 1; last >= 0 && open[last].text == "" {
				open[last].text = strings.ToLower(string(bytes.TrimSpace(token)))
			}
		case xml.EndElement:
			last := len(open) - 1
			if failure := x.elementFailure(open[0].folded, open[last]); failure != "" || last == 0 {
				return failure
			}
			open = open[:last]
		}
	}
	for _, e := range open { // the body ends within them
		if failure := x.elementFailure(open[0].folded, e); failure != "" {
			return failure
		}
	}
	return x.unreadFailure()
}

// openElement appends an element to those that are open.
func openElement(open []xmlElement, start xml.StartElement) []xmlElement {
	name := foldName(nil, []byte(start.Name.Local))
	e := xmlElement{field: field{name: start.Name.Local, kind: kindOf(name)}, folded: string(name), reports: true, holdsReports: true}
	if e.folded == "errorresponse" {
		e.kind = errorField
	}
	if len(open) == 0 {
		return append(open, e)
	}
	parent := &open[len(open)-1]
	parent.list = true
	isResult := strings.HasSuffix(e.folded, "result") || e.folded == "messages"
	inEnvelope := slices.Contains(envelopes, parent.folded) && e.folded != "header"
	e.reports = parent.holdsReports
	e.holdsReports = e.reports && (isResult || inEnvelope)
	return append(open, e)
}

// elementFailure says what an element below a root reports about the call, or returns "".
func (x *exchange) elementFailure(root string, e xmlElement) string {
	isFault := e.reports && e.folded == "fault" && e.list
	faultInMulticall := root == "methodresponse" && e.folded == "name" && e.text == "faultcode"
	failedResource := root == "multistatus" && e.folded == "status" && failedPart.MatchString(strings.ToUpper(e.text))
	switch {
	case isFault:
		return "the response is a fault"
	case faultInMulticall, failedResource:
		return failedEntry
	case !e.reports, !e.failed():
		return ""
	case x.setsElement(e.field):
		return ""
	}
	return x.fieldFailure(e.field)
}

// attributeFailure reads the attributes of a root, as in <rsp stat="fail">.
func (x *exchange) attributeFailure(attributes []xml.Attr) (failure string) {
	for _, a := range attributes {
		f := field{name: a.Name.Local, kind: kindOf(foldName(nil, []byte(a.Name.Local))), text: strings.ToLower(a.Value)}
		failure = cmp.Or(failure, x.fieldFailure(f))
	}
	return failure
}

// maxXMLSearch bounds the part of a call that is searched for each element that has failed, in bytes.
const maxXMLSearch = 4 << 10

// setsElement is [exchange.requested] for a call in XML.
func (x *exchange) setsElement(f field) bool {
	start := x.Call.Body[:min(len(x.Call.Body), maxXMLSearch)]
	return f.text != "" && bytes.Contains(bytes.ToLower(start), []byte(strings.ToLower(f.name)+">"+f.text+"<"))
}

// pageFailure is for a whole web page. In response to JSON, that is usually a gateway's page for errors or for signing in.
func (x *exchange) pageFailure() string {
	if x.Condition != "" || !bytes.HasPrefix(x.Call.Body, []byte("{")) {
		return ""
	}
	return "the response is a web page"
}
