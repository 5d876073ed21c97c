package identity_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/identity"
)

func TestMalformedTokenIsRefusedWithoutAFetch(t *testing.T) {
	t.Parallel()
	w := setup(t)
	parts := strings.Split(w.token(t), ".")
	head, body := parts[0], parts[1]
	headed := func(text string) string { return b64([]byte(text)) + "." + body + ".x" }
	for _, c := range []struct{ token, why string }{
		{strings.Repeat("x", 32<<10+1), "it is longer than 32768 bytes"},
		{strings.Repeat("x", 32<<10), "it does not have three parts"},
		{head + "." + body, "it does not have three parts"},
		{head + "." + body + ".", "it does not have three parts"},
		{head + "." + body + ".x.x", "it does not have three parts"},
		{"!." + body + ".x", "a part is not base64url"},
		{head + ".!.x", "a part is not base64url"},
		{headed(`null`), "a part is not a JSON object"},
		{headed(`[]`), "a part is not a JSON object"},
		{headed(`{"alg":"HS256"}`), "its signature algorithm is not supported"},
		{headed(`{"alg":"ES256","typ":"logout+jwt"}`), "its token type is not accepted"},
		{w.token(t, "iss", nil), "it names no issuer"},
		{w.token(t, "iss", w.idp.url+"/"), "its issuer is not configured"},
	} {
		_, err := w.verifier.Verify(t.Context(), c.token)
		require.ErrorIs(t, err, identity.ErrInvalid, c.why)
		require.EqualError(t, err, "the token is not valid: "+c.why)
	}
	require.Zero(t, w.idp.times())
}

func TestTimeClaimIsBetween1970And9999(t *testing.T) {
	t.Parallel()
	w := setup(t)
	last := time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC).Unix()
	w.accept(t, w.token(t, "nbf", 0, "exp", last), "from the first to the last")
	w.refuse(t, w.token(t, "exp", last+1), "after the last")
	w.refuse(t, w.token(t, "nbf", -1), "before the first")
	w.refuse(t, w.token(t, "nbf", json.RawMessage("null")), "null")
	w.refuse(t, w.token(t, "nbf", "1"), "a number in a string")
}

func TestTheIssuerIsTheClaimOfExactlyThatName(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.refuse(t, w.token(t, "iss", nil, "ISS", w.idp.url), "in capitals")
}

func TestAClaimThatCannotBeReadWholeIsLeftOut(t *testing.T) {
	t.Parallel()
	w := setup(t)
	got := w.accept(t, w.token(t, "groups", json.RawMessage(`["admins",1e999]`)), "a number that is too large")
	require.NotContains(t, got.Claims, "groups")
}
