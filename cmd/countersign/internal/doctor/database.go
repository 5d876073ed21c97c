package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals/register"
	"countersign/cmd/countersign/internal/service"
	"countersign/db/auditlog"
	"countersign/db/durable"
	"countersign/db/execution"
	"countersign/db/keys"
	"countersign/db/pg"
	"countersign/db/pgadmin"
	"countersign/db/riversql"
	"countersign/internal/envelope"
	"countersign/migrations"
	"countersign/policy"
)

// databaseTimeout bounds the database checks.
const databaseTimeout = 20 * time.Second

// checkDatabase connects as the service would and runs the database checks.
func (d *doctor) checkDatabase(ctx context.Context) {
	d.checkKeyFiles()
	var err error
	if d.data, err = service.FindDatabase(ctx, d.opts.DatabaseURL, d.config, d.opts.Getenv); err != nil {
		d.reportNoDatabase(err)
		return
	}
	d.checkDisk()
	where := d.data.URL
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	pool, err := pg.Open(ctx, pg.PoolConfig{URL: where, MaxConns: 1, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		d.fail(oneLine(err), connectAdvice(err))
		return
	}
	defer pool.Close()
	if !d.checkDurable(ctx, pool) || !d.checkSchema(ctx, pool) {
		return
	}
	d.usable = true
	if d.data.Dir == "" { // on the embedded database, the service has another login than the commands
		d.checkLogin(ctx, pool)
	}
	d.checkRoles(ctx, pool)
	d.checkPrivileges(ctx, pool)
	d.checkAccess(ctx, pool)
	d.checkDatabaseClock(ctx, pool)
	d.checkKeys(ctx, pool)
	d.checkLog(ctx, pool)
	d.checkPublished(ctx, auditlog.NewLog(pool, nil))
	d.checkKillSwitch(ctx, pool)
	d.checkProcesses(ctx, pool)
	d.checkWaitingTickets(ctx, pool)
	d.checkAwaitedCallbacks(ctx, pool)
	d.checkFailover(ctx, pool)
	d.checkStandby(ctx, pool)
	d.checkSnapshots(ctx, pool, pool)
	d.checkConnections(ctx, pool)
}

// reportNoDatabase explains why the embedded database cannot be opened.
func (d *doctor) reportNoDatabase(err error) {
	if !errors.Is(err, service.ErrNoDatabase) {
		d.fail(oneLine(err), "")
	} else if err := service.CheckFirstStart(d.opts.ConfigPath, d.config); err != nil {
		d.fail(oneLine(err), "")
	} else {
		d.warn("DATABASE_URL is not set", "serve will create the embedded Postgres, which stores data only on this machine's disk")
	}
}

// oneLine joins the lines of an error. pgx prints one for each attempt to connect.
func oneLine(err error) string { return strings.Join(strings.Fields(pgadmin.ExplainError(err)), " ") }

// connectAdvice returns advice for a connection error, based on its SQLSTATE.
func connectAdvice(err error) string {
	if errors.Is(err, pgadmin.ErrTransactionMode) || errors.Is(err, pgadmin.ErrPoolerFull) || pgadmin.CertificateAdvice(err) != "" {
		return "" // the error says what to do
	}
	if outage := durable.Cause(err); outage != nil {
		return outage.Advice
	}
	var pgErr *pgconn.PgError
	if !errors.As(err, &pgErr) {
		return "no Postgres server responded: check the address in DATABASE_URL, that Postgres runs there, and the network"
	}
	switch pgErr.Code {
	case "28P01", "28000": // authentication failed
		return "correct the login and password in DATABASE_URL, or allow the login in pg_hba.conf"
	case "3D000": // no such database
		return "correct the name in DATABASE_URL, or create the database and run countersign migrate"
	case "53300": // too many connections
		return "lower database.max_connections, raise the server's max_connections, or run fewer processes"
	case "42501": // the login lacks CONNECT, or is not a member of the role
		if pgErr.SeverityUnlocalized == "FATAL" {
			return "let the login connect: countersign migrate --login NAME"
		}
		return "GRANT " + pg.AppRole + " to the login of DATABASE_URL"
	case "22023": // no such role
		return "run countersign migrate"
	}
	return "check DATABASE_URL, and that countersign migrate was run"
}

// checkStandby checks the read standby, if one is configured.
func (d *doctor) checkStandby(ctx context.Context, pool *pgxpool.Pool) {
	where := cmp.Or(d.config.Database.ReadURL.Reveal(), d.opts.Getenv("READ_DATABASE_URL"))
	if where == "" {
		return
	}
	standby, err := pg.Open(ctx, pg.PoolConfig{URL: where, Standby: true, MaxConns: 1, Logger: slog.New(slog.DiscardHandler)})
	var behind time.Duration
	if err == nil {
		defer standby.Close()
		behind, err = pg.Behind(ctx, pool, standby)
	}
	if err != nil {
		d.warn("lists and searches are read from the primary because the standby is unusable: "+oneLine(err),
			"check READ_DATABASE_URL, and that the standby is replicating")
		return
	}
	d.ok(fmt.Sprintf("lists and searches are read from a standby, %s behind", behind.Round(time.Millisecond)))
	d.checkSnapshots(ctx, pool, standby)
}

// checkProcesses checks that all running processes use this configuration.
func (d *doctor) checkProcesses(ctx context.Context, pool *pgxpool.Pool) {
	all, err := execution.Processes(ctx, pool)
	if err != nil {
		d.fail("cannot list the running processes: "+err.Error(), "")
		return
	}
	var otherFile, otherKeys []string
	for _, p := range all {
		switch {
		case p.Config != d.config.Digest:
			otherFile = append(otherFile, fmt.Sprintf("%s (process %d, since %s)", p.Host, p.PID, p.ConfigAt.UTC().Format(time.RFC3339)))
		case register.OtherKeys(d.config.AccountsDigest(), p.Accounts):
			otherKeys = append(otherKeys, fmt.Sprintf("%s (process %d)", p.Host, p.PID))
		}
	}
	const deploy = "if this file is the right one, deploy it there; it is reloaded automatically, or on SIGHUP"
	if len(otherFile) > 0 {
		d.warn("a different configuration is in effect on "+strings.Join(otherFile, ", "), deploy)
	}
	if len(otherKeys) > 0 {
		d.warn("people or callers have different keys on "+strings.Join(otherKeys, ", ")+", so some of their requests can be refused", deploy)
	}
	if len(all) > 0 && len(otherFile)+len(otherKeys) == 0 {
		d.ok(fmt.Sprintf("this configuration is in effect on all running processes: %d", len(all)))
	}
}

// checkLog checks that the audit log is being integrated, signed and published.
func (d *doctor) checkLog(ctx context.Context, pool *pgxpool.Pool) {
	log := auditlog.NewLog(pool, nil)
	troubles, err := log.Troubles(ctx)
	if err != nil {
		d.fail("cannot read the state of the audit log: "+err.Error(), "")
		return
	}
	for _, t := range troubles {
		advice := "fix the cause; the log then resumes automatically"
		switch {
		case t.Part == auditlog.Integrator:
			advice = "find out who wrote that event and how, then run countersign audit acknowledge to resume the log"
		case t.Held:
			advice = "all calls are held; find out what happened, then run countersign audit continue"
		case strings.Contains(t.Reason, "run countersign "): // the reason has its own advice
			advice = ""
		case t.Unseen:
			advice = "all calls are held until the signer has checked the log, which takes seconds; start the process that has the checkpoint key (countersign audit sign), or read its log"
		}
		d.fail(fmt.Sprintf("the audit log has stopped at its %s: %s", t.Part, t.Reason), advice)
	}
	lag, err := log.Lag(ctx)
	switch {
	case err != nil:
		d.fail("cannot read the state of the audit log: "+err.Error(), "")
	case lag.Unsigned > service.MaxUnsigned:
		d.warn(fmt.Sprintf("events from %s ago are not in a signed checkpoint", lag.Unsigned.Round(time.Second)),
			"check that a worker process is running, and a process that has the checkpoint key (countersign audit sign)")
	case len(troubles) == 0:
		d.ok("the audit log's checkpoints are up to date")
	}
	if d.data.Dir == "" && d.config.Audit.Publish.File == "" && d.config.Audit.Publish.URL == "" {
		d.warn("audit log checkpoints are not published outside the database",
			"set audit.publish.file or url to a place that the database's administrators cannot write to")
	}
}

// checkKeys checks that the keyset loads and matches the database. It writes nothing.
func (d *doctor) checkKeys(ctx context.Context, pool *pgxpool.Pool) {
	box, err := service.LoadKeyset(ctx, d.config, d.data.Dir)
	if err != nil {
		d.fail("there are no usable keys to encrypt results and callbacks with", "generate a keyset with countersign keys encryption, and set encryption: {keyset: file:PATH}")
		return
	}
	switch err := keys.CheckKeys(ctx, pool, box); {
	case errors.Is(err, keys.ErrKeys):
		d.fail("the configured keyset is not the one that this database was encrypted with", "if it was rotated on another machine, copy that keyset here; otherwise restore the original keyset")
	case err != nil:
		d.fail("cannot check the keys: "+err.Error(), "")
	default:
		d.ok("results and callbacks are encrypted, and the keyset matches the database")
		d.checkKeyRotation(ctx, pool, box)
	}
}

// checkKeyFiles warns about private keys that every user of the machine can read.
func (d *doctor) checkKeyFiles() {
	for _, key := range []policy.Secret{d.config.Encryption.Keyset, d.config.Audit.EventKey, d.config.Audit.CheckpointKey} {
		path, isFile := strings.CutPrefix(key.Ref(), "file:")
		if !filepath.IsAbs(path) {
			path = filepath.Join(service.ConfigDir(d.opts.ConfigPath), path)
		}
		if info, err := os.Stat(path); isFile && err == nil && info.Mode().Perm()&0o004 != 0 && runtime.GOOS != "windows" {
			d.warn(fmt.Sprintf("the key in %s is readable by everyone (mode %04o)", path, info.Mode().Perm()), "run chmod 600 on it")
		}
	}
}

// checkKeyRotation warns about an unfinished key rotation.
func (d *doctor) checkKeyRotation(ctx context.Context, pool *pgxpool.Pool, box *envelope.Box) {
	others, used, err := keys.InUse(ctx, pool, box, keys.KeySettled)
	switch {
	case err != nil:
		d.fail("cannot list the keys in use: "+err.Error(), "")
	case used > 0:
		d.warn("a process encrypts with a key other than this keyset's primary key", "give every process the new keyset and send SIGHUP; older data is then re-encrypted")
	case others > 0:
		d.warn("some data is still encrypted with older keys: keep them in the keyset", "it is re-encrypted automatically; countersign keys reencrypt --look shows how much is left")
	}
}

func (d *doctor) checkSchema(ctx context.Context, pool *pgxpool.Pool) bool {
	var version int
	var dirty bool
	var server string
	err := pool.QueryRow(ctx, `SELECT version, dirty, current_setting('server_version') FROM schema_migrations`).Scan(&version, &dirty, &server)
	switch {
	case err != nil:
		d.fail("cannot read the schema version: "+err.Error(), "run countersign migrate")
	case dirty:
		d.fail(fmt.Sprintf("a migration to schema %d failed halfway", version), "run countersign migrate again and read its error")
	case version < migrations.Latest:
		d.fail(fmt.Sprintf("the schema is at %d, and this build needs %d", version, migrations.Latest), "run countersign migrate")
	case version > migrations.Latest:
		d.warn(fmt.Sprintf("the schema is at %d, newer than the %d of this build", version, migrations.Latest), "a newer build has migrated it")
		return true
	default:
		d.ok(fmt.Sprintf("reachable, Postgres %s, schema %d", server, version))
		return true
	}
	return false
}

// checkLogin warns if the service's login could rewrite the audit tables.
func (d *doctor) checkLogin(ctx context.Context, pool *pgxpool.Pool) {
	var login string
	var super, owner bool
	err := pool.QueryRow(ctx, `SELECT session_user, r.rolsuper, EXISTS (
			SELECT 1 FROM pg_class c WHERE c.oid = 'audit_events'::regclass AND pg_has_role(session_user, c.relowner, 'member'))
		FROM pg_roles r WHERE r.rolname = session_user`).Scan(&login, &super, &owner)
	switch {
	case err != nil:
		d.fail("cannot read the login's privileges: "+err.Error(), "")
	case super || owner:
		d.warn("the login "+login+" owns the tables or is a superuser", "a stolen password could rewrite the audit tables; "+
			"give DATABASE_URL a login that is only a member of "+pg.AppRole)
	default:
		d.ok("the login " + login + " owns nothing and acts as " + pg.AppRole)
	}
}

// checkRoles checks that the login is a member of the audit log's roles. The service does not start otherwise.
func (d *doctor) checkRoles(ctx context.Context, pool *pgxpool.Pool) {
	roles := []string{pg.IntegratorRole}
	if !d.config.Audit.CheckpointKey.IsZero() {
		roles = append(roles, pg.SignerRole)
	}
	for _, role := range roles {
		var login string
		var member bool
		err := pool.QueryRow(ctx, `SELECT session_user, pg_has_role(session_user, $1, 'member')`, role).Scan(&login, &member)
		switch {
		case err != nil:
			d.fail("cannot check whether the login may act as "+role+": "+err.Error(), "run countersign migrate")
		case !member:
			d.fail("the login "+login+" may not act as "+role+", so serve cannot start", "GRANT "+role+" TO "+login)
		}
	}
}

// privileges lists what the service's role must and must not have.
var privileges = []struct {
	table, privilege string
	want             bool
}{
	{"audit_events", "INSERT", true},
	{"audit_events", "SELECT", true},
	{"audit_events", "UPDATE", false},
	{"audit_events", "DELETE", false},
	{"audit_events", "TRUNCATE", false},
	{"ticket_events", "SELECT", true},
	{"tickets", "INSERT", true},
	{"tickets", "UPDATE", true},
	{"tickets", "DELETE", false},
	{"calls", "INSERT", true},
	{"calls", "UPDATE", false},
	{"decisions", "INSERT", true},
	{"decisions", "UPDATE", false},
	{"deliveries", "DELETE", false},
	{"callback_endpoints", "UPDATE", true},
	{"callback_endpoints", "DELETE", false},
	{"service_events", "INSERT", true},
	{"service_events", "UPDATE", false},
	{riversql.JobTable, "INSERT", true},
	{riversql.JobTable, "UPDATE", true},
	{riversql.JobTable, "DELETE", true},
	{"slack_inbound", "INSERT", true},
	{"slack_outbox", "INSERT", true},
	{"slack_outbox", "UPDATE", true},
	{"slack_renderings", "INSERT", true},
	{"slack_renderings", "UPDATE", false},
	{"slack_renderings", "DELETE", false},
}

func (d *doctor) checkPrivileges(ctx context.Context, pool *pgxpool.Pool) {
	wrong := 0
	for _, p := range privileges {
		var has bool
		err := pool.QueryRow(ctx, `SELECT has_table_privilege($1, $2, $3)`, pg.AppRole, p.table, p.privilege).Scan(&has)
		switch {
		case err != nil:
			d.fail(fmt.Sprintf("cannot check whether %s may %s %s: %s", pg.AppRole, p.privilege, p.table, err), "")
		case has == p.want:
			continue
		case p.want:
			d.fail(fmt.Sprintf("%s may not %s %s", pg.AppRole, p.privilege, p.table),
				fmt.Sprintf("GRANT %s ON %s TO %s", p.privilege, p.table, pg.AppRole))
		default:
			d.fail(fmt.Sprintf("%s may %s %s, which lets it change recorded history", pg.AppRole, p.privilege, p.table),
				fmt.Sprintf("REVOKE %s ON %s FROM %s", p.privilege, p.table, pg.AppRole))
		}
		wrong++
	}
	if wrong == 0 {
		d.ok(pg.AppRole + " has the privileges it needs, and cannot change recorded history")
	}
}

func (d *doctor) checkDatabaseClock(ctx context.Context, pool *pgxpool.Pool) {
	before := d.opts.Now()
	var theirs time.Time
	if err := pool.QueryRow(ctx, `SELECT clock_timestamp()`, pgx.QueryExecModeExec).Scan(&theirs); err != nil {
		d.fail("cannot read the database's clock: "+err.Error(), "")
		return
	}
	after := d.opts.Now()
	d.reportSkew("the database's", theirs.Sub(before.Add(after.Sub(before)/2)), "logins and Slack requests are checked against the local clock, everything else against the database's")
}

// record writes this run and its counts to the audit log, if the database and the event key are available.
func (d *doctor) record(ctx context.Context, where string) {
	keys, err := service.LoadAuditKeys(ctx, d.config, d.data.Dir)
	if err != nil || !d.usable {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	pool, err := pg.Open(ctx, pg.PoolConfig{URL: where, MaxConns: 1, Logger: slog.New(slog.DiscardHandler)})
	if err == nil {
		defer pool.Close()
		err = auditlog.NoteServiceEvent(ctx, pool, keys.Event, "doctor", "doctor.run", d.opts.Operator, d.counts)
	}
	if err != nil {
		d.area = "database"
		d.warn("cannot record this run in the audit log: "+err.Error(), "")
	}
}
