package db_test

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/dbtest"
	"countersign/db/reports"
	"countersign/db/retention"
	"countersign/db/sessions"
)

// plainEvents are the types whose data no verifier reads, by their stream. The other types need their real writer.
func plainEvents(ticket string) map[string][]string {
	return map[string][]string{
		"api/logins":     {"login.refused"},
		"audit":          {"audit.continued", "audit.export_completed", "audit.exported", "audit.heartbeat", "audit.key_replaced", "tickets.exported"},
		"calls":          {"calls.halted", "calls.resumed"},
		"config":         {"config.refused", "config.unloaded"},
		"console/logins": {"login.refused"},
		"doctor":         {"doctor.run"},
		"encryption":     {"encryption.finished", "encryption.keyset_refused", "encryption.keyset_taken"},
		"endpoint/end_1": {
			"endpoint.dead_letter", "endpoint.disabled", "endpoint.enabled", "endpoint.recovered", "endpoint.recovery_requested", "endpoint.redelivered",
			"endpoint.tested", "endpoint.tripped", "endpoint.verification_failed", "endpoint.verification_requested", "endpoint.verified",
		},
		"key/ci":           {"key.astray"},
		"person/Zoë":       {"login.link_issued", "request.forged", "session.ended", "session.opened", "slack.link_refused"},
		"process":          {"process.started", "process.stopped"},
		"ticket/" + ticket: {"body.read", "preview.read", "request.duplicate_refused", "request.joined", "result.read"},
	}
}

func TestE2ELogWithEveryTypeOfServiceEventVerifies(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	f.retainOldMonths(t, super)
	f.acknowledgeAnEvent(t, super)
	f.changePeople(t)
	recordAccesses(t, f)
	require.NoError(t, f.store.NoteKeys(t.Context(), person("vera"), []string{"ci"}))
	doubted := f.refund(t, "bo", "20", 502)
	f.advance(t, doubted, finds(true), func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Correct(person("dora"), false, "it has bounced", now)
	})
	for stream, types := range plainEvents(doubted) {
		for _, typ := range types {
			require.NoError(t, f.store.NoteServiceEvent(t.Context(), stream, typ, person("vera"), map[string]string{"reason": "<ü>"}))
		}
	}
	entered(t, super)

	written := queryTexts(t, super, `SELECT DISTINCT type FROM service_events`)
	require.ElementsMatch(t, serviceEventTypes(t), written, "write each new type of service event in this test")
	for _, s := range []reports.Selection{{}, {From: retired}} {
		report := verify(t, exported(t, f, s))
		require.Empty(t, report.Findings)
		require.EqualValues(t, 2, report.AccessRecords)
		streams := exportedServiceStreams(t, f, s)
		require.Equal(t, "absence/slack:U0EVE", streams[0])
		require.True(t, slices.IsSorted(streams), "released verifiers need the order of names: %q", streams)
	}
}

// retainOldMonths deletes a ticket and a version of the configuration.
func (f fixture) retainOldMonths(t *testing.T, super *pgx.Conn) {
	t.Helper()
	f.of(t, retired.AddDate(0, -1, 0), "Decide", "Claim", "BeginExecution", "FinishExecution", "DeliveryFailed", "Delivered")
	noteVersion(t, f, "old", "a")
	require.NoError(t, f.store.NoteConfigVersion(t.Context(), audit.TypeConfigLoaded, person("vera"), []byte(`{}`), map[string]any{"policy": "b"}))
	entered(t, super)
	past(t, f)(`UPDATE service_events SET at = at - interval '20000 days'`) // the signed times are put back below
	_, _, err := retention.Retain(t.Context(), dbtest.PoolOf(t, f.url), dbtest.Signer(t), retired, person("vera"))
	require.NoError(t, err)
	past(t, f)(`UPDATE service_events SET at = at + interval '20000 days' WHERE at < '2000-01-01'`)
	entered(t, super)
}

func (f fixture) acknowledgeAnEvent(t *testing.T, super *pgx.Conn) {
	t.Helper()
	id := prepare(t, f.store, verb{after: []string{"Decide"}})
	past(t, f)(`UPDATE audit_events SET signature = sha512(signature) WHERE ticket_id = $1 AND type = 'ticket.approved'`, id)
	_, err := integrator(t, f.url).Integrate(t.Context(), dbtest.Keyring(t), 1000)
	var refused *auditlog.EventError
	require.ErrorAs(t, err, &refused)
	at := audit.Position{Stream: refused.Stream, Seq: refused.Seq}
	require.NoError(t, auditlog.Acknowledge(t.Context(), dbtest.PoolOf(t, f.url), dbtest.Signer(t), refused, at, person("ana"), "a stolen login"))
	entered(t, super)
}

// changePeople writes the events about absences, accounts, groups, passkeys and links.
func (f fixture) changePeople(t *testing.T) {
	t.Helper()
	ctx := t.Context()
	f.updateAbsence(t, "away", 3)
	f.updateAbsence(t, "back", 0)
	require.True(t, recordChen(t, f.store, newWriter(), "key"))
	require.NoError(t, f.store.NamePerson(ctx, "slack:U0EVE", audit.PersonName{Name: "Eve"}))
	require.NoError(t, f.store.NoteGroupMembers(ctx, "crew", audit.GroupMembers{UserGroup: "S1", Accounts: []string{"U0EVE"}, People: []string{"slack:U0EVE"}}))

	passkey, err := f.store.AddPasskey(ctx, sessions.Passkey{Person: "bo", Label: "laptop", CredentialID: []byte{1}, Credential: []byte(`{"publicKey":"AQ=="}`)}, person("bo"))
	require.NoError(t, err)
	require.NoError(t, f.store.ConfirmPasskey(ctx, passkey.ID, person("vera")))
	require.NoError(t, f.store.RevokePasskey(ctx, passkey.ID, person("vera")))

	token := make([]byte, 32)
	require.NoError(t, f.store.OfferSlackLink(ctx, sessions.SlackAccount{User: "U0BO", Team: "T1", Name: "Bo"}, token, time.Hour))
	link, err := f.store.LinkSlack(ctx, token, "bo", "bo@example.com", person("bo"))
	require.NoError(t, err)
	require.NoError(t, f.store.ConfirmSlackLink(ctx, link.ID, person("vera")))
	require.NoError(t, f.store.EndSlackLink(ctx, link.ID, person("vera")))
}

// exportedServiceStreams returns the stream of each event in a bundle that belongs to no ticket.
func exportedServiceStreams(t *testing.T, f fixture, s reports.Selection) (streams []string) {
	t.Helper()
	var file bytes.Buffer
	_, err := reports.Export(t.Context(), dbtest.PoolOf(t, f.url), nil, s, audit.NewBundleWriter(&file, time.Unix(0, 0)), nil)
	require.NoError(t, err)
	archive := tar.NewReader(&file)
	for header, err := archive.Next(); err != io.EOF; header, err = archive.Next() {
		require.NoError(t, err)
		for lines := json.NewDecoder(archive); strings.HasPrefix(header.Name, "events") && lines.More(); {
			var e audit.BundleEvent
			require.NoError(t, lines.Decode(&e))
			if !strings.HasPrefix(e.Stream, audit.TicketPrefix) {
				streams = append(streams, e.Stream)
			}
		}
	}
	return streams
}
