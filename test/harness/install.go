package harness

import (
	"context"
	"errors"

	"countersign/audit"
	"countersign/internal/envelope"
)

// Keys are the secrets that all processes of one installation share.
type Keys struct{ Keyset, Event, Checkpoint string }

// KeysConfig is the part of a configuration that refers to the variables of [Keys.Env].
const KeysConfig = `encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
`

// NewKeys generates the keys of a log with the given name.
func NewKeys(name string) (Keys, error) {
	keyset, keysetErr := envelope.NewKeyset()
	event, _, eventErr := audit.NewKey(name + "/events")
	checkpoint, _, checkpointErr := audit.NewKey(name)
	return Keys{keyset, event, checkpoint}, errors.Join(keysetErr, eventErr, checkpointErr)
}

// Env returns the keys as environment variables.
func (k Keys) Env() []string {
	return []string{"KEYSET=" + k.Keyset, "EVENT_KEY=" + k.Event, "CHECKPOINT_KEY=" + k.Checkpoint}
}

// PublicKey returns the public half of an event key or a checkpoint key.
func PublicKey(private string) (audit.PublicKey, error) {
	signer, err := audit.ParseSigner(private)
	if err != nil {
		return audit.PublicKey{}, err
	}
	return audit.ParsePublicKey(signer.Public())
}

// Migrate has a countersign binary migrate a database to its schema.
func Migrate(ctx context.Context, binary, databaseURL string, flags ...string) error {
	_, err := Output(ctx, "", []string{"MIGRATE_DATABASE_URL=" + databaseURL}, append([]string{binary, "migrate"}, flags...)...)
	return err
}
