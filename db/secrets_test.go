package db_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/callbacks"
	"countersign/db/dbtest"
	"countersign/db/encryption"
	"countersign/db/keys"
	"countersign/db/retention"
	"countersign/db/tickets"
	"countersign/internal/envelope"
)

// blob is a place in the database that holds something encrypted, and the way that the service
// reads it.
type blob struct {
	table, column, where string
	read                 func() error
}

// blobs makes a ticket with one of everything that is encrypted.
func blobs(t *testing.T, f fixture) (id string, out []blob) {
	t.Helper()
	id = prepare(t, f.store, verb{after: []string{"Decide", "Claim", "BeginExecution", "FinishExecution"}})
	ref := tickets.Ref{ID: id}
	hash, err := f.store.KeepRendering(t.Context(), id, []byte(`{"pages":[]}`))
	require.NoError(t, err)
	list, err := f.store.Deliveries(t.Context(), callbacks.DeliveryFilter{TicketID: id, Limit: 100})
	require.NoError(t, err)
	require.NotEmpty(t, list)
	of := "ticket_id = '" + id + "'"
	out = []blob{
		{"ticket_keys", "key", of, func() error { _, err := f.store.Ticket(t.Context(), ref); return err }},
		{"calls", "sealed", of, func() error { _, err := f.store.Ticket(t.Context(), ref); return err }},
		{"results", "sealed", of, func() error { _, err := f.store.Result(t.Context(), ref); return err }},
		{"slack_renderings", "sealed", of, func() error { _, err := f.store.Rendering(t.Context(), id, hash); return err }},
	}
	for _, d := range list {
		out = append(out, blob{"callback_bodies", "sealed", of + fmt.Sprintf(" AND seq = %d", d.Seq), func() error {
			_, err := f.store.DeliveryByID(t.Context(), d.MessageID)
			return err
		}})
	}
	return id, out
}

// An attacker with write access moves ciphertexts to other rows and columns.
func TestE2ENothingEncryptedCanBeReadAnywhereButWhereItBelongs(t *testing.T) {
	t.Parallel()
	f := setup(t)
	_, all := blobs(t, f)
	_, more := blobs(t, f)
	all = append(all, more...)
	super := superuser(t, f.url)
	exec(t, super, `SET session_replication_role = replica`)
	held := make([][]byte, len(all))
	for i, b := range all {
		require.NoError(t, b.read(), b.table)
		require.NoError(t, super.QueryRow(t.Context(), `SELECT `+b.column+` FROM `+b.table+` WHERE `+b.where).Scan(&held[i]))
	}
	swaps := 0
	for i, b := range all {
		put := func(sealed []byte) {
			exec(t, super, `UPDATE `+b.table+` SET `+b.column+` = $1 WHERE `+b.where, sealed)
			f.store.Unlearn()
		}
		for j := range all {
			if i == j {
				continue
			}
			put(held[j])
			require.ErrorIs(t, b.read(), envelope.ErrSealed, "%s %s in the place of %s %s", all[j].table, all[j].where, b.table, b.where)
			swaps++
		}
		put(held[i])
		require.NoError(t, b.read(), "put back")
	}
	t.Logf("pairs=%d refused=%d", len(all)*(len(all)-1), swaps)
	require.GreaterOrEqual(t, len(all), 10)
}

func TestAShreddedTicketHasNoDataAndAllItsProofs(t *testing.T) {
	t.Parallel()
	f := setup(t)
	id, all := blobs(t, f)
	other, others := blobs(t, f)
	x, err := f.store.Advance(t.Context(), tickets.Ref{ID: id}, verbs["Shred"].do)
	require.NoError(t, err)
	require.Equal(t, approvals.Succeeded, x.State)
	for _, b := range all[2:] {
		require.ErrorIs(t, b.read(), encryption.ErrShredded, b.table)
	}
	x, err = f.store.Ticket(t.Context(), tickets.Ref{ID: id})
	require.NoError(t, err, "what was decided and done can be read")
	require.Empty(t, x.Call.Headers)
	require.Empty(t, x.Call.Body)
	require.NotZero(t, x.ShreddedAt)
	requireChain(t, f.store, id)
	for _, b := range others {
		require.NoError(t, b.read(), "another ticket's %s", b.table)
	}
	requireChain(t, f.store, other)
	var keys, pending int
	require.NoError(t, superuser(t, f.url).QueryRow(t.Context(), `SELECT (SELECT count(*) FROM ticket_keys WHERE ticket_id = $1),
		(SELECT count(*) FROM deliveries WHERE ticket_id = $1 AND state = 'pending')`, id).Scan(&keys, &pending))
	require.Zero(t, keys)
	require.Zero(t, pending, "nothing is sent any more")
	_, err = f.store.KeepRendering(t.Context(), id, []byte(`{"new":1}`))
	require.ErrorIs(t, err, encryption.ErrShredded, "nothing new is kept")
}

