package durable

import "bytes"

// transaction is what a guard has seen since its session was last outside a transaction.
type transaction struct {
	// wrote means that a statement inserted, updated or deleted a row. A write inside a WITH clause does not show.
	wrote bool
	// warned means that Postgres sent a notice. That is how it reports a commit whose wait was cancelled.
	warned bool
	// irregular means that the messages may not end with a commit that waits: there was an error, a rollback, a
	// statement after COMMIT, or one such as SET.
	irregular bool
	committed bool
}

// noteCommand records the tag of a CommandComplete message, such as "INSERT 0 1".
func (t *transaction) noteCommand(tag []byte) {
	t.irregular = t.irregular || t.committed
	command, counts, _ := bytes.Cut(bytes.TrimSuffix(tag, []byte{0}), []byte(" "))
	switch string(command) {
	case "INSERT", "UPDATE", "DELETE":
		rows := counts[bytes.LastIndexByte(counts, ' ')+1:]
		t.wrote = t.wrote || string(rows) != "0"
	case "COMMIT":
		t.committed = true
	case "BEGIN", "SELECT":
	default:
		t.irregular = true
	}
}

// confirmedItself reports whether the transaction's own commit has waited for the standby, in a session whose commits wait.
func (t *transaction) confirmedItself() bool { return t.wrote && !t.warned && !t.irregular }

// onlyRead reports whether the transaction shows no write, and no cancelled wait for one.
func (t *transaction) onlyRead() bool { return !t.wrote && !t.warned }
