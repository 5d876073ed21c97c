package db_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/sessions"
)

func TestSlackConfirmsOnlyTheExactAddress(t *testing.T) {
	t.Parallel()
	require.True(t, sessions.SlackAccount{Email: "Mask@Example.com"}.Vouches("mask@example.com"))
	for _, other := range []string{"", "ma\u017fk@example.com", "mas\u212a@example.com", "mask@example.org"} {
		require.False(t, sessions.SlackAccount{Email: other}.Vouches("mask@example.com"), other)
	}
	require.False(t, sessions.SlackAccount{}.Vouches(""), "nobody's address is not everybody's")
}

// The attacker with write access also has a Slack account and a passkey. confirmed links both to eve, and returns her
// passkeys.
func (f fixture) confirmed(t *testing.T) []sessions.Passkey {
	t.Helper()
	require.NoError(t, f.store.OfferSlackLink(t.Context(), sessions.SlackAccount{User: "U0EVE", Team: "T0", Email: "eve@example.com"}, make([]byte, 32), time.Hour))
	_, err := f.store.LinkSlack(t.Context(), make([]byte, 32), "eve", "eve@example.com", operatorOf("eve"))
	require.NoError(t, err)
	_, err = f.store.AddPasskey(t.Context(), sessions.Passkey{Person: "eve", Label: "key", CredentialID: []byte("1"), Credential: []byte(`{"publicKey": "AQID", "n": 1}`)}, operatorOf("eve"))
	require.NoError(t, err)
	keys, err := f.store.Passkeys(t.Context(), "eve")
	require.NoError(t, err)
	require.Zero(t, keys[0].ConfirmedAt)
	require.NoError(t, f.store.ConfirmPasskey(t.Context(), keys[0].ID, operatorOf("olga")))
	return keys
}

func TestForgedSlackLinkDoesNotCount(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	keys := f.confirmed(t)
	require.NoError(t, f.store.UsedPasskey(t.Context(), keys[0].ID, []byte(`{"publicKey": "AQID", "n": 2}`)))
	counts := func(person string) (link, key bool) {
		links, err := f.store.SlackLinks(t.Context())
		require.NoError(t, err)
		require.Len(t, links, 1)
		keys, err := f.store.Passkeys(t.Context(), person)
		require.NoError(t, err)
		require.Len(t, keys, 1)
		return links[0].Counts(), !keys[0].ConfirmedAt.IsZero()
	}
	link, key := counts("eve")
	require.True(t, link && key)

	exec(t, super, `UPDATE slack_links SET person = 'ana'`)
	exec(t, super, `UPDATE passkeys SET person = 'ana'`)
	link, key = counts("ana")
	require.False(t, link || key, "somebody else's")
	exec(t, super, `UPDATE slack_links SET person = 'eve', slack_user = 'U0BO'`)
	exec(t, super, `UPDATE passkeys SET person = 'eve', credential = '{"publicKey": "BAUG"}'`)
	link, key = counts("eve")
	require.False(t, link || key, "another account, another key")
	exec(t, super, `UPDATE slack_links SET slack_user = 'U0EVE', seal = NULL`)
	exec(t, super, `UPDATE passkeys SET credential = '{"publicKey": "AQID"}', seal = NULL`)
	link, key = counts("eve")
	require.False(t, link || key, "without a seal")
}

func TestEndedSlackLinkCannotBeRestoredInTheDatabase(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn := asService(t, f.url)
	by := operatorOf("olga")
	require.NoError(t, f.store.OfferSlackLink(t.Context(), sessions.SlackAccount{User: "U0OLD", Team: "T0", Email: "ana@example.com"}, hashOf("a"), time.Hour))
	link, err := f.store.LinkSlack(t.Context(), hashOf("a"), "ana", "ana@example.com", operatorOf("ana"))
	require.NoError(t, err)
	require.NoError(t, f.store.EndSlackLink(t.Context(), link.ID, by))
	key, err := f.store.AddPasskey(t.Context(), sessions.Passkey{Person: "ana", Label: "lost", CredentialID: []byte("1"), Credential: []byte(`{"publicKey": "AQID"}`)}, operatorOf("ana"))
	require.NoError(t, err)
	require.NoError(t, f.store.ConfirmPasskey(t.Context(), key.ID, by))
	require.NoError(t, f.store.RevokePasskey(t.Context(), key.ID, by))

	exec(t, conn, `UPDATE slack_links SET ended_at = NULL, ended_by = '', free = false`)
	exec(t, conn, `UPDATE passkeys SET revoked_at = NULL, revoked_by = ''`)
	links, err := f.store.SlackLinks(t.Context())
	require.NoError(t, err)
	require.False(t, links[0].Counts())
	keys, err := f.store.Passkeys(t.Context(), "ana")
	require.NoError(t, err)
	require.Zero(t, keys[0].ConfirmedAt)
}

// A user has requested a one-time link. An attacker with write access puts their own account behind it.
func TestAOneTimeLinkIsForTheAccountThatAskedForIt(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn := asService(t, f.url)
	hash := hashOf("token")
	ana := sessions.SlackAccount{User: "U0ANA", Team: "T0", Name: "Ana", Email: "ana@example.com"}
	for _, change := range []string{
		`slack_user = 'U0EVE'`, `slack_team = 'T1'`, `name = 'Somebody'`, `email = 'ana@example.com'`,
		`email = (SELECT email FROM slack_link_offers WHERE slack_user = 'U0BO')`,
	} {
		require.NoError(t, f.store.OfferSlackLink(t.Context(), sessions.SlackAccount{User: "U0BO", Team: "T0", Email: "bo@example.com"}, hashOf("bo"), time.Hour))
		require.NoError(t, f.store.OfferSlackLink(t.Context(), ana, hash, time.Hour))
		offered, err := f.store.OfferedSlackLink(t.Context(), hash)
		require.NoError(t, err)
		require.Equal(t, ana, offered)
		exec(t, conn, `UPDATE slack_link_offers SET `+change+` WHERE slack_user = 'U0ANA'`)
		_, err = f.store.OfferedSlackLink(t.Context(), hash)
		require.ErrorIs(t, err, &approvals.Error{Code: approvals.CodeNotFound}, change)
		_, err = f.store.LinkSlack(t.Context(), hash, "ana", "ana@example.com", operatorOf("ana"))
		require.ErrorIs(t, err, &approvals.Error{Code: approvals.CodeNotFound}, change)
		exec(t, conn, `DELETE FROM slack_link_offers`)
	}
	links, err := f.store.SlackLinks(t.Context())
	require.NoError(t, err)
	require.Empty(t, links)
}