// A shredded request must not be sent again because it is no longer recognised.
func TestTheIdempotencyKeyOfAShreddedTicketStaysUsed(t *testing.T) {
	t.Parallel()
	f := setup(t)
	req := request(t, plan(stage(1)))
	res, err := f.store.Submit(t.Context(), req)
	require.NoError(t, err)
	f.advance(t, res.Ticket.ID, verbs["Cancel"].do, verbs["Shred"].do)
	_, err = f.store.Submit(t.Context(), req)
	require.ErrorIs(t, err, tickets.ErrKeyReused)
}

// A call holds an amount, a name or a PIN, of which there are few: against a plain digest of it they are soon tried out.
func TestIdempotencyFingerprintCannotBeGuessed(t *testing.T) {
	t.Parallel()
	f := setup(t)
	req := request(t, plan(stage(1)))
	first, err := f.store.Submit(t.Context(), req)
	require.NoError(t, err)
	var kept []byte
	row := superuser(t, f.url).QueryRow(t.Context(), `SELECT fingerprint FROM idempotency_keys WHERE ticket_id = $1`, first.Ticket.ID)
	require.NoError(t, row.Scan(&kept))
	digest := sha256.Sum256(req.Key.Fingerprint[:])
	require.NotContains(t, [][]byte{req.Key.Fingerprint[:], digest[:]}, kept)

	found := func(why string) {
		again, err := f.store.Submit(t.Context(), req)
		require.NoError(t, err, why)
		require.Equal(t, first.Ticket.ID, again.Ticket.ID, why)
		same, err := f.store.Keyed(t.Context(), req.Submission.Caller, req.Key)
		require.NoError(t, err, why)
		require.Equal(t, first.Ticket.ID, same.ID, why)
	}
	found("who has the request finds its ticket")
	other := req.Key
	other.Fingerprint[0]++
	_, err = f.store.Keyed(t.Context(), req.Submission.Caller, other)
	require.Equal(t, approvals.CodeNotFound, approvals.ErrorCode(err))
	exec(t, superuser(t, f.url), `UPDATE idempotency_keys SET fingerprint = $1 WHERE ticket_id = $2`, req.Key.Fingerprint[:], first.Ticket.ID)
	found("as they were kept before")
}

func TestShreddingNeedsItsEvent(t *testing.T) {
	t.Parallel()
	f := setup(t)
	id := f.submit(t, plan(stage(1))).ID
	service, super := asService(t, f.url), superuser(t, f.url)
	_, err := service.Exec(t.Context(), `DELETE FROM ticket_keys`)
	require.ErrorContains(t, err, "permission denied", "the service as such")
	for name, conn := range map[string]*pgx.Conn{"the shredder": super, "the owner": super} {
		tx, err := conn.Begin(t.Context())
		require.NoError(t, err)
		if name == "the shredder" {
			_, err = tx.Exec(t.Context(), `SET LOCAL ROLE `+retention.ShredderRole)
			require.NoError(t, err)
		}
		_, err = tx.Exec(t.Context(), `DELETE FROM ticket_keys WHERE ticket_id = $1`, id)
		require.NoError(t, err)
		require.ErrorContains(t, tx.Commit(t.Context()), "only together with the event", name)
	}
}

// A login that is a member of the service's role alone can read and write, and destroy nothing.
func TestAServiceThatMayNotShredSaysSoAndLeavesTheTicket(t *testing.T) {
	t.Parallel()
	f := setup(t)
	id := prepare(t, f.store, verb{after: []string{"Cancel"}})
	store := dbtest.Store(t, dbtest.PoolOf(t, plainLogin(t, f.url)), &dbtest.Outbox{})
	_, err := store.Advance(t.Context(), tickets.Ref{ID: id}, verbs["Shred"].do)
	require.ErrorIs(t, err, retention.ErrMayNotShred)
	x, err := f.store.Ticket(t.Context(), tickets.Ref{ID: id})
	require.NoError(t, err)
	require.Zero(t, x.ShreddedAt)
}

