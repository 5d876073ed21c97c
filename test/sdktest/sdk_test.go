package sdktest_test

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/call/preset"
)

// presets have a recipe in JavaScript.
var presets = []string{"stripe", "github", "gitlab", "openai", "anthropic", "aws", "generic"}

// scenario drives one SDK. Its calls must have the name in their path.
type scenario func(t *testing.T, g *gate, s *sdk, name string)

func TestE2ESDKs(t *testing.T) {
	t.Parallel()
	g := newGate(t)
	sdks := make(map[string]*sdk)
	for _, preset := range presets {
		sdks[preset] = startSDK(t, g, preset, g.key)
	}
	run := func(title, word string, s scenario, presets ...string) {
		var all sync.WaitGroup
		for _, preset := range presets {
			all.Go(func() { t.Run(title+"/"+preset, func(t *testing.T) { s(t, g, sdks[preset], word+"-"+preset) }) })
		}
		all.Wait()
	}

	g.serve(t, "70s") // long enough for any decision, and below the timeout of Stripe's SDK
	run("Allowed", "allowed-write", allowed, presets...)
	run("ApprovedWhileHeld", "held", approvedWhileHeld, presets...)
	run("Denied", "denied", denied, presets...)
	run("LostAllowedCall", "allowed-but-lost", lostAllowedCall, presets...)
	run("LostApprovedCall", "lost-after-approval", lostApprovedCall, presets...)
	run("FollowsPaginationLinks", "allowed-pages", followsPagination, "github", "gitlab")
	run("StreamsAnUpload", "allowed-stream", streamsUpload, "aws")
	run("WrongKey", "allowed-key", wrongKey, "stripe", "github", "openai", "aws")
	run("BodyTooLarge", "large", bodyTooLarge, "stripe")

	g.serve(t, "1s")
	run("ApprovedLaterAndRepeated", "later", approvedLater, presets...)
	run("ReadsAnObjectOnlyOnceApproved", "object", readsObject, "aws")

	for _, r := range g.upstream.receivedFor("") {
		require.NotContains(t, fmt.Sprint(r), g.key, "the caller's key was forwarded")
		require.Contains(t, fmt.Sprint(r.header), upstreamSecret)
	}
}

// sentAs is what each write must look like at the upstream. The target has a verb for the call's name.
var sentAs = map[string]struct{ target, header, noise string }{
	"stripe":    {"/v1/payment_intents/%s/capture", "Stripe-Account", "X-Stripe-Client-User-Agent"},
	"github":    {"/repos/acme/shop/git/refs/heads%%2F%s", "Accept", "Sec-Fetch-Mode"},
	"gitlab":    {"/api/v4/projects/acme%%2F%s/archive", "Content-Type", "Sec-Fetch-Mode"},
	"openai":    {"/v1/fine_tuning/jobs/%s/cancel", "Accept", "X-Stainless-Retry-Count"},
	"anthropic": {"/v1/messages/batches/%s/cancel", "Anthropic-Version", "X-Stainless-Retry-Count"},
	"aws":       {"/docs/a//%s%%3Bb%%7Cc?x-id=PutObject", "X-Amz-Meta-Case", "Amz-Sdk-Invocation-Id"},
	"generic":   {"/v1/users/auth0|%s", "Accept", "X-Api-Key"},
}

func allowed(t *testing.T, g *gate, s *sdk, name string) {
	t.Helper()
	require.Equal(t, result{Value: upstreamID}, s.call(t, "write", name))
	got, want := g.upstream.receivedFor(name), sentAs[presetOf(name)]
	require.Len(t, got, 1)
	require.Equal(t, fmt.Sprintf(want.target, name), got[0].target)
	require.Contains(t, got[0].header, want.header)
	require.NotContains(t, got[0].header, want.noise)

	require.Equal(t, result{Value: upstreamID}, s.call(t, "write", name))
	require.Len(t, g.upstream.receivedFor(name), 2, "after a delivered response, the same request is a new call")
}

func approvedWhileHeld(t *testing.T, g *gate, s *sdk, name string) {
	t.Helper()
	s.start(t, "write", name)
	g.awaitTicket(t, name, "pending")
	require.Empty(t, g.upstream.receivedFor(name))
	g.decide(t, name, "approve", "fine")
	require.Equal(t, result{Value: upstreamID}, s.wait(t))
	require.Len(t, g.upstream.receivedFor(name), 1)
}

