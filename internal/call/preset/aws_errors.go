package preset

import (
	"encoding/xml"
	"net/http"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// awsCredentialCodes are the errors with which AWS rejects an access key or a session token.
var awsCredentialCodes = []string{
	"ExpiredToken", "ExpiredTokenException", "InvalidAccessKeyId", "InvalidClientTokenId", "InvalidToken", "UnrecognizedClientException",
	"RequestExpired", // EC2's word for an expired session token
}

// MayRejectCredential reports whether an API uses a status other than 401 for a bad credential, as well as for other errors.
func MayRejectCredential(preset string, status int) bool {
	return preset == "aws" && (status == http.StatusBadRequest || status == http.StatusForbidden)
}

// RejectsCredential reads a response for which [MayRejectCredential] holds.
func RejectsCredential(r approvals.Result) bool {
	return slices.ContainsFunc(awsErrorCodes(r), func(code string) bool { return slices.Contains(awsCredentialCodes, code) })
}

// awsErrorCodes looks for an error code in each place where one of AWS's protocols puts it.
func awsErrorCodes(r approvals.Result) (codes []string) {
	var document struct {
		S3    string `xml:"Code"`
		Query string `xml:"Error>Code"`
		EC2   string `xml:"Errors>Error>Code"`
	}
	_ = xml.Unmarshal(r.Body, &document) // it may be JSON
	body := request.ParseJSON(r.Body)
	for _, code := range []string{
		responseHeader(r, "X-Amzn-ErrorType"), responseHeader(r, "X-Amzn-Query-Error"),
		text(body.At("__type")), text(body.At("code")), document.S3, document.Query, document.EC2,
	} {
		code, _, _ = strings.Cut(code, ":")          // a URL can follow
		code, _, _ = strings.Cut(code, ";")          // or who is at fault
		code = code[strings.LastIndex(code, "#")+1:] // and a namespace can lead
		if code != "" {
			codes = append(codes, code)
		}
	}
	return codes
}
