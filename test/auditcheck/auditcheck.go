// Package auditcheck exports and verifies the audit log of a test's service. Each harness that runs a whole service
// calls it when its test ends, so every test also checks that an honest log verifies.
package auditcheck

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"

	"countersign/audit"
	"countersign/db/reports"
	"countersign/internal/envelope"
)

// Log is the audit log of one installation.
type Log struct {
	DatabaseURL string
	// Key is the public key of its checkpoints.
	Key string
	// Box, if set, also has the stored calls checked.
	Box *envelope.Box
}

// exempt has the tests that have called [Exempt].
var exempt sync.Map

// Exempt declares that a test tampers with its log, or leaves none that can be exported. why is for the reader.
func Exempt(tb testing.TB, why string) {
	tb.Helper()
	exempt.Store(tb, why)
}

// Due reports whether the log of a test that has ended must verify.
func Due(tb testing.TB) bool {
	tb.Helper()
	_, isExempt := exempt.Load(tb)
	return !isExempt && !tb.Failed() && !tb.Skipped()
}

// AtEnd verifies the log when the test ends. Call it after the database's own cleanup is registered.
func (l Log) AtEnd(tb testing.TB) {
	tb.Helper()
	tb.Cleanup(func() {
		if Due(tb) {
			assert.NoError(tb, l.Verify(context.WithoutCancel(tb.Context())))
		}
	})
}

// Verify exports the whole log, and returns an error with the verifier's findings. The service may still run.
func (l Log) Verify(ctx context.Context) error {
	pool, err := pgxpool.New(ctx, l.DatabaseURL)
	if err != nil {
		return err
	}
	defer pool.Close()
	// Only a signer certifies the event keys. Nothing can verify before one has started.
	var certified bool
	if err := pool.QueryRow(ctx, `SELECT EXISTS (SELECT FROM audit_keys)`).Scan(&certified); err != nil || !certified {
		return err
	}
	bundle, err := l.export(ctx, pool)
	if err != nil {
		return fmt.Errorf("export the audit log: %w", err)
	}
	return verify(ctx, bundle, l.Key)
}

func verify(ctx context.Context, bundle *audit.Bundle, publicKey string) error {
	key, err := audit.ParsePublicKey(publicKey)
	if err != nil {
		return err
	}
	report, err := audit.VerifyBundle(ctx, bundle, audit.VerifyConfig{Key: key})
	if err != nil {
		return fmt.Errorf("verify the audit log: %w", err)
	}
	// A short test ends before the first checkpoint. The verifier reports that only if it has found nothing else.
	tooNew := report.Signed == 0 && len(report.Findings) == 1 && report.Findings[0].Class == audit.ClassCheckpointGone
	if report.OK() || tooNew {
		return nil
	}
	return fmt.Errorf("the audit log does not verify: %+v", report.Findings)
}

func (l Log) export(ctx context.Context, pool *pgxpool.Pool) (*audit.Bundle, error) {
	var file bytes.Buffer
	if _, err := reports.Export(ctx, pool, l.Box, reports.Selection{}, audit.NewBundleWriter(&file, time.Time{}), nil); err != nil {
		return nil, err
	}
	return audit.ReadBundle(bytes.NewReader(file.Bytes()), int64(file.Len()))
}
