package egress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"countersign/internal/call/preset"
	"countersign/internal/text/jsonedit"
)

// Kind says what is known about a call.
type Kind string

const (
	// Answered means that the complete response headers arrived, so the upstream's decision is known. The body may
	// still be incomplete; see Truncated.
	Answered Kind = "answered"
	// NotSent means that no byte of the request was sent, or will be. It is safe to send the call again.
	NotSent Kind = "not_sent"
	// Unknown means that the request may have been sent, and no response arrived. The call may have taken effect.
	Unknown Kind = "unknown"
)

// Outcome is how a call ended. It contains no credential.
type Outcome struct {
	Kind Kind
	// Status, Success (see Upstream.SuccessStatus) and Headers are set if Answered.
	Status  int
	Success bool
	Headers []Header
	// AllHeaders also has the headers that are not kept, such as Set-Cookie. Use it to check the response, and never
	// store it or pass it on.
	AllHeaders []Header
	// RateLimit comes from all headers, also those that are not kept.
	RateLimit RateLimit
	// Body is at most Upstream.MaxResponseBytes, with credentials removed. If the upstream has credentials, the body is
	// decompressed first and Headers has no Content-Encoding. Otherwise it is exactly as received; see DecodedBody.
	Body []byte
	// Truncated means that the body is incomplete. ErrorClass says why.
	Truncated bool
	// Size and Digest (as in RFC 9530, sha-256) are of the body up to the limit, after decompression and before scrubbing.
	Size   int64
	Digest string
	// Scrubbed means that a credential in Headers or Body was replaced with [redacted].
	Scrubbed bool
	// Duration is how long Do took, including beforeDial.
	Duration time.Duration
	// Stream passes the response to the writer of Request.Answer. It is nil if nothing is streamed.
	Stream *Stream
	// Err is for our log. It is set unless the response is complete, and supports errors.Is.
	Err error
	// ErrorClass is one of the Error constants, or empty if the response is complete.
	ErrorClass string

	// encoding is the Content-Encoding that Body still has.
	encoding string
}

func notSent(class string, err error) Outcome {
	return Outcome{Kind: NotSent, ErrorClass: class, Err: err}
}

// describe returns an error that is safe to log. err may quote the upstream.
func describe(up Upstream, scrub scrubber, err error) error {
	reason := err.Error()
	if refusal, ok := errors.AsType[*BlockedError](err); ok {
		reason = fmt.Sprintf("%v: %v", refusal, refusal.Unwrap())
	}
	text, _ := scrub.text("call upstream " + up.Name + ": " + reason)
	return &cleanError{text: shorten(text), err: err}
}

// readResponse reads a response. Its status is known, so no later error makes the outcome Unknown. release is called
// when the response is no longer needed, by the stream if there is one.
func readResponse(ctx context.Context, up Upstream, r Request, scrub scrubber, resp *http.Response, now time.Time, release func()) Outcome {
	if resp.StatusCode < http.StatusOK {
		// No upgrade was requested. The server has switched protocols, and it is unknown what it did with the call.
		defer release()
		return Outcome{Kind: Unknown, ErrorClass: ErrorProtocol, Err: describe(up, scrub, fmt.Errorf("status %d is not a final response", resp.StatusCode))}
	}
	success := up.SuccessStatus
	if success == nil {
		success = func(status int) bool { return status >= 200 && status <= 299 }
	}
	outcome := Outcome{Kind: Answered, Status: resp.StatusCode, Success: success(resp.StatusCode), RateLimit: rateLimitOf(resp, now)}
	if up.Auth != nil {
		up.Auth.Responded(resp.StatusCode)
	}
	outcome.AllHeaders = allHeaders(resp, scrub)
	if resp.StatusCode >= http.StatusBadRequest {
		scrub = scrub.withKeysOf(up.BaseURL)
	}
	blanks := r.Blank != nil && resp.Body != http.NoBody && preset.Editable(resp.StatusCode, resp.Header)
	hasSecrets := len(scrub.needles) > 0 && !storedObject(up, resp)
	scrubsBody := hasSecrets || blanks
	withheld := false
	if scrubsBody {
		withheld = !decodeBody(ctx, resp)
	} else if r.Decode && outcome.Success {
		decodeBody(ctx, resp)
	}
	if blanks && !withheld {
		resp.Body = struct {
			io.Reader
			io.Closer
		}{jsonedit.ReplaceStrings(resp.Body, r.Blank, func(string) string { return "" }), resp.Body}
	}
	outcome.encoding = contentEncoding(resp.Header)
	length := resp.ContentLength
	if events := strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream"); r.Sized != nil && (length >= 0 || events) {
		r.Sized(min(max(length, 0), cmp.Or(up.MaxResponseBytes, defaultMaxResponse)))
	}
	if scrubsBody {
		resp.ContentLength = -1 // scrubbing may change it
	}
	outcome.Headers, outcome.Scrubbed = keptHeaders(resp, up.ResponseHeaders, scrub)
	if up.NameDropped {
		outcome.Headers = withDroppedNames(outcome.Headers, resp, scrub)
	}
	if r.Answer == nil || withheld {
		defer release()
	} else {
		recorded := make(chan struct{}) // a stream may end earlier, if its writer fails
		defer close(recorded)
		outcome.startStream(ctx, r.Answer, scrub, resp, func() { <-recorded; release() })
	}
	outcome.readBody(up, scrub, resp, length, withheld)
	return outcome
}

