package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/audit"
	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/term"
	"countersign/db/auditlog"
	"countersign/db/keys"
	"countersign/db/pg"
	"countersign/db/pgadmin"
	"countersign/db/reports"
	"countersign/internal/envelope"
	"countersign/internal/text/plural"
)

type auditCmd struct {
	Export      auditExportCmd      `cmd:"" help:"Export the log and its proofs as a bundle."`
	Verify      auditVerifyCmd      `cmd:"" help:"Verify a bundle or a receipt offline."`
	Sign        auditSignCmd        `cmd:"" help:"Sign checkpoints in a separate process."`
	Continue    auditContinueCmd    `cmd:"" help:"Resume the log and the calls after a restore."`
	ReplaceKey  auditReplaceKeyCmd  `cmd:"" help:"Replace the key that signs checkpoints."`
	Acknowledge auditAcknowledgeCmd `cmd:"" help:"Resume a log that stopped at an event that is not genuine."`
	Query       auditQueryCmd       `cmd:"" help:"Search audit events."`
	Tail        auditTailCmd        `cmd:"" help:"Print audit events as they happen."`
	Shred       auditShredCmd       `cmd:"" help:"Destroy the data of finished tickets. Their events and proofs stay."`
	Retain      auditRetainCmd      `cmd:"" help:"Delete the tickets of past months. The log keeps their hashes."`
}

type auditExportCmd struct {
	databaseFlags
	Out        string `help:"Tar file to write, - for standard output, or a directory if it ends in /." required:"" placeholder:"FILE"`
	From       string `help:"Start of the range: a time, a date, or an age (12h, 7d)." placeholder:"TIME"`
	To         string `help:"End of the range (exclusive), in the same formats." placeholder:"TIME"`
	Ticket     string `help:"Only the events of this ticket." placeholder:"ID"`
	WholeLog   bool   `help:"With --ticket: include every hash and checkpoint of the log, not only proofs. Any older checkpoint can then be compared, and release 5142a22 can verify the bundle."`
	Unrecorded bool   `help:"Do not record this export in the audit log. Use this if you have no signing key."`
	JSON       bool   `help:"Print the bundle's manifest as JSON."`
}

// Help is shown below the flags.
func (auditExportCmd) Help() string {
	return `Writes a consistent snapshot of the audit log as a bundle, which countersign audit verify checks
offline. The bundle contains the signed events, the hashes of the whole log, every checkpoint and
certificate, and the rows of the audit.* views. It contains no request or response bodies.

  countersign audit export --out evidence.tar
  countersign audit export --out march.tar --from 2026-03-01 --to 2026-04-01

A time range includes the whole history of every ticket with an event in that range. The export is
recorded as an event, signed with audit.event_key. If READ_DATABASE_URL is set, the data is read
from that standby, unless it is down or behind.

A login that is only a member of countersign_auditor can export without a configuration. Its export
is not recorded.`
}

// auditStream holds the events about the audit log itself.
const auditStream = "audit"

// Run writes the bundle.
func (c auditExportCmd) Run(env environment) error {
	selection, err := c.selection(env.now())
	if err != nil {
		return usageError{err}
	}
	from, err := c.source(env)
	if err != nil {
		return err
	}
	defer from.close()
	pool, role, err := openForExport(env, from.url)
	if err != nil {
		return err
	}
	defer pool.Close()
	if err := c.checkRecording(env, role, from.signer != nil); err != nil {
		return err
	}
	if role == reports.AuditorRole {
		from.box = nil // the role cannot read encrypted calls
	}
	// A call that cannot be decrypted would be exported as tampered with.
	if from.box != nil && errors.Is(keys.CheckKeys(env.ctx, pool, from.box), keys.ErrKeys) {
		return errors.New("the keyset lacks a key of this database, so the stored calls cannot be checked. Use the service's current keyset, or an auditor's login")
	}
	if from.signer != nil { // record the export before any data leaves
		if err := auditlog.NoteServiceEvent(env.ctx, pool, from.signer, auditStream, "audit.exported", operator(), map[string]string{"selection": selection.String()}); err != nil {
			return err
		}
	}
	if from.readURL == "" {
		return c.write(env, pool, from.box, selection)
	}
	standby, err := pg.Open(env.ctx, pg.PoolConfig{URL: from.readURL, Role: role, Standby: true, MaxConns: 1, Logger: slog.New(slog.DiscardHandler)})
	if err == nil {
		defer standby.Close()
		_, err = pg.Behind(env.ctx, pool, standby) // waits until the standby has this export's event
	}
	if err != nil {
		_, _ = fmt.Fprintf(env.stderr, "warning: reading from the primary, because the standby is unusable: %s\n", term.Line(pgadmin.ExplainError(err)))
		return c.write(env, pool, from.box, selection)
	}
	return c.write(env, standby, from.box, selection)
}

// openForExport connects as the service's role or, if the login is not a member of it, as the auditor's.
func openForExport(env environment, url string) (pool *pgxpool.Pool, role string, err error) {
	for _, role = range []string{pg.AppRole, reports.AuditorRole} {
		pool, err = pg.Open(env.ctx, pg.PoolConfig{URL: url, Role: role, MaxConns: 1, Logger: slog.New(slog.DiscardHandler)})
		if pg, ok := errors.AsType[*pgconn.PgError](err); !ok || pg.Code != "42501" { // insufficient_privilege
			break
		}
	}
	return pool, role, err
}

