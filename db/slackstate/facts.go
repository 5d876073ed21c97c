package slackstate

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/audit"
	"countersign/db/pg"
)

// SlackFacts names a table of cached Slack directory data.
type SlackFacts string

// Users and user groups are keyed by id. Channels are keyed by the id or #name in the configuration.
const (
	SlackUsers    SlackFacts = "slack_users"
	SlackGroups   SlackFacts = "slack_groups"
	SlackChannels SlackFacts = "slack_channels"
)

// SlackFact is the cached Slack data of one user, group or channel.
type SlackFact struct {
	// Key is the id or name.
	Key   string
	Facts json.RawMessage
	// ReadAt is when the data was requested from Slack. Reads return it by the database's clock. A writer sets it by
	// its own clock, and must take it before calling Slack.
	ReadAt time.Time
	// Age is the time since ReadAt at the moment of the read. Writes ignore it.
	Age time.Duration
}

// column returns the name of the key column. Table and column names cannot be query parameters, so both must be
// constants.
func (k SlackFacts) column() string {
	if k == SlackChannels {
		return "name"
	}
	return "id"
}

// PutSlackFacts caches Slack data, at most a few thousand rows per call. The row with the later ReadAt wins, so
// processes may write in any order. clock is the clock that ReadAt came from.
func (s *Store) PutSlackFacts(ctx context.Context, kind SlackFacts, clock func() time.Time, facts []SlackFact) error {
	if len(facts) == 0 {
		return nil
	}
	var now time.Time // ages are measured by the database's clock
	if err := s.pool.QueryRow(ctx, `SELECT clock_timestamp()`).Scan(&now); err != nil {
		return pg.Classify(fmt.Errorf("store %s: %w", kind, err))
	}
	localNow := clock() // read second, so that a slow query makes facts look older, never newer
	keys, bodies, times := make([]string, len(facts)), make([]string, len(facts)), make([]time.Time, len(facts))
	seen := make(map[string]bool, len(facts))
	n := 0
	for _, f := range facts {
		if seen[f.Key] {
			continue // one statement cannot write a row twice
		}
		seen[f.Key] = true
		f.ReadAt = now.Add(-max(localNow.Sub(f.ReadAt), 0)).Truncate(time.Microsecond)
		body, err := s.sealFact(kind, f)
		if err != nil {
			return fmt.Errorf("store %s: %w", kind, err)
		}
		keys[n], bodies[n], times[n] = f.Key, string(body), f.ReadAt
		n++
	}
	key := kind.column()
	_, err := s.pool.Exec(ctx, `INSERT INTO `+string(kind)+` AS old (`+key+`, facts, read_at)
		SELECT k, f::jsonb, a FROM unnest($1::text[], $2::text[], $3::timestamptz[]) AS new (k, f, a) ORDER BY k
		ON CONFLICT (`+key+`) DO UPDATE SET facts = EXCLUDED.facts, read_at = EXCLUDED.read_at WHERE old.read_at <= EXCLUDED.read_at`,
		keys[:n], bodies[:n], times[:n])
	if err != nil {
		return pg.Classify(fmt.Errorf("store %s: %w", kind, err))
	}
	return nil
}

// sealMember is the JSON member that holds the seal, next to the facts.
const sealMember = "seal"

// sealFact adds a seal that authenticates the facts and their ReadAt. Identity and group membership depend on them, so
// a database writer without the key must not be able to forge facts or replay old ones.
func (s *Store) sealFact(kind SlackFacts, f SlackFact) ([]byte, error) {
	canonical, err := audit.CanonicalJSON(f.Facts)
	if err != nil {
		return nil, err
	}
	members := make(map[string]json.RawMessage)
	if err := json.Unmarshal(canonical, &members); err != nil {
		return nil, err
	}
	seal, err := s.box.Seal([]byte(f.ReadAt.UTC().Format(time.RFC3339Nano)), string(kind), f.Key, string(canonical))
	if err != nil {
		return nil, err
	}
	members[sealMember], _ = json.Marshal(seal) // bytes always marshal
	return json.Marshal(members)
}