type answerFunc func(status int, headers []Header, length int64) io.Writer

func (o *Outcome) startStream(ctx context.Context, answer answerFunc, scrub scrubber, resp *http.Response, release func()) {
	status, headers, length := o.Status, slices.Clone(o.Headers), resp.ContentLength
	o.Stream = startStream(ctx, scrub, func() io.Writer { return answer(status, headers, length) }, release)
}

// firstRead is the first size of the buffer for a body of unknown length.
const firstRead int64 = 4 << 10

// read returns up to most bytes: the part that is stored, and enough more to detect truncation and a credential that
// spans the cut. Only the stream gets the rest. length is the body's, or -1. The stream shares the returned bytes.
func (o *Outcome) read(body io.Reader, length, most int64) (received []byte, err error) {
	size := firstRead
	if length >= 0 {
		size = length + 1 // with room for the read that finds the end
	}
	received = make([]byte, 0, min(size, most))
	for err == nil && int64(len(received)) < most {
		if len(received) == cap(received) {
			received = append(make([]byte, 0, min(4*int64(len(received)), most)), received...)
		}
		var n int
		n, err = body.Read(received[len(received):cap(received)])
		received = received[:len(received)+n]
		if o.Stream != nil {
			o.Stream.grow(received)
		}
	}
	rest := body
	if err != nil {
		rest = nil
	}
	if err == io.EOF { // a wrapped EOF is a failure
		err = nil
	}
	if o.Stream != nil {
		o.Stream.end(err, rest)
	}
	return received, err
}

func (o *Outcome) readBody(up Upstream, scrub scrubber, resp *http.Response, length int64, withheld bool) {
	limit := cmp.Or(up.MaxResponseBytes, defaultMaxResponse)
	if resp.Body == http.NoBody { // as after HEAD, whatever the length
		length = 0
	}
	received, err := o.read(resp.Body, length, limit+1+scrub.overlap())
	kept := min(int64(len(received)), limit)
	o.Size, o.Digest = kept, ContentDigest(received[:kept])
	switch {
	case int64(len(received)) > limit:
		o.cut(ErrorTooLarge, fmt.Errorf("upstream %s: body is larger than %d bytes", up.Name, limit))
	case errors.Is(err, errUndecodable):
		o.cut(ErrorEncoded, describe(up, scrub, err))
	case err != nil:
		o.cut(ErrorIncomplete, describe(up, scrub, fmt.Errorf("read response: %w", err)))
	}
	if withheld && kept > 0 {
		o.cut(ErrorEncoded, fmt.Errorf("upstream %s: the body was withheld: its Content-Encoding cannot be decoded, so it could hide a credential", up.Name))
		return
	}
	body, changed := scrub.bytes(received, int(kept))
	if err != nil {
		var partial bool
		body, partial = scrub.tail(body)
		changed = changed || partial
	}
	if int64(len(body)) > limit { // [redacted] may be longer than the secret
		body = body[:limit]
		o.cut(ErrorTooLarge, fmt.Errorf("upstream %s: body is larger than %d bytes", up.Name, limit))
	}
	o.Body, o.Scrubbed = body, o.Scrubbed || changed
}

func (o *Outcome) cut(class string, err error) {
	o.Truncated, o.ErrorClass, o.Err = true, class, err
}
