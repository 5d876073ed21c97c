package audit_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/audit"
)

// The event's bytes are genuine, so it still counts. No missing quorum or edited ticket is reported.
func TestEditedColumnDoesNotAffectLaterEvents(t *testing.T) {
	t.Parallel()
	s := approvedStory()
	for i := range s.entries {
		e := evidenceOfTickets(s)
		e.events[i].Actor.Name = "chen"
		want := fmt.Sprintf("columns_edited T1#%d @%d: the column actor does not match the bytes", i+1, i)
		require.Equal(t, findings{want}, findingsOf(e.verify(t)))
	}
}

func TestAnEditedColumnHidesNoBrokenRule(t *testing.T) {
	t.Parallel()
	s := approvedStory()
	s.entries[3].Event.Data.Decision.Digest = "another"
	s.reseal(3)
	e := evidenceOfTickets(s)
	e.events[3].Actor.Name = "chen"
	require.Equal(t, findings{
		"columns_edited T1#4 @3: the column actor does not match the bytes",
		"rule_broken T1#4 @3: the decision is on another call",
	}, findingsOf(e.verify(t)))
}

func TestFindingNamesTheEditedColumn(t *testing.T) {
	t.Parallel()
	for column, edit := range map[string]func(*audit.BundleEvent){
		"type":      func(e *audit.BundleEvent) { e.Type = "x" },
		"at":        func(e *audit.BundleEvent) { e.At = "x" },
		"actor":     func(e *audit.BundleEvent) { e.Actor.Via = "x" },
		"state":     func(e *audit.BundleEvent) { e.State = "x" },
		"key_id":    func(e *audit.BundleEvent) { e.KeyID = "x" },
		"prev_hash": func(e *audit.BundleEvent) { e.Prev = nil },
		"data":      func(e *audit.BundleEvent) { e.Data = []byte("[]") },
	} {
		e := plain(1)
		edit(&e.events[0])
		require.Equal(t, findings{"columns_edited a#1 @0: the column " + column + " does not match the bytes"}, findingsOf(e.verify(t)))
	}
}

func TestSpellAlikeRewritesOnlyEquivalentJSON(t *testing.T) {
	t.Parallel()
	canon := opening("a", "noted", `{"a":1,"b":[2]}`, nil).Canon
	for column, want := range map[string]string{
		`{"b": [2], "a": 1}`:   `{"a":1,"b":[2]}`,
		`{"b": [3], "a": 1}`:   `{"b": [3], "a": 1}`,
		`{"b": [2], "a": 1.0}`: `{"b": [2], "a": 1.0}`,
	} {
		require.Equal(t, want, string(audit.SpellAlike([]byte(column), canon)))
		require.Equal(t, column, string(audit.SpellAlike([]byte(column), canon[1:])))
	}
	require.Equal(t, "{", string(audit.SpellAlike([]byte("{"), opening("a", "noted", "null", nil).Canon)))
	require.Equal(t, "null", string(audit.SpellAlike([]byte("null"), opening("a", "noted", "{", nil).Canon)))
}
