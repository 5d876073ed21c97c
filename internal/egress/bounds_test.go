package egress_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/deadline"
	"countersign/internal/egress"
)

func TestInputsAreAcceptedUpToTheirLimits(t *testing.T) {
	t.Parallel()
	target := receiver(t, says(200, ""), says(200, ""))
	deliverer := newDeliverer(t, egress.DelivererConfig{Policy: loopback()})
	delivers := func(edit func(*egress.Attempt, string)) func(int) error {
		return func(n int) error {
			a := attempt(t, target)
			edit(&a, padded("", n))
			return deliverer.Do(t.Context(), a).Cause
		}
	}
	challenges := func(edit func(*egress.ChallengeRequest, string)) func(int) error {
		return func(n int) error {
			c := challenge(t, target)
			c.Rate = 0
			edit(&c, padded("", n))
			return deliverer.Challenge(t.Context(), c).Cause
		}
	}
	accept := func(times, size int) []egress.Header {
		return slices.Repeat([]egress.Header{{Name: "Accept", Value: padded("~", size-len("Accept"))}}, times)
	}
	withNonce := challenges(func(c *egress.ChallengeRequest, s string) { c.Nonce = s })
	withSecret := delivers(func(a *egress.Attempt, s string) { a.Secrets = []egress.Secret{egress.NewSecret(s)} })
	for name, c := range map[string]struct {
		last, beyond int
		try          func(int) error
	}{
		"method":      {20, 21, func(n int) error { return egress.CheckMethod(strings.Repeat("A", n)) }},
		"path":        {4096, 4097, func(n int) error { return egress.CheckPath(padded("/", n)) }},
		"query":       {8192, 8193, func(n int) error { return egress.CheckQuery(padded("", n)) }},
		"headers":     {64, 65, func(n int) error { return egress.CheckHeaders(accept(n, 7)) }},
		"one header":  {8192, 8193, func(n int) error { return egress.CheckHeaders(accept(1, n)) }},
		"all headers": {32768, 32769, func(n int) error { return egress.CheckHeaders(append(accept(4, 8000), accept(1, n-32000)...)) }},
		"response limit": {64 << 20, 64<<20 + 1, func(n int) error {
			return egress.CheckUpstream(egress.Upstream{BaseURL: mustURL(target), MaxResponseBytes: int64(n)})
		}},
		"idempotency key": {255, 256, func(n int) error {
			r := egress.Request{Method: "GET", Path: "/", IdempotencyKey: padded("", n)}
			return newExecutor(t, egress.Policy{}).Do(t.Context(), egress.Upstream{BaseURL: mustURL(target)}, r, nil).Err
		}},
		"message id": {128, 129, delivers(func(a *egress.Attempt, s string) { a.ID = s })},
		"callback":   {256 << 10, 256<<10 + 1, delivers(func(a *egress.Attempt, s string) { a.Body = []byte(s) })},
		"endpoint's header": {8192, 8193, delivers(func(a *egress.Attempt, s string) {
			a.Headers = []egress.Credential{{Name: "X-Key", Value: egress.NewSecret(s)}}
		})},
		"short secret": {24, 23, withSecret},
		"long secret":  {64, 65, withSecret},
		"short nonce":  {16, 15, withNonce},
		"long nonce":   {128, 129, withNonce},
		"origin":       {2048, 2049, challenges(func(c *egress.ChallengeRequest, s string) { c.Origin = s })},
		"signatures": {8192, 8193, func(n int) error {
			secrets, at := attempt(t, "").Secrets, time.Unix(1, 0)
			header := http.Header{"Webhook-Id": {"id"}, "Webhook-Timestamp": {"1"}, "Webhook-Signature": {padded(egress.Sign(secrets, "id", at, nil)+" ", n)}}
			return egress.Verify(secrets, header, nil, at, 0)
		}},
	} {
		require.NoError(t, c.try(c.last), name)
		require.Error(t, c.try(c.beyond), name)
	}
}

func TestTransportHasTimeoutsAndConnectionLimits(t *testing.T) {
	t.Parallel()
	got := egress.NewTransport(egress.Policy{})
	require.Equal(t, deadline.Of(5*time.Second), got.TLSHandshakeTimeout)
	require.Equal(t, 15*time.Second, got.ResponseHeaderTimeout)
	require.Equal(t, 30*time.Second, got.IdleConnTimeout)
	require.Equal(t, &http.HTTP2Config{SendPingTimeout: 5 * time.Second, PingTimeout: 5 * time.Second}, got.HTTP2)
	require.EqualValues(t, 64<<10, got.MaxResponseHeaderBytes)
	require.Equal(t, []int{16, 4, 256}, []int{got.MaxConnsPerHost, got.MaxIdleConnsPerHost, got.MaxIdleConns})
	require.True(t, got.DisableCompression)
	require.Equal(t, 1, egress.NewTransport(egress.Policy{MaxConnsPerHost: 1}).MaxConnsPerHost)
}

