package db

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/pg"
)

type (
	// LogCursor is [auditlog.LogCursor].
	LogCursor = auditlog.LogCursor
	// AuditFilter is [auditlog.AuditFilter].
	AuditFilter = auditlog.AuditFilter
	// AuditPlace is [auditlog.AuditPlace].
	AuditPlace = auditlog.AuditPlace
	// AuditEvent is [auditlog.AuditEvent].
	AuditEvent = auditlog.AuditEvent
	// PersonHistory is [auditlog.PersonHistory].
	PersonHistory = auditlog.PersonHistory
	// Log is [auditlog.Log].
	Log = auditlog.Log
	// LogPosition is [auditlog.Position].
	LogPosition = auditlog.Position
	// SignerState is [auditlog.SignerState].
	SignerState = auditlog.SignerState
	// FileCheckpoint is [auditlog.FileCheckpoint].
	FileCheckpoint = auditlog.FileCheckpoint
	// Part is [auditlog.Part].
	Part = auditlog.Part
	// Trouble is [auditlog.Trouble].
	Trouble = auditlog.Trouble
	// Lag is [auditlog.Lag].
	Lag = auditlog.Lag
	// EventError is [auditlog.EventError].
	EventError = auditlog.EventError
	// StoredCheckpoint is [auditlog.StoredCheckpoint].
	StoredCheckpoint = auditlog.StoredCheckpoint
	// LogPlace is [auditlog.LogPlace].
	LogPlace = auditlog.LogPlace
	// Own is [auditlog.Own].
	Own = auditlog.Own
)

// These constants are documented in package [auditlog].
const (
	Integrator   = auditlog.Integrator
	Signer       = auditlog.Signer
	Acknowledged = auditlog.Acknowledged
	LogStream    = auditlog.LogStream
)

// These values are documented in package [auditlog].
var (
	ErrTurnTaken = auditlog.ErrTurnTaken
	ErrNotNext   = auditlog.ErrNotNext
)

// Acknowledgements calls [auditlog.Acknowledgements].
func Acknowledgements(ctx context.Context, tx pgx.Tx, keys audit.Keyring, stream string) (audit.Acknowledgements, error) {
	return auditlog.Acknowledgements(ctx, tx, keys, stream)
}

// Acknowledge calls [auditlog.Acknowledge].
func Acknowledge(ctx context.Context, pool *pgxpool.Pool, signer *audit.Signer, refused *EventError, event audit.Position, by approvals.Actor, reason string) error {
	return auditlog.Acknowledge(ctx, pool, signer, refused, event, by, reason)
}

// NewLog calls [auditlog.NewLog].
func NewLog(pool *pgxpool.Pool, own *Own) *Log {
	return auditlog.NewLog(pool, own)
}

// EachLeaf calls [auditlog.EachLeaf].
func EachLeaf(ctx context.Context, q pg.Querier, to int64, each func(index int64, hash []byte) error) error {
	return auditlog.EachLeaf(ctx, q, to, each)
}

// NoteServiceEvent calls [auditlog.NoteServiceEvent].
func NoteServiceEvent(ctx context.Context, pool *pgxpool.Pool, signer *audit.Signer, stream, typ string, actor approvals.Actor, data any) error {
	return auditlog.NoteServiceEvent(ctx, pool, signer, stream, typ, actor, data)
}

// ErrCursor is [auditlog.ErrCursor].
var ErrCursor = auditlog.ErrCursor
