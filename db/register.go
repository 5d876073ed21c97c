package db

import (
	"context"

	"github.com/jackc/pgx/v5"

	"countersign/approvals/register"
	"countersign/db/execution"
	"countersign/db/keys"
)

// Register returns this process's copy of the register of accounts.
func (s *Store) Register() *register.Cache { return &s.accounts.Cache }

// LoadRegister fills the copy. From then on, transactions on tickets keep it current.
func (s *Store) LoadRegister(ctx context.Context) error { return s.accounts.Load(ctx) }

// RefreshRegister makes a filled copy current.
func (s *Store) RefreshRegister(ctx context.Context) error { return s.accounts.Refresh(ctx) }

// ReportAccounts adds a writer's configuration to its heartbeat. It reports whether a running process has a newer one.
func (s *Store) ReportAccounts(ctx context.Context, w *register.Writer) (outdated bool, err error) {
	return s.accounts.Report(ctx, w, execution.ProcessSeen)
}

// RecordAccounts stores what a view adds to the register, if the writer has the newest configuration.
func (s *Store) RecordAccounts(ctx context.Context, w register.Writer, view *register.View) error {
	return s.accounts.Record(ctx, w, execution.ProcessSeen, view, func(tx pgx.Tx) error { return keys.CheckIn(ctx, s.keyStore, tx) })
}
