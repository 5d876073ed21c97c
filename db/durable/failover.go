package durable

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Safety says whether a failover can lose commits.
type Safety string

const (
	// Safe means that every commit waits for a standby that can be promoted.
	Safe Safety = "safe"
	// Unsafe means that the server's settings let a failover lose commits.
	Unsafe Safety = "unsafe"
	// Unknown means that Postgres shows no standby. Its storage may be replicated.
	Unknown Safety = "unknown"
)

// Failover is what a failover would do to commits, with a sentence for the operator.
type Failover struct {
	Safety       Safety
	What, Advice string
	// Standbys is the Safety of the replication alone. It disregards fsync.
	Standbys Safety
}

// Replication is what a login without privileges can see of a server's replication.
type Replication struct {
	// StandbyNames and ClusterName are the settings synchronous_standby_names and cluster_name.
	StandbyNames, ClusterName string
	Fsync                     bool
	Receivers                 []Receiver
	// Hosted is set on a service whose standby has replicated storage, and so is not among the receivers.
	Hosted bool
	// Neon and Supabase are set where that provider's administrator role exists. Neon turns fsync off, and stores the WAL
	// on other machines. Supabase sets cluster_name without a cluster manager.
	Neon, Supabase bool
}

// Receiver is a client that streams WAL from the server.
type Receiver struct {
	Name string
	// Standby is false for a client that cannot be promoted, such as a logical subscription or an archiver.
	Standby bool
}

// Only a logical receiver is connected to a database. Without pg_read_all_stats, only its name identifies an archiver.
const receiversSQL = `SELECT r.application_name, a.datid IS NULL AND (r.state IS NULL OR r.replay_lsn IS NOT NULL)
		AND r.application_name NOT IN ('pg_receivewal', 'pg_basebackup', 'barman_receive_wal', 'barman_streaming_backup')
	FROM pg_stat_replication r JOIN pg_stat_activity a USING (pid) ORDER BY 1`

// ReadFailover reads the server's replication, and assesses it.
func ReadFailover(ctx context.Context, pool *pgxpool.Pool) (Failover, error) {
	var r Replication
	b := &pgx.Batch{}
	b.Queue(`SELECT current_setting('synchronous_standby_names'), current_setting('cluster_name'), current_setting('fsync')::bool,
		EXISTS (SELECT FROM pg_roles WHERE rolname IN ('rds_superuser', 'cloudsqlsuperuser')),
		to_regrole('neon_superuser') IS NOT NULL, to_regrole('supabase_admin') IS NOT NULL`).
		QueryRow(func(row pgx.Row) error {
			return row.Scan(&r.StandbyNames, &r.ClusterName, &r.Fsync, &r.Hosted, &r.Neon, &r.Supabase)
		})
	b.Queue(receiversSQL).Query(func(rows pgx.Rows) (err error) {
		r.Receivers, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Receiver])
		return err
	})
	if err := pool.SendBatch(ctx, b).Close(); err != nil {
		return Failover{}, fmt.Errorf("read the state of replication: %w", err)
	}
	return r.Assess(), nil
}

const (
	adviceSynchronous = "name the standbys in synchronous_standby_names; with Patroni, set synchronous_mode and synchronous_mode_strict (docs/recovery.md)"
	adviceProvider    = "if you rely on a failover, check that the provider replicates synchronously (docs/recovery.md)"
	canLose           = "a failover can lose commits: "
)

// Assess decides whether a failover can lose commits.
func (r Replication) Assess() Failover {
	found := r.assessStandbys()
	if !r.Fsync && !r.Neon && found.Safety != Unsafe {
		found.Safety, found.What = Unsafe, "a crash or a failover can lose commits: fsync is off"
		found.Advice = "turn fsync on, unless the provider's storage makes commits durable without it"
	}
	return found
}

func assessment(safety Safety, what, advice string) Failover {
	return Failover{Safety: safety, Standbys: safety, What: what, Advice: advice}
}

func (r Replication) assessStandbys() Failover {
	if r.Neon && !r.Fsync {
		return assessment(Unknown, "cannot tell whether a failover can lose commits: Neon turns fsync off, and its storage is not visible from here", adviceProvider)
	}
	names := standbyNames(r.StandbyNames)
	var synchronous, others []string
	for _, receiver := range r.Receivers {
		listed := slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, receiver.Name) })
		switch {
		case listed && !receiver.Standby:
			return assessment(Unsafe, fmt.Sprintf("%s%q counts as a synchronous standby, but cannot be promoted", canLose, receiver.Name), adviceSynchronous)
		case listed:
			synchronous = append(synchronous, receiver.Name)
		case receiver.Standby:
			others = append(others, receiver.Name)
		}
	}
	switch {
	case slices.Contains(names, "*"):
		return assessment(Unsafe, canLose+"synchronous_standby_names has *, so a logical subscription or pg_receivewal can confirm commits in place of the standby", adviceSynchronous)
	case len(names) == 0 && r.Hosted && r.Fsync:
		return assessment(Unknown, "cannot tell whether a failover can lose commits: the provider's standby is not visible from here, and a read replica is asynchronous", adviceProvider)
	case len(names) == 0 && len(others) > 0:
		return assessment(Unsafe, fmt.Sprintf("%sno standby is synchronous (connected: %s)", canLose, strings.Join(others, ", ")), adviceSynchronous)
	case len(names) == 0 && r.managed():
		return assessment(Unsafe, fmt.Sprintf("%sthe cluster %q has no synchronous standby", canLose, r.ClusterName), adviceSynchronous)
	case len(names) == 0:
		return assessment(Unknown, "cannot tell whether a failover can lose commits: Postgres has no standby, and replicated storage is not visible from here", adviceProvider)
	}
	return r.safe(names, synchronous)
}

func (r Replication) safe(names, connected []string) Failover {
	what := "a failover loses no commits if it promotes " + names[0]
	if len(names) > 1 || len(connected) > 1 {
		what = "a failover loses no commits if it promotes the standby that is furthest ahead among " + strings.Join(names, ", ")
	}
	if r.managed() {
		what += "; whether the cluster's manager keeps this setting while the standby is away is not visible from here (Patroni: synchronous_mode_strict)"
	}
	return assessment(Safe, what, "")
}

// debianCluster matches the cluster_name that Debian gives every server, such as 15/main.
var debianCluster = regexp.MustCompile(`^[\d.]+/`)

// managed reports whether a cluster manager seems to run the server. Patroni and CloudNativePG set cluster_name.
func (r Replication) managed() bool {
	return r.ClusterName != "" && !r.Supabase && !debianCluster.MatchString(r.ClusterName)
}

var (
	standbyCount = regexp.MustCompile(`(?i)^\s*(?:(?:any|first)\s+)?\d+\s*\(`)
	standbyName  = regexp.MustCompile(`"(?:[^"]|"")*"|[^\s,()"]+`)
)

// standbyNames returns the names in a value of synchronous_standby_names.
func standbyNames(setting string) []string {
	names := standbyName.FindAllString(standbyCount.ReplaceAllString(setting, ""), -1)
	for i, name := range names {
		if name[0] == '"' {
			names[i] = strings.ReplaceAll(name[1:len(name)-1], `""`, `"`)
		}
	}
	return names
}
