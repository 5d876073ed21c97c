package repeat

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"mime"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/approvals/httpmethod"
)

// Identity is the same for a request and its repeats, except for Token.
type Identity struct {
	// Bucket narrows the search for the same request. It is stored without a key, so it covers only values that the
	// database has unencrypted. The size of a body shows in its ciphertext.
	Bucket [32]byte
	// Digest covers everything that makes two requests the same. It leaves out the justification, the metadata and the
	// callback: rewording those must not send a call twice.
	Digest [32]byte
	// Preset is that of the call's upstream.
	Preset string
	// Token is the idempotency token that an AWS SDK put into the call, or "".
	Token string
}

// Identify returns the identity of a submission to an upstream with a preset, which may be "".
//
// Identities are stored. A change to them makes repeats miss the tickets that were opened before an upgrade.
func Identify(s approvals.Submission, preset string) Identity {
	id := Identity{Preset: preset}
	if preset == "aws" {
		if call, token := withoutClientToken(s.Call); sdkToken.MatchString(token) { // the program's own token is part of its request
			s.Call, id.Token = call, token
		}
	}
	call := s.Call
	id.Bucket = bucket(s, len(call.Body))
	body := [][]byte{call.Body}
	var headers []string
	for _, header := range call.Headers {
		name, value := strings.ToLower(header.Name), header.Value
		if boundary := boundaryOf(header); boundary != "" { // clients choose it at random
			value, body = strings.ReplaceAll(value, boundary, ""), bytes.Split(call.Body, []byte("--"+boundary))
		}
		if !slices.Contains(attemptHeaders, name) {
			headers = append(headers, name+": "+value)
		}
	}
	slices.Sort(headers)
	parts := []string{
		call.Upstream, call.Method, call.Path, call.Query, s.OnBehalfOf, s.Supersedes, s.NotBefore.Format(time.RFC3339Nano),
		strings.Join(headers, "\n"),
	}
	for _, part := range body {
		parts = append(parts, string(part))
	}
	id.Digest = Hash(parts...)
	return id
}

func bucket(s approvals.Submission, bodySize int) [32]byte {
	return Hash("request", s.Caller, s.Call.Upstream, s.Call.Method, s.Call.Path, s.Call.Query, strconv.Itoa(bodySize))
}

// maxBoundary is the longest boundary of a multipart body (RFC 2046).
const maxBoundary = 70

// BoundaryBuckets returns the buckets of the same multipart request with a boundary of each length. It returns nil for
// any other request. Searching them all keeps the stored buckets valid for every release.
func BoundaryBuckets(s approvals.Submission) (buckets [][32]byte) {
	for _, header := range s.Call.Headers {
		boundary := boundaryOf(header)
		if boundary == "" {
			continue
		}
		count := bytes.Count(s.Call.Body, []byte("--"+boundary))
		for length := 1; length <= maxBoundary; length++ {
			buckets = append(buckets, bucket(s, len(s.Call.Body)+count*(length-len(boundary))))
		}
	}
	return buckets
}

// IdentifyTicket returns the identity of the request that opened a ticket.
func IdentifyTicket(t approvals.Ticket, preset string) Identity {
	return Identify(approvals.Submission{Caller: t.Caller, OnBehalfOf: t.OnBehalfOf, Call: t.Call, Supersedes: t.Supersedes, NotBefore: t.NotBefore}, preset)
}

// InRun returns the identity under which release 0.3.0 stored a request that a run covers. run may be nil.
func (id Identity) InRun(run *approvals.RunRef) Identity {
	if run != nil {
		id.Digest = Hash(string(id.Digest[:]), run.ID)
	}
	return id
}

// Aliases returns the other digests under which the ticket of the same request may be stored. run is the run whose key
// the request has, or nil. formerHeaders are the headers that an earlier release gave the call, or nil.
func (id Identity) Aliases(s approvals.Submission, run *approvals.Ticket, formerHeaders []approvals.Header) [][32]byte {
	digests := [][32]byte{id.Digest}
	if formerHeaders != nil {
		former := s
		former.Call.Headers = formerHeaders
		digests = append(digests, Identify(former, id.Preset).Digest)
	}
	if run == nil {
		return digests[1:]
	}
	for _, digest := range slices.Clone(digests) { // an earlier release added the run to the digest of a covered call
		digests = append(digests, Identity{Digest: digest}.InRun(&approvals.RunRef{ID: run.ID}).Digest)
	}
	if s.OnBehalfOf != "" && s.OnBehalfOf == run.OnBehalfOf { // a request that names nobody gets the run's person
		s.OnBehalfOf = ""
		digests = append(digests, Identify(s, id.Preset).Digest)
	}
	return digests[1:]
}

// Hash returns the SHA-256 of some texts, each preceded by its length.
func Hash(parts ...string) [32]byte {
	h := sha256.New()
	for _, part := range parts {
		_, _ = h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(part)))) // a hash never fails
		_, _ = h.Write([]byte(part))
	}
	return [32]byte(h.Sum(nil))
}

// attemptHeaders may be forwarded, but differ between repeats of one request.
var attemptHeaders = []string{"idempotency-key", "x-request-id", "x-client-request-id", "x-correlation-id", "traceparent", "tracestate", "baggage"}

// boundaryOf returns the boundary in the Content-Type of a multipart body, or "".
func boundaryOf(h approvals.Header) string {
	if !strings.EqualFold(h.Name, "Content-Type") {
		return ""
	}
	kind, parameters, err := mime.ParseMediaType(h.Value)
	if err != nil || !strings.HasPrefix(kind, "multipart/") {
		return ""
	}
	return parameters["boundary"]
}

// EffectOf classifies an HTTP call by its method and path.
func EffectOf(call approvals.Call) Effect {
	switch {
	case httpmethod.Reads(call.Method):
		return Reads
	case call.Method == http.MethodPut, call.Method == http.MethodPatch, call.Method == http.MethodDelete:
		return Sets
	case strings.HasSuffix(call.Path, "/git-upload-pack"):
		return Reads
	case strings.HasSuffix(call.Path, "/git-receive-pack"):
		return Sets
	case modelPaths.MatchString(call.Path):
		return Generates
	}
	return Adds
}

// modelPaths matches the endpoints for completions and embeddings of OpenAI, Anthropic, Azure, Gemini, Bedrock and Ollama.
// Other APIs send a chat message with POST /messages, so that path counts only where Anthropic has it.
var modelPaths = regexp.MustCompile(`/(completions|embeddings)$|^(/openai|/anthropic)?(/v1)?/responses$|^(/anthropic)?/v1/messages$|` +
	`:(generateContent|streamGenerateContent|embedContent|batchEmbedContents)$|` +
	`^/model/.+/(invoke|invoke-with-response-stream|converse|converse-stream)$|^/api/(generate|chat|embed)$`)

// IsRetry reports whether the headers of a request mark it as an SDK's retry. The SDKs of OpenAI, Anthropic and AWS do that.
func IsRetry(h http.Header) bool {
	retries, _ := strconv.Atoi(h.Get("X-Stainless-Retry-Count"))
	return retries > 0 || awsRetry.MatchString(h.Get("Amz-Sdk-Request"))
}

var awsRetry = regexp.MustCompile(`\battempt=([2-9]|[1-9][0-9])`)
