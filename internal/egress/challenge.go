package egress

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

const (
	minNonce = 16
	maxNonce = 128
	// challengeBytes is the size of a Standard Webhooks challenge.
	challengeBytes = 32
	// maxAllowedRate caps the rate that an endpoint announces, in messages per minute.
	maxAllowedRate = 1_000_000

	headerRequestOrigin = "WebHook-Request-Origin"
	headerRequestRate   = "WebHook-Request-Rate"
	headerAllowedOrigin = "WebHook-Allowed-Origin"
	headerAllowedRate   = "WebHook-Allowed-Rate"
)

// ChallengeMethod says how an endpoint consented to callbacks.
type ChallengeMethod string

// The methods of consent.
const (
	// ByChallenge means that the endpoint responded to the signed challenge.
	ByChallenge ChallengeMethod = "challenge"
	// ByCloudEvents means that the endpoint allowed our origin in the CloudEvents webhook handshake.
	ByCloudEvents ChallengeMethod = "cloudevents"
)

// ChallengeRequest asks an endpoint whether it wants callbacks.
type ChallengeRequest struct {
	// The first nine fields are as in Attempt. Timeout applies to each of the two requests.
	URL                string
	ID                 string
	Secrets            []Secret
	SigningKeys        []SigningKey
	MessageKeys        []SigningKey
	Headers            []Credential
	Timeout            time.Duration
	RootCAs            *x509.CertPool
	ClientCertificates []tls.Certificate
	// Nonce is the value that the endpoint must return: 16 to 128 letters, digits, _ and -. It must be unguessable.
	Nonce string
	// Caller is named in the event, unless it is empty.
	Caller string
	// Origin is our host name for the CloudEvents handshake. If it is empty, only the challenge is sent.
	Origin string
	// Rate is how many messages per minute the handshake requests. Zero omits the header.
	Rate int
	// EndpointID is as in Attempt.
	EndpointID string
}

// ChallengeResult is an endpoint's response. Its AttemptResult is that of the handshake if the handshake succeeded, and
// otherwise that of the challenge. Class is Delivered exactly if Verified is true.
type ChallengeResult struct {
	AttemptResult
	// Verified means that the endpoint consented. A 2xx status alone is not consent.
	Verified bool
	// Method is set if Verified is true.
	Method ChallengeMethod
	// AllowedRate is how many messages per minute the endpoint accepts, at most a million. Zero means no stated limit.
	AllowedRate int
}

// Challenge posts a signed endpoint.verification event. The endpoint consents with a 2xx response that has one of these:
//   - the header webhook-challenge-response, as Standard Webhooks defines it;
//   - the nonce from data.challenge as the body, or in the "challenge" of a JSON object. An echo of the event is not
//     consent.
//
// Otherwise Challenge tries the CloudEvents handshake: an OPTIONS request with our origin, whose 2xx response must have
// that origin or * in WebHook-Allowed-Origin.
//
// The rules of Do apply: the same policy, no redirects, and limits on time and size.
func (d *Deliverer) Challenge(ctx context.Context, c ChallengeRequest) ChallengeResult {
	started := d.now()
	result := d.challenge(ctx, c, started)
	result.Duration = d.now().Sub(started)
	return result
}

func (d *Deliverer) challenge(ctx context.Context, c ChallengeRequest, at time.Time) ChallengeResult {
	a := Attempt{
		URL: c.URL, ID: c.ID, Number: 1, Secrets: c.Secrets, SigningKeys: c.SigningKeys, MessageKeys: c.MessageKeys, Headers: c.Headers,
		Timeout: c.Timeout, RootCAs: c.RootCAs, ClientCertificates: c.ClientCertificates, EndpointID: c.EndpointID,
	}
	var err error
	a.Body, err = challengeBody(c, at)
	if err != nil {
		return ChallengeResult{AttemptResult: AttemptResult{
			Verdict: Verdict{Class: Failed, Retry: true}, ErrorClass: ErrorInvalid, Err: failureText[ErrorInvalid], Cause: err,
		}}
	}
	var challenge string
	posted, header := d.post(ctx, a, at, func(h http.Header) {
		challenge = newChallenge()
		h.Set(standardwebhooks.HeaderWebhookChallenge, challenge)
	})
	if posted.Class == Delivered {
		responses := header.Values(standardwebhooks.HeaderWebhookChallengeResponse)
		signed := len(responses) == 1 && provesKey(a, challenge, responses[0])
		if signed || hasNonce(posted.ResponseSnippet, c.Nonce) {
			return ChallengeResult{AttemptResult: posted, Verified: true, Method: ByChallenge}
		}
		if len(responses) > 0 {
			posted = withoutConsent(posted)
			posted.Err = wrongKeyText
			posted.Cause = errors.New("the header " + standardwebhooks.HeaderWebhookChallengeResponse + " has a wrong signature")
			return ChallengeResult{AttemptResult: posted}
		}
	}
	if c.Origin != "" && posted.Status != 0 { // an endpoint that did not respond is not asked again
		if result, ok := d.handshake(ctx, c, a); ok {
			return result
		}
	}
	return ChallengeResult{AttemptResult: withoutConsent(posted)}
}

