package sessions

import (
	"context"

	"github.com/jackc/pgx/v5"

	"countersign/db/encryption"
	"countersign/internal/envelope"
)

// sealedWithOtherKey matches rows that are sealed with a key other than $1.
const sealedWithOtherKey = ` WHERE substring(seal FOR 5) <> $1`

// Reseal seals confirmed passkeys, Slack links and absences again with the primary key, so that they stay valid when an old
// key is removed. There are few, so it reads them all at once. A row with an invalid seal is left as it is, and stays
// invalid.
func Reseal(ctx context.Context, tx pgx.Tx, box *envelope.Box) error {
	rows, err := tx.Query(ctx, `SELECT `+passkeyColumns+` FROM passkeys`+sealedWithOtherKey+` FOR UPDATE`, box.Primary())
	if err != nil {
		return err
	}
	passkeys, err := pgx.CollectRows(rows, scanPasskey)
	if err != nil {
		return err
	}
	if rows, err = tx.Query(ctx, `SELECT `+slackLinkColumns+` FROM slack_links`+sealedWithOtherKey+` FOR UPDATE`, box.Primary()); err != nil {
		return err
	}
	links, err := pgx.CollectRows(rows, scanSlackLink)
	for _, k := range passkeys {
		if err == nil && encryption.VerifyOwner(box, k.seal, k.sealContext()) {
			err = encryption.SealOwner(ctx, tx, box, "passkeys", k.ID, k.sealContext())
		}
	}
	for _, l := range links {
		if err == nil && encryption.VerifyOwner(box, l.seal, l.sealContext()) {
			err = encryption.SealOwner(ctx, tx, box, "slack_links", l.ID, l.sealContext())
		}
	}
	if err != nil {
		return err
	}
	absences, err := readAbsences(ctx, tx, box, sealedWithOtherKey+` FOR UPDATE`, box.Primary())
	for _, a := range absences {
		if err == nil {
			err = encryption.SealOwner(ctx, tx, box, "absences", a.account, a.sealContext())
		}
	}
	return err
}