func BenchmarkWhatASubmitPaysForItsKey(b *testing.B) {
	box := dbtest.Box(b)
	body := make([]byte, 1024)
	for b.Loop() {
		if _, _, err := db.SealForBenchmark(box, "tkt_1", body); err != nil {
			b.Fatal(err)
		}
	}
}

// plainLogin makes a login as the documentation has it: a member of the service's role.
func plainLogin(t *testing.T, database string) string {
	t.Helper()
	u, err := url.Parse(database)
	require.NoError(t, err)
	role := "plain_" + u.Path[len(u.Path)-8:]
	exec(t, superuser(t, database), `CREATE ROLE `+role+` LOGIN PASSWORD 'secret' IN ROLE countersign_app`)
	t.Cleanup(func() { dropRole(t, database, role) })
	u.User = url.UserPassword(role, "secret")
	return u.String()
}

// withoutOldest returns the keyset without its oldest key.
func withoutOldest(t *testing.T, keyset string) string {
	t.Helper()
	var text struct {
		Primary int64             `json:"primaryKeyId"`
		Key     []json.RawMessage `json:"key"`
	}
	require.NoError(t, json.Unmarshal([]byte(keyset), &text))
	text.Key = text.Key[1:]
	out, err := json.Marshal(text)
	require.NoError(t, err)
	return string(out)
}

func TestOldKeyCanBeRemovedAfterReencryption(t *testing.T) {
	t.Parallel()
	f := setup(t)
	require.NoError(t, f.store.CheckKeys(t.Context()))
	id, all := blobs(t, f)
	f.confirmed(t)
	f.updateAbsence(t, "enter", 3)
	keyset, err := envelope.Rotate(dbtest.Keyset)
	require.NoError(t, err)
	both, err := envelope.New(keyset)
	require.NoError(t, err)
	next, err := envelope.New(withoutOldest(t, keyset))
	require.NoError(t, err)
	pool := dbtest.PoolOf(t, f.url)
	with := func(box *envelope.Box) *db.Store {
		s, err := db.New(db.Config{Pool: pool, Outbox: &dbtest.Outbox{}, Box: box, Signer: dbtest.Signer(t)})
		require.NoError(t, err)
		t.Cleanup(s.Close)
		return s
	}

	early := with(next)
	require.ErrorIs(t, early.CheckKeys(t.Context()), keys.ErrKeys, "too early: the service does not start")
	_, err = early.Ticket(t.Context(), tickets.Ref{ID: id})
	require.ErrorIs(t, err, envelope.ErrSealed)
	require.ErrorContains(t, err, id, "it says of which ticket")
	fresh, err := early.Submit(t.Context(), request(t, plan(stage(1))))
	require.NoError(t, err)
	_, err = early.Ticket(t.Context(), tickets.Ref{ID: fresh.Ticket.ID})
	require.NoError(t, err, "what is new is none the worse")

	keyring, _, err := keys.StillUnder(t.Context(), pool, both)
	require.NoError(t, err)
	require.EqualValues(t, 1, keyring)
	require.NoError(t, keys.UseKeys(t.Context(), pool, both))
	exec(t, superuser(t, f.url), `UPDATE encryption_keys SET used_at = used_at - interval '1 hour'`)
	step, err := keys.Reencrypt(t.Context(), pool, both, time.Minute, 100)
	require.NoError(t, err)
	require.Equal(t, keys.Reencrypted{Keys: 1, Total: 1}, step)
	for !step.Over {
		step, err = keys.Reencrypt(t.Context(), pool, both, time.Minute, 100)
		require.NoError(t, err)
		require.Zero(t, step.Keys, "once is enough")
	}
	late := with(next)
	require.NoError(t, late.CheckKeys(t.Context()))
	require.Len(t, absencesIn(t, late), 1)
	x, err := late.Ticket(t.Context(), tickets.Ref{ID: id})
	require.NoError(t, err)
	require.NotEmpty(t, x.Call.Body)
	_, err = late.Result(t.Context(), tickets.Ref{ID: id})
	require.NoError(t, err)
	require.NotEmpty(t, all)
	links, err := late.SlackLinks(t.Context())
	require.NoError(t, err)
	require.True(t, links[0].Counts(), "a linked account is still hers")
	passkeys, err := late.Passkeys(t.Context(), "eve")
	require.NoError(t, err)
	require.NotZero(t, passkeys[0].ConfirmedAt)
}
