package tickets

import "errors"

// These errors are for a call that cannot be sent yet. The ticket stays as it is.

// ErrLogUnchecked means that the database was started, promoted or restored, and the signer has not yet compared the
// audit log with its published checkpoints. That takes seconds.
var ErrLogUnchecked = errors.New("the database was started, promoted or restored: calls are stopped until the signer has compared the audit log with its published checkpoints")

// ErrEventKeyMissing means that events of a ticket are signed by a key that the log certifies, but that this process's
// configuration lacks.
var ErrEventKeyMissing = errors.New("events of this ticket are signed by a key that is not in audit.event_keys: add the key to send the call")
