package durable

import (
	"errors"

	"github.com/jackc/pgx/v5/pgconn"
)

// ErrCommitUnknown means that a commit was sent and not confirmed, so it may have taken effect.
var ErrCommitUnknown = errors.New("the commit was not confirmed")

// Outage is a reason why the database cannot make a change durable. A write that fails with it may have been committed.
type Outage struct {
	// What says what is wrong. It names no address or login, so clients may see it.
	What string
	// Advice tells the operator what to do.
	Advice string
}

func (o *Outage) Error() string { return o.What }

var (
	// ErrNotReplicated means that the synchronous standby did not confirm a commit.
	ErrNotReplicated = &Outage{
		What:   "the database's synchronous standby does not confirm commits",
		Advice: "repair replication, or attach another standby; to work without one, clear synchronous_standby_names",
	}
	// ErrReadOnly means that the server is a standby, or a primary that was made read-only.
	ErrReadOnly = &Outage{
		What:   "the database is read-only",
		Advice: "point DATABASE_URL at the primary, promote this standby, or turn default_transaction_read_only off",
	}
	// ErrDiskFull means that Postgres could not write a file.
	ErrDiskFull = &Outage{
		What:   "the database's disk is full",
		Advice: "free space on the database's disk, or enlarge it",
	}
	errCannotConfirm = &Outage{
		What:   "the database does not let Countersign wait for its synchronous standby",
		Advice: "run GRANT EXECUTE ON FUNCTION pg_logical_emit_message(boolean, text, text) TO PUBLIC; from Postgres 17, the arguments are (boolean, text, text, boolean)",
	}
	errInterrupted = &Outage{
		What:   "the database interrupted a session",
		Advice: "try again, and read the log of Postgres",
	}
)

// SQLSTATE codes.
const (
	codeReadOnly              = "25006"
	codeDiskFull              = "53100"
	codeInsufficientPrivilege = "42501"
	codeUndefinedFunction     = "42883"
)

// Cause returns the outage that err reports, or nil.
func Cause(err error) *Outage {
	if outage, ok := errors.AsType[*Outage](err); ok {
		return outage
	}
	switch code := sqlState(err); {
	case code == codeDiskFull:
		return ErrDiskFull
	case code == codeReadOnly, errors.Is(err, pgconn.ErrReadOnlyConnection), errors.Is(err, pgconn.ErrStandbyConnection):
		return ErrReadOnly
	}
	return nil
}

func sqlState(err error) string {
	if refused, ok := errors.AsType[*pgconn.PgError](err); ok {
		return refused.Code
	}
	return ""
}
