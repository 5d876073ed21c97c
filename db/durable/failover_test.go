package durable_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/durable"
)

func TestAssessFailover(t *testing.T) {
	t.Parallel()
	two, reader := durable.Receiver{Name: "two", Standby: true}, durable.Receiver{Name: "reports"}
	for _, c := range []struct {
		names, cluster string
		receivers      []durable.Receiver
		want           durable.Safety
		says           string
	}{
		{"two", "", []durable.Receiver{two, reader}, durable.Safe, "if it promotes two"},
		{`ANY 1 ("one-1","TWO")`, "", []durable.Receiver{two}, durable.Safe, "furthest ahead among one-1, TWO"},
		{`first 1(any, "a ""b"", c")`, "", nil, durable.Safe, `among any, a "b", c`},
		{"two", "shop", []durable.Receiver{two}, durable.Safe, "synchronous_mode_strict"},
		{"*", "", []durable.Receiver{two}, durable.Unsafe, "has *"},
		{`2 (two, "*")`, "", []durable.Receiver{two}, durable.Unsafe, "has *"},
		{"ANY 1 (two, Reports)", "", []durable.Receiver{two, reader}, durable.Unsafe, `"reports" counts as a synchronous standby`},
		{"", "", []durable.Receiver{two}, durable.Unsafe, "no standby is synchronous"},
		{"", "shop", nil, durable.Unsafe, `the cluster "shop" has no synchronous standby`},
		{"", "15/main", []durable.Receiver{reader}, durable.Unknown, "replicated storage"},
	} {
		got := durable.Replication{StandbyNames: c.names, ClusterName: c.cluster, Receivers: c.receivers, Fsync: true}.Assess()
		require.Equal(t, c.want, got.Safety, "%+v", c)
		require.Contains(t, got.What, c.says)
	}
	require.Equal(t, durable.Unsafe, durable.Replication{StandbyNames: "two"}.Assess().Safety, "fsync is off")
	neon := durable.Replication{Neon: true, StandbyNames: "walproposer", Receivers: []durable.Receiver{{Name: "walproposer"}}}
	require.Equal(t, durable.Unknown, neon.Assess().Safety)
	require.Equal(t, durable.Unknown, durable.Replication{Supabase: true, ClusterName: "main", Fsync: true}.Assess().Safety)
	require.Equal(t, durable.Unsafe, durable.Replication{Supabase: true, ClusterName: "main"}.Assess().Safety, "fsync is off")
	withReadReplica := durable.Replication{Hosted: true, Fsync: true, Receivers: []durable.Receiver{two}}
	require.Equal(t, durable.Unknown, withReadReplica.Assess().Safety)
}
