package register_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals/register"
)

func TestFormerCallers(t *testing.T) {
	t.Parallel()
	type callers = map[string][]string
	one, two, three := []string{"key:1"}, []string{"key:2"}, []string{"key:3"}
	for name, c := range map[string]struct {
		edits []callers
		want  []string
	}{
		"Renamed":             {[]callers{{"a": one}, {"z": one}}, []string{"a"}},
		"RenamedTwice":        {[]callers{{"a": one}, {"b": one}, {"b": two}, {"z": two}}, []string{"a", "b"}},
		"RenamedBack":         {[]callers{{"z": one}, {"a": one}, {"z": one}}, []string{"a"}},
		"RemovedThenAdded":    {[]callers{{"a": one}, {}, {"z": one}}, []string{"a"}},
		"RenamedWithANewKey":  {[]callers{{"a": one}, {"z": two}}, []string{"a"}},
		"KeyMoved":            {[]callers{{"a": one, "z": two}, {"a": three, "z": one}}, []string{"a"}},
		"AddedBesideARename":  {[]callers{{"a": one}, {"b": one, "z": two}}, nil},
		"AddedAfterARemoval":  {[]callers{{"a": one}, {}, {"z": two}}, nil},
		"StaysBesideARemoval": {[]callers{{"a": one, "z": two}, {"z": two}}, nil},
	} {
		var stored register.Register
		last := len(c.edits) - 1
		for i, edit := range c.edits[:last] {
			stored = stored.Apply(register.Config{Callers: edit}, time.Unix(int64(i+1), 0))
		}
		require.Equal(t, c.want, register.NewView(&stored, register.Config{Callers: c.edits[last]}).FormerCallers("z"), name)
	}
}