// These values appear in stored rows, metrics and responses.
func TestStoredConstantsAreStable(t *testing.T) {
	t.Parallel()
	for want, words := range map[string][]any{
		"[answered not_sent unknown]":                         {egress.Answered, egress.NotSent, egress.Unknown},
		"[delivered failed gone aborted blocked]":             {egress.Delivered, egress.Failed, egress.Gone, egress.Aborted, egress.Blocked},
		"[auto manual challenge cloudevents]":                 {egress.Auto, egress.Manual, egress.ByChallenge, egress.ByCloudEvents},
		"[invalid_request refused blocked proxy]":             {egress.ErrorInvalid, egress.ErrorRefused, egress.ErrorBlocked, egress.ErrorProxy},
		"[dns connect tls timeout canceled]":                  {egress.ErrorDNS, egress.ErrorConnect, egress.ErrorTLS, egress.ErrorTimeout, egress.ErrorCanceled},
		"[reset protocol http_status no_consent]":             {egress.ErrorReset, egress.ErrorProtocol, egress.ErrorStatus, egress.ErrorConsent},
		"[answer_incomplete answer_too_large answer_encoded]": {egress.ErrorIncomplete, egress.ErrorTooLarge, egress.ErrorEncoded},
		"[content-digest signature-input signature]":          {egress.HeaderContentDigest, egress.HeaderSignatureInput, egress.HeaderMessageSignature},
	} {
		require.Equal(t, want, fmt.Sprint(words))
	}
}

func TestStatusClassBoundaries(t *testing.T) {
	t.Parallel()
	const redirect = "the receiver answered with a redirect, which is not followed"
	deliverer := newDeliverer(t, egress.DelivererConfig{Policy: loopback()})
	for status, why := range map[int]string{200: "", 299: "", 300: redirect, 399: redirect, 400: "the receiver did not answer 2xx"} {
		target := receiver(t, says(status, ""), nil)
		require.Equal(t, why, deliverer.Do(t.Context(), attempt(t, target)).Err, status)
		up := egress.Upstream{BaseURL: mustURL(target)}
		require.Equal(t, why == "", newExecutor(t, egress.Policy{}).Do(t.Context(), up, get("/"), nil).Success, status)
	}
}

func TestAReceiptIsSentOnlyIfItIsAHeaderValue(t *testing.T) {
	t.Parallel()
	server := serveRaw(t, answer(okAnswer))
	for receipt, sent := range map[string]bool{"proof": true, "": false, "a\r\nb": false} {
		r := get("/")
		r.Receipt = func() string { return receipt }
		require.NoError(t, newExecutor(t, egress.Policy{}).Do(t.Context(), egress.Upstream{BaseURL: server.url("")}, r, nil).Err)
		require.Equal(t, sent, slices.Contains(server.last(t).Headers, "Countersign-Receipt: "+receipt), receipt)
	}
}

func TestAttemptReportsItsTiming(t *testing.T) {
	t.Parallel()
	server, roots := serveTLS(t)
	port := portOf(t, server.Listener.Addr().String())
	policy := egress.Policy{AllowLoopback: true, AllowPorts: []uint16{port}, RootCAs: roots, Resolver: fakeDNS(t, always("127.0.0.1"))}
	got := newDeliverer(t, egress.DelivererConfig{Policy: policy}).Do(t.Context(), attempt(t, fmt.Sprintf("https://example.com:%d", port)))
	require.NoError(t, got.Cause)
	for _, step := range []time.Duration{got.Timing.DNS, got.Timing.Connect, got.Timing.TLS} {
		require.Positive(t, step)
		require.Less(t, step, got.Timing.FirstByte)
	}
	require.Less(t, got.Timing.FirstByte, got.Duration)
}

func TestTimestampToleranceAppliesBothWays(t *testing.T) {
	t.Parallel()
	secrets, at := attempt(t, "").Secrets, time.Unix(1000, 0)
	header := http.Header{"Webhook-Id": {"id"}, "Webhook-Timestamp": {"1000"}, "Webhook-Signature": {egress.Sign(secrets, "id", at, nil)}}
	for tolerance, most := range map[time.Duration]time.Duration{0: 5 * time.Minute, 1: 1} {
		for off, want := range map[time.Duration]error{most: nil, -most: nil, most + 1: egress.ErrSignatureTime, -most - 1: egress.ErrSignatureTime} {
			require.ErrorIs(t, egress.Verify(secrets, header, nil, at.Add(off), tolerance), want, off)
		}
	}
}

func TestHandshakeRateIsOptionalAndCapped(t *testing.T) {
	t.Parallel()
	deliverer := newDeliverer(t, egress.DelivererConfig{Policy: loopback()})
	asked := make(chan string, 1)
	target := receiver(t, says(200, ""), func(w http.ResponseWriter, r *http.Request) {
		rate := r.Header.Get("Webhook-Request-Rate")
		asked <- rate
		says(200, "", "Webhook-Allowed-Origin", "*", "Webhook-Allowed-Rate", rate)(w, r)
	})
	for rate, want := range map[int]string{0: "", 1: "1", 1_000_001: "1000001"} {
		c := challenge(t, target)
		c.Rate = rate
		got := deliverer.Challenge(t.Context(), c)
		require.True(t, got.Verified)
		require.Equal(t, want, <-asked)
		require.Equal(t, min(rate, 1_000_000), got.AllowedRate)
	}
}

func TestEachKeySignsAMessageUnderTheNextLabel(t *testing.T) {
	t.Parallel()
	server, key := serveRaw(t, answer(okAnswer)), signingKey(t, make([]byte, 32))
	a := attempt(t, server.url("/").String())
	a.MessageKeys = []egress.SigningKey{key, {}, key}
	require.NoError(t, newDeliverer(t, egress.DelivererConfig{Policy: loopback()}).Do(t.Context(), a).Cause)
	require.Regexp(t, `^sig1=:[^:]+:, sig2=:[^:]+:$`, server.last(t).header("Signature"))
	require.Equal(t, "*** ***", fmt.Sprint(key, a.Secrets[0]))
}