// openFact verifies and removes the seal. It returns false if the facts were changed, or are older than the row claims.
func (s *Store) openFact(kind SlackFacts, f *SlackFact) bool {
	var members map[string]json.RawMessage
	var seal []byte
	if json.Unmarshal(f.Facts, &members) != nil || json.Unmarshal(members[sealMember], &seal) != nil {
		return false
	}
	delete(members, sealMember)
	canonical, err := audit.CanonicalJSON(members)
	if err != nil {
		return false
	}
	f.Facts = canonical
	sealedAt, err := s.box.Open(seal, string(kind), f.Key, string(canonical))
	if err != nil {
		return false
	}
	at, err := time.Parse(time.RFC3339Nano, string(sealedAt))
	return err == nil && !f.ReadAt.After(at)
}

// SlackFacts reads the cached data of some keys. It omits missing rows and rows with an invalid seal, so the caller
// asks Slack for those.
func (s *Store) SlackFacts(ctx context.Context, kind SlackFacts, keys []string) ([]SlackFact, error) {
	key := kind.column()
	return s.slackFacts(ctx, kind, `SELECT `+key+`, facts, read_at, extract(epoch FROM clock_timestamp() - read_at)::float8
		FROM `+string(kind)+` WHERE `+key+` = ANY ($1)`, keys)
}

// RecentSlackFacts reads the cached data that is newer than within. Zero means all.
func (s *Store) RecentSlackFacts(ctx context.Context, kind SlackFacts, within time.Duration) ([]SlackFact, error) {
	return s.slackFacts(ctx, kind, `SELECT `+kind.column()+`, facts, read_at, extract(epoch FROM clock_timestamp() - read_at)::float8
		FROM `+string(kind)+` WHERE $1::bigint = 0 OR read_at > clock_timestamp() - $1::bigint * interval '1 microsecond'`, within.Microseconds())
}

func (s *Store) slackFacts(ctx context.Context, kind SlackFacts, query string, arg any) ([]SlackFact, error) {
	rows, err := s.pool.Query(ctx, query, arg)
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("read %s: %w", kind, err))
	}
	out, err := pgx.CollectRows(rows, func(r pgx.CollectableRow) (SlackFact, error) {
		var f SlackFact
		var seconds float64
		err := r.Scan(&f.Key, &f.Facts, &f.ReadAt, &seconds)
		f.ReadAt, f.Age = f.ReadAt.UTC(), time.Duration(seconds*float64(time.Second))
		return f, err
	})
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("read %s: %w", kind, err))
	}
	valid := out[:0]
	for _, f := range out {
		if s.openFact(kind, &f) {
			valid = append(valid, f)
		}
	}
	return valid, nil
}

// OutdateSlackFact marks the cached data of an id as stale. Use it when Slack reports a change without the new value.
// For a channel it also marks the row that is keyed by name.
func (s *Store) OutdateSlackFact(ctx context.Context, kind SlackFacts, id string) error {
	where := `id = $1`
	if kind == SlackChannels {
		where = `name = $1 OR facts ->> 'id' = $1`
	}
	_, err := s.pool.Exec(ctx, `UPDATE `+string(kind)+` SET read_at = least(read_at, clock_timestamp() - interval '1 day') WHERE `+where, id)
	if err != nil {
		return pg.Classify(fmt.Errorf("mark %s as stale: %w", kind, err))
	}
	return nil
}

// ForgetSlackFacts deletes cached data older than age. Data in use is refreshed before that.
func (s *Store) ForgetSlackFacts(ctx context.Context, age time.Duration) error {
	b := &pgx.Batch{}
	for _, kind := range []SlackFacts{SlackUsers, SlackGroups, SlackChannels} {
		b.Queue(`DELETE FROM `+string(kind)+` WHERE read_at < clock_timestamp() - $1::interval`, age)
	}
	if err := s.pool.SendBatch(ctx, b).Close(); err != nil {
		return pg.Classify(fmt.Errorf("delete old cached Slack data: %w", err))
	}
	return nil
}
