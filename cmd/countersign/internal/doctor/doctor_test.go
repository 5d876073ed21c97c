package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

func TestClocksThatDifferAreFound(t *testing.T) {
	t.Parallel()
	for by, want := range map[time.Duration]Level{
		0: LevelOK, 30 * time.Second: LevelOK, -31 * time.Second: LevelWarn, 2 * time.Minute: LevelWarn, 121 * time.Second: LevelFail, -time.Hour: LevelFail,
	} {
		var out strings.Builder
		d := &doctor{reporter: reporter{out: &out, json: true}}
		d.reportSkew("the database's", by, "harm")
		require.Contains(t, out.String(), `"level":"`+string(want)+`"`, by.String())
	}
}

func TestTheStagesOfRunsAreChecked(t *testing.T) {
	t.Parallel()
	run := policy.Run{Rule: policy.Rule{Name: "deploy", Stages: []approvals.Stage{{Channel: "#releases"}}}}
	_, where := (&doctor{config: &policy.Config{Runs: []policy.Run{run}}}).namedChannels()
	require.Equal(t, map[string][]string{"#releases": {"run deploy"}}, where)
}