// checkRecording refuses an export that should be recorded and cannot be. An auditor's login cannot
// write events, so without a signing key it only gets a notice.
func (c auditExportCmd) checkRecording(env environment, role string, hasSigner bool) error {
	switch {
	case c.Unrecorded:
		return nil
	case role == reports.AuditorRole && hasSigner:
		return usageError{errors.New("an auditor's login cannot record the export in the audit log. Add --unrecorded, or use the service's login")}
	case role == reports.AuditorRole:
		_, err := fmt.Fprintln(env.stderr, "This export is not recorded in the audit log, because an auditor's login cannot write events.")
		return err
	case !hasSigner:
		return usageError{errors.New("cannot record the export in the audit log: give --config FILE with audit.event_key, or --unrecorded")}
	}
	return nil
}

func (c auditExportCmd) selection(now time.Time) (s reports.Selection, err error) {
	if s.Ticket = c.Ticket; s.Ticket != "" {
		s.Pruned = !c.WholeLog
		switch {
		case !approvals.ValidTicketID(s.Ticket):
			err = fmt.Errorf("--ticket: %q is not a ticket id", s.Ticket)
		case c.From != "" || c.To != "":
			err = errors.New("--ticket cannot be combined with --from or --to")
		}
		return s, err
	}
	var wrong error
	if c.From != "" {
		s.From, err = parseTime("--from", c.From, now)
	}
	if c.To != "" {
		s.To, wrong = parseTime("--to", c.To, now)
	}
	if err == nil && wrong == nil && !s.To.IsZero() && !s.From.Before(s.To) {
		err = errors.New("--from is not before --to")
	}
	return s, errors.Join(err, wrong)
}

// exportSource holds the database and the keys for an export.
type exportSource struct {
	*installation
	readURL string        // optional standby to read from
	signer  *audit.Signer // records the export; nil if it is not recorded
	box     *envelope.Box // decrypts stored calls to check their digests; nil skips the check
}

func (c auditExportCmd) source(env environment) (out exportSource, err error) {
	if out.installation, err = c.openOptional(env); err != nil {
		return out, err
	}
	if c.Database == "" {
		out.readURL = env.getenv("READ_DATABASE_URL")
	}
	if out.config == nil {
		return out, nil
	}
	if c.Database == "" {
		out.readURL = cmp.Or(out.config.Database.ReadURL.Reveal(), out.readURL)
	}
	if out.box, err = out.keyset(env); err == nil && !c.Unrecorded {
		var keys service.AuditKeys
		keys, err = out.keys(env)
		out.signer = keys.Event
	}
	if err != nil {
		out.close()
	}
	return out, err
}

// operator returns the local user who runs the command, as an audit log actor.
func operator() approvals.Actor {
	who := approvals.Actor{Kind: approvals.ActorPerson, Name: "unknown", Via: "command"}
	if u, err := user.Current(); err == nil {
		who.Name = u.Username
	}
	who.Ref, _ = os.Hostname()
	return who
}

func (c auditExportCmd) write(env environment, pool *pgxpool.Pool, box *envelope.Box, selection reports.Selection) (err error) {
	bundle, end, err := c.create(env)
	if err != nil {
		return err
	}
	progress := &term.Progress{Out: env.stderr, Label: "events written"}
	progress.Show("reading the audit log")
	manifest, err := reports.Export(env.ctx, pool, box, selection, bundle, progress.Update)
	progress.End()
	if err == nil && selection.Ticket != "" && manifest.Events+manifest.Tickets == 0 {
		err = fmt.Errorf("there is no ticket %s, or retention has deleted it", selection.Ticket)
	}
	if err = errors.Join(err, end(err == nil)); err != nil {
		return err
	}
	to := env.stdout
	if c.Out == "-" {
		to = env.stderr
	}
	if c.JSON {
		return json.NewEncoder(to).Encode(manifest)
	}
	_, err = fmt.Fprintf(to, "%s of %s and of the service, %s of the log, %s\n\nVerify it on a machine that the log's operators cannot access:\n\n  countersign audit verify %s --key PUBLIC-KEY --checkpoint COPY-FROM-BEFORE-THE-EXPORT\n",
		plural.Count(int(manifest.Events), "event", "events"), plural.Count(int(manifest.Tickets), "ticket", "tickets"),
		plural.Count(int(manifest.Leaves), "entry", "entries"), plural.Count(int(manifest.Checkpoints), "checkpoint", "checkpoints"), term.Line(c.Out))
	return err
}

// create opens the bundle. The caller must call end, which deletes an incomplete bundle.
func (c auditExportCmd) create(env environment) (b *audit.BundleWriter, end func(complete bool) error, err error) {
	if c.Out == "-" {
		return audit.NewBundleWriter(env.stdout, env.now()), func(bool) error { return nil }, nil
	}
	if strings.HasSuffix(c.Out, "/") {
		b, err = audit.NewBundleDirWriter(c.Out)
		return b, func(complete bool) error { return emptyUnless(complete, c.Out) }, err
	}
	file, err := os.OpenFile(c.Out, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, nil, err
	}
	giveOutput(c.Out)
	end = func(complete bool) error {
		if !complete {
			return errors.Join(file.Close(), os.Remove(c.Out))
		}
		return errors.Join(file.Sync(), file.Close())
	}
	return audit.NewBundleWriter(file, env.now()), end, nil
}

// emptyUnless deletes the contents of dir unless the bundle is complete.
func emptyUnless(complete bool, dir string) error {
	if complete {
		return nil
	}
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, entry.Name())))
	}
	return err
}
