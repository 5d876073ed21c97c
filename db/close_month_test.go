package db_test

import (
	"fmt"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/tickets"
)

// closeMarch runs examples/close-month.sql with psql, as an auditor. It returns each line's result, ID and amount, and "no
// ticket" if it has none. If psql fails, it returns its output.
func (f fixture) closeMarch(t *testing.T, statement string, variables ...string) (lines []string, failure string) {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "statement.csv"), []byte(statement), 0o600))
	script, err := filepath.Abs("../examples/close-month.sql")
	require.NoError(t, err)
	args := []string{"-XAtq", superuser(t, f.url).Config().ConnString(), "-c", "SET SESSION AUTHORIZATION countersign_auditor", "-f", script}
	for _, v := range append([]string{"from=2026-03-01T00:00Z", "until=2026-04-01T00:00Z", "upstream=bank", "path=/payouts"}, variables...) {
		args = append(args, "-v", v)
	}
	cmd := osexec.CommandContext(t.Context(), "psql", args...) //nolint:gosec // our own database
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		return nil, string(out)
	}
	for line := range strings.Lines(string(out)) {
		cells := strings.Split(line, "|")
		require.Len(t, cells, 6, line)
		words := cells[0] + " " + cells[2] + " " + cells[3]
		if cells[1] == "" {
			words += " no ticket"
		}
		lines = append(lines, strings.Join(strings.Fields(words), " "))
	}
	return lines, ""
}

// dated is a database whose payouts get dates in 2026.
type dated struct {
	fixture
	t       *testing.T
	rewrite func(sql string, args ...any)
}

func newDated(t *testing.T) dated {
	t.Helper()
	f := setup(t)
	return dated{fixture: f, t: t, rewrite: past(t, f)}
}

// ended makes a payout that ends on a day such as "03-31".
func (d dated) ended(day string, amount any, steps []tickets.Decide, more ...tickets.Decide) string {
	id := d.payout(d.t, amount, steps, more...)
	d.rewrite(`UPDATE tickets SET finished_at = $2::text::timestamptz WHERE id = $1`, id, "2026-"+day+"T12:00Z")
	d.rewrite(`UPDATE service_events SET at = $2::text::timestamptz WHERE stream = 'ticket/' || $1`, id, "2026-"+day+"T13:00Z")
	return id
}

func (d dated) paid(day, id string) { d.ended(day, "100", sendingSteps("bo", 200, id)) }

func (d dated) bounced(day, recorded, id string) {
	ticket := d.ended(day, "100", sendingSteps("bo", 200, id), corrects(false))
	d.rewrite(`UPDATE service_events SET at = $2::text::timestamptz WHERE stream = 'ticket/' || $1`, ticket, "2026-"+recorded+"T13:00Z")
}

func TestE2EMonthHasOneLineToInvestigate(t *testing.T) {
	t.Parallel()
	d := newDated(t)
	statement := "id,amount\nout,100\nusual,100\nlate1,100\nlate1,-100\n"
	want := []string{
		"matches usual 100", "matches late1 100",
		"timing: bounce recorded in another month late1 -100", "timing: bounce booked in another month late2 -100",
	}
	d.paid("03-10", "usual")
	d.bounced("03-20", "04-09", "late1")
	d.bounced("02-20", "03-09", "late2")
	for i := range 3 {
		d.paid("02-28", fmt.Sprint("feb", i))
		d.paid("03-31", fmt.Sprint("mar", i))
		statement += fmt.Sprintf("feb%d,100\n", i)
		want = append(want, fmt.Sprintf("timing: sent in another month feb%d 100", i), fmt.Sprintf("timing: not settled yet mar%d 100", i))
	}
	lines, failure := d.closeMarch(t, statement)
	require.Empty(t, failure)
	require.Equal(t, "only in the statement out 100 no ticket", lines[0])
	require.ElementsMatch(t, want, lines[1:])
}

