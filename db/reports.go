package db

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/reports"
	"countersign/internal/envelope"
)

type (
	// EnteredAbsence is [reports.EnteredAbsence].
	EnteredAbsence = reports.EnteredAbsence
	// RecordedCall is [reports.RecordedCall].
	RecordedCall = reports.RecordedCall
	// Selection is [reports.Selection].
	Selection = reports.Selection
	// Figures is [reports.Figures].
	Figures = reports.Figures
	// DayFigure is [reports.DayFigure].
	DayFigure = reports.DayFigure
	// PaceFigure is [reports.PaceFigure].
	PaceFigure = reports.PaceFigure
	// RuleFigure is [reports.RuleFigure].
	RuleFigure = reports.RuleFigure
	// UpstreamHealth is [reports.UpstreamHealth].
	UpstreamHealth = reports.UpstreamHealth
	// PersonFigure is [reports.PersonFigure].
	PersonFigure = reports.PersonFigure
	// ProblemFigure is [reports.ProblemFigure].
	ProblemFigure = reports.ProblemFigure
	// HeldUp is [reports.HeldUp].
	HeldUp = reports.HeldUp
	// ConfigHistory is [reports.ConfigHistory].
	ConfigHistory = reports.ConfigHistory
	// ConfigLoad is [reports.ConfigLoad].
	ConfigLoad = reports.ConfigLoad
	// ConfigEvent is [reports.ConfigEvent].
	ConfigEvent = reports.ConfigEvent
	// ConfigEventData is [reports.ConfigEventData].
	ConfigEventData = reports.ConfigEventData
	// DatabaseState is [auditlog.DatabaseState].
	DatabaseState = auditlog.DatabaseState
	// Trail is [reports.Trail].
	Trail = reports.Trail
)

// AuditorRole is [reports.AuditorRole].
const AuditorRole = reports.AuditorRole

// ErrNoKeyset is [reports.ErrNoKeyset].
var ErrNoKeyset = reports.ErrNoKeyset

// RecordedCalls calls [reports.RecordedCalls].
func RecordedCalls(ctx context.Context, pool *pgxpool.Pool, box *envelope.Box, since, until time.Time, each func(RecordedCall) error) error {
	return reports.RecordedCalls(ctx, pool, box, since, until, each)
}

// NewConfigHistory calls [reports.NewConfigHistory].
func NewConfigHistory(pool *pgxpool.Pool) ConfigHistory { return reports.NewConfigHistory(pool) }

// Export calls [reports.Export].
func Export(ctx context.Context, pool *pgxpool.Pool, box *envelope.Box, s Selection, to *audit.BundleWriter, progress func(events int64)) (audit.Manifest, error) {
	return reports.Export(ctx, pool, box, s, to, progress)
}

// Trails calls [reports.Trails].
func Trails(ctx context.Context, tx pgx.Tx, box *envelope.Box, after string, limit int) ([]Trail, error) {
	return reports.Trails(ctx, tx, box, after, limit)
}

// Stuck calls [reports.Stuck].
func Stuck(ctx context.Context, tx pgx.Tx, grace time.Duration, limit int) (map[string]string, error) {
	return reports.Stuck(ctx, tx, grace, limit)
}
