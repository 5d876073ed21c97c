// Package ledger maintains the audit log over all events. An [Integrator] assigns each event its position. A [Signer]
// signs checkpoints and publishes them where a database administrator cannot change them. Either can run in its own
// process.
//
// The signer signs only a log that extends the last checkpoint in the database and the last published one. If the log
// contradicts either, the signer records a restore stop: nothing is signed and no upstream is called until an operator
// continues the log. Released names call that state "held".
package ledger