func approvedLater(t *testing.T, g *gate, s *sdk, name string) {
	t.Helper()
	for range 2 {
		r := s.call(t, "write", name)
		requireRaised(t, r, preset.FinalStatus(presetOf(name)), "still waiting", "Run the same command again", g.awaitTicket(t, name, "pending").ID)
	}
	require.Empty(t, g.upstream.receivedFor(name))
	g.decide(t, name, "approve", "fine")
	g.awaitTicket(t, name, "approved")
	require.Equal(t, result{Value: upstreamID}, s.call(t, "write", name))
	require.Len(t, g.upstream.receivedFor(name), 1)
}

func denied(t *testing.T, g *gate, s *sdk, name string) {
	t.Helper()
	s.start(t, "write", name)
	g.decide(t, name, "deny", "wrong customer <7> & no receipt")
	requireRaised(t, s.wait(t), http.StatusForbidden, "wrong customer <7> & no receipt")
	g.awaitTicket(t, name, "denied")
	require.Empty(t, g.upstream.receivedFor(name))
}

func lostAllowedCall(t *testing.T, g *gate, s *sdk, name string) {
	t.Helper()
	for range 2 { // the SDK's own retries, and then the program's
		requireInDoubt(t, s.call(t, "write", name), name)
		require.Len(t, g.upstream.receivedFor(name), 1)
	}
}

func lostApprovedCall(t *testing.T, g *gate, s *sdk, name string) {
	t.Helper()
	s.start(t, "write", name)
	g.decide(t, name, "approve", "fine")
	requireInDoubt(t, s.wait(t), name, g.awaitTicket(t, name, "outcome_unknown").ID)
	require.Len(t, g.upstream.receivedFor(name), 1)
}

func followsPagination(t *testing.T, g *gate, s *sdk, name string) {
	t.Helper()
	require.Equal(t, result{Value: "first,second"}, s.call(t, "pages", name))
	require.Len(t, g.upstream.receivedFor(name), 2)
}

func streamsUpload(t *testing.T, g *gate, s *sdk, name string) {
	t.Helper()
	require.Equal(t, result{Value: upstreamID}, s.call(t, "stream", name))
	got := g.upstream.receivedFor(name)[0]
	object := strings.Repeat("a", 1<<20) + strings.Repeat("b", 1<<20) + strings.Repeat("c", 8192)
	require.True(t, got.body == object, "the upstream gets the object without its chunk framing")
	checksum := binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(object)))
	require.Equal(t, base64.StdEncoding.EncodeToString(checksum), got.header.Get("X-Amz-Checksum-Crc32"))
	require.NotContains(t, got.header, "Content-Encoding")
}

func wrongKey(t *testing.T, g *gate, _ *sdk, name string) {
	t.Helper()
	r := startSDK(t, g, presetOf(name), "csk_wrong").call(t, "write", name)
	requireRaised(t, r, http.StatusUnauthorized, "send a valid Countersign key")
}

// presetOf returns the last word of a call's name.
func presetOf(name string) string { return name[strings.LastIndex(name, "-")+1:] }

func bodyTooLarge(t *testing.T, _ *gate, s *sdk, name string) {
	t.Helper()
	requireRaised(t, s.call(t, "large", name), http.StatusRequestEntityTooLarge, "over the limit")
}

func readsObject(t *testing.T, g *gate, s *sdk, name string) {
	t.Helper()
	object := `{"id":"` + upstreamID + `"}`
	for call, want := range map[string]string{"read": object, "head": fmt.Sprint(len(object))} {
		requireRaised(t, s.call(t, call, name+call), http.StatusFailedDependency)
		g.decide(t, name+call, "approve", "fine")
		require.Equal(t, result{Value: want}, s.call(t, call, name+call))
	}
}

// requireInDoubt allows for an SDK that retries the 504. Its retry gets a status that it does not retry.
func requireInDoubt(t *testing.T, r result, name string, texts ...string) {
	t.Helper()
	require.Contains(t, []int{http.StatusGatewayTimeout, preset.FinalStatus(presetOf(name))}, r.Status, "%+v", r)
	requireRaised(t, r, r.Status, append(texts, "may have")...)
}

func requireRaised(t *testing.T, r result, status int, texts ...string) {
	t.Helper()
	require.Equal(t, status, r.Status, "%+v", r)
	for _, text := range texts {
		require.Contains(t, r.Error, text)
	}
}