const wrongKeyText = "the receiver's challenge response does not match; check its secret, " +
	"or its public key, its endpoint ID and the origin's signature setting"

func newChallenge() string {
	random := make([]byte, challengeBytes)
	rand.Read(random)
	return base64.StdEncoding.EncodeToString(random)
}

// provesKey reports whether a challenge response was computed with one of the endpoint's secrets or public keys.
func provesKey(a Attempt, challenge, response string) bool {
	matches := func(version, key string) bool {
		webhook, err := standardwebhooks.NewWebhookRaw([]byte(key))
		if err != nil {
			return false
		}
		// The library has only v1. A v2a response is the same computation with another key.
		want := version + strings.TrimPrefix(webhook.EndpointVerificationResponse(challenge), signatureVersion)
		return subtle.ConstantTimeCompare([]byte(response), []byte(want)) == 1
	}
	for _, secret := range a.Secrets {
		if matches(signatureVersion, secret.reveal()) {
			return true
		}
	}
	for _, key := range a.SigningKeys {
		if public := key.PublicKey().key; public != "" && matches(endpointPrefix, public+"."+a.EndpointID) {
			return true
		}
	}
	return false
}

func challengeBody(c ChallengeRequest, at time.Time) ([]byte, error) {
	if len(c.Nonce) < minNonce || len(c.Nonce) > maxNonce || strings.Trim(c.Nonce, idCharacters) != "" {
		return nil, fmt.Errorf("challenge: nonce must be %d to %d letters, digits, _ and -", minNonce, maxNonce)
	}
	if !plainValue(c.Origin) || len(c.Origin) > maxURLBytes || c.Rate < 0 {
		return nil, errors.New("challenge: origin must be a header value, rate not negative")
	}
	type data struct {
		Challenge string `json:"challenge"`
		Caller    string `json:"caller,omitempty"`
	}
	return json.Marshal(struct {
		Type      string `json:"type"`
		Timestamp string `json:"timestamp"`
		Data      data   `json:"data"`
	}{"endpoint.verification", at.UTC().Format(time.RFC3339Nano), data{c.Nonce, c.Caller}})
}

// hasNonce reports whether a response body has the nonce. It compares both forms in constant time.
func hasNonce(body []byte, nonce string) bool {
	var object struct {
		Challenge string `json:"challenge"`
	}
	_ = json.Unmarshal(body, &object) // a body that is not JSON leaves it empty
	plain := subtle.ConstantTimeCompare(bytes.TrimSpace(body), []byte(nonce))
	inJSON := subtle.ConstantTimeCompare([]byte(object.Challenge), []byte(nonce))
	return plain|inJSON == 1
}

func (d *Deliverer) handshake(ctx context.Context, c ChallengeRequest, a Attempt) (ChallengeResult, bool) {
	target, err := CheckURL(c.URL, d.policy)
	if err != nil {
		return ChallengeResult{}, false
	}
	result, header := d.send(ctx, a, d.now(), func() *http.Request { return d.options(target, c, a) })
	allowed := strings.TrimSpace(header.Get(headerAllowedOrigin))
	if result.Class != Delivered || (allowed != "*" && !strings.EqualFold(allowed, c.Origin)) {
		return ChallengeResult{}, false
	}
	return ChallengeResult{
		AttemptResult: result, Verified: true, Method: ByCloudEvents, AllowedRate: allowedRate(header.Get(headerAllowedRate)),
	}, true
}

// options returns the CloudEvents validation request. It has the endpoint's own headers, which a gateway may require.
// It has no body, and so no signature.
func (d *Deliverer) options(target *url.URL, c ChallengeRequest, a Attempt) *http.Request {
	header := d.header(a)
	header.Set(headerRequestOrigin, c.Origin)
	if c.Rate > 0 {
		header.Set(headerRequestRate, strconv.Itoa(c.Rate))
	}
	return &http.Request{
		Method: http.MethodOptions, URL: target, Host: target.Host, Header: header,
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
	}
}

// allowedRate parses messages per minute. It returns zero for * and for an invalid value.
func allowedRate(value string) int {
	rate, err := strconv.ParseUint(strings.TrimSpace(value), 10, 31)
	if err != nil {
		return 0
	}
	return int(min(rate, maxAllowedRate))
}

// withoutConsent turns a 2xx response without consent into a failure.
func withoutConsent(result AttemptResult) AttemptResult {
	if result.Class == Delivered {
		result.Verdict = Verdict{Class: Failed, Retry: true}
		result.ErrorClass, result.Err = ErrorConsent, failureText[ErrorConsent]
	}
	return result
}