func TestE2EMonthNamesEachRealDifference(t *testing.T) {
	t.Parallel()
	d := newDated(t)
	for id, amount := range map[string]any{"po_1": "0.1", "po_2": "0.2", "po_3": "9007199254740993", "po_4": "a lot"} {
		d.ended("03-10", amount, sendingSteps("ana", 200, id))
	}
	d.ended("03-10", "1", sendingSteps("bo", 402, ""))
	d.ended("03-10", "2", sendingSteps("bo", 402, "refused"))
	d.ended("03-31", "20", sendingSteps("bo", 502, ""))
	d.ended("03-10", "4000", sendingSteps("bo", 502, ""), finds(false))
	d.ended("03-10", "5", sendingSteps("bo", 502, ""), finds(true), corrects(false))
	d.paid("03-31", "more")
	d.paid("01-05", "old")
	d.paid("02-10", "returned")
	d.paid("02-28", "twice")
	d.bounced("03-05", "03-09", "unbooked")
	lines, failure := d.closeMarch(t, "id,amount\npo_1,0.10\npo_2,0.2\npo_2,0.2\npo_3,9007199254740993\nrefused,2\nmore,101\nold,100\n"+
		"returned,-100\ntwice,100\ntwice,100\nunbooked,100\n")
	require.Empty(t, failure)
	require.ElementsMatch(t, []string{
		"cancels out 5", "cancels out -5", "in doubt 20", "matches po_1 0.1", "matches po_3 9007199254740993", "only in Countersign po_4",
		"repeated po_2 0.2", "repeated po_2 0.2", "recorded as failed refused 2", "amount differs more 100", "amount differs more 101",
		"sent long before or after old 100", "bounce not recorded returned -100", "repeated twice 100", "repeated twice 100",
		"matches unbooked 100", "only in Countersign unbooked -100",
	}, lines)
}

func TestE2EStatementIsReadAsPeopleSaveIt(t *testing.T) {
	t.Parallel()
	d := newDated(t)
	d.paid("03-10", "po_1")
	d.paid("03-10", "pö_2")
	want := []string{"matches po_1 100", "matches pö_2 100"}
	for _, statement := range []string{
		"\ufeffid,amount\r\n\r\n po_1 , 100.00\r\n,\r\npö_2\u00a0,+100\r\n\r\n",
		"\ufeffpo_1,100\npö_2,100",
		"\n\"ID\",\"Amount 1\",\"Note\"\n\"po_1\",\"100\",\"a, \"\"b\"\"\n\nc,7\"\npö_2,100,a 5\" disk\n",
		"sep=;\nid;amount;name\npo_1;100,00;M\xfcller, A\np\xf6_2;100;\n",
		"id\tamount\npo_1\t100\tEUR\npö_2\t100\tC:\\new\n",
	} {
		lines, failure := d.closeMarch(t, statement)
		require.ElementsMatch(t, want, lines, "%q: %s", statement, failure)
	}
	lines, _ := d.closeMarch(t, "id,amount\npo_1,-100\npö_2,-100\n", "sign=-1")
	require.ElementsMatch(t, want, lines)

	for _, line := range []string{
		`po_1,"1.058,09"`, `po_1,1.058,09`, `po_1,1,058.09`, `po_1,`, `po_1`, `po_1,NaN`, `po_1,"1,058"`, `po_1,100,"open`,
		"po_1,100,\"Acme\npo_9,7,monitor 27\"",
	} {
		_, failure := d.closeMarch(t, "id,amount\n\n"+line+"\npö_2,100\n")
		require.Contains(t, failure, "statement.csv, line 3", line)
	}
	for statement, want := range map[string]string{"": "is empty", "po_9,EUR 5\npo_1,100\n": "line 1", "po_9,,5\n": "line 1", "\xff\xfei\x00d\x00": "UTF-16"} {
		_, failure := d.closeMarch(t, statement)
		require.Contains(t, failure, want)
	}
	_, failure := d.closeMarch(t, "id,amount\n", "upstream=")
	require.Contains(t, failure, "with psql -v")
}
