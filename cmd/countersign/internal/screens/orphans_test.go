package screens

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/service"
)

// withoutCaller returns a configuration without the team's caller.
func (i *incidentWorld) withoutCaller(config string) string {
	config = regexp.MustCompile(`(?m)^  - \{name: bot00, .*\n`).ReplaceAllString(config, "")
	return strings.Replace(config, "callers: [bot00]", "callers: [bot01]", 1)
}

// serveFile starts a further process with workers and its own file, and returns its URL.
func (i *incidentWorld) serveFile(name, config string) (url string, stop func()) {
	i.writeFile(name, config)
	listener, err := service.Listen(i.t.Context(), "127.0.0.1:0", "")
	require.NoError(i.t, err)
	stop = sync.OnceFunc(i.w.serve(i.t, filepath.Join(filepath.Dir(i.w.path), name), listener, true))
	i.t.Cleanup(stop)
	return "http://" + listener.Addr().String(), stop
}

func TestE2EOrphansGoOnWhenTheEditIsUndone(t *testing.T) {
	t.Parallel()
	for missing, edit := range map[string]func(i *incidentWorld, config string) string{
		"caller bot00": (*incidentWorld).withoutCaller,
		"requester sam": func(_ *incidentWorld, config string) string {
			return strings.Replace(config, listedAs("sam", secondChen), "", 1)
		},
	} {
		t.Run(missing, func(t *testing.T) {
			t.Parallel()
			i := newIncidentWorld(t)
			var works atomic.Bool
			var sent atomic.Int64
			i.config = strings.NewReplacer("people:\n", "people:\n"+listedAs("sam", secondChen), "[PUT]}, ", "[PUT]}, execute_within: 3s, ").Replace(i.config)
			i.withUpstream("retry_on: [429]", func(w http.ResponseWriter, _ *http.Request) {
				if !works.Load() { // so no call succeeds before the edit, however long that takes
					w.Header().Set("Retry-After", "1")
					w.WriteHeader(http.StatusTooManyRequests)
					return
				}
				sent.Add(1)
			})
			forSam := func(more fields) fields { more["on_behalf_of"] = "sam"; return more }
			due := func() fields {
				return forSam(fields{"not_before": now().Add(8 * time.Second).Format(time.RFC3339Nano)})
			}
			denied, cancelled := i.openWrite("denied", forSam(fields{})), i.openWrite("cancelled", forSam(fields{}))["id"].(string)
			open := i.openWrite("open", forSam(fields{"upstream": "extra", "callback": fields{"url": i.hooks}}))
			late := i.approve(i.submit(keyOf("bot00"), http.MethodPut, "extra", "late", due()))
			approved := []string{
				i.approved("extra", "retried", forSam(fields{})),
				i.approved("extra", "scheduled", due()),
				i.submit(keyOf("bot00"), http.MethodDelete, "extra", "allowed", due())["id"].(string),
			}
			i.awaitTicket(approved[0], `"state":"executing"`)
			require.Contains(t, i.doctorOf(edit(i, i.config), "database"), "because it lacks their requester or caller: ")

			i.reconfigure(edit(i, i.config))
			i.requireVote("bo00", http.StatusConflict, "cannot be approved")
			i.awaitTicket(i.id, `"reason":"the configuration lacks its `+missing)
			i.awaitMessage(i.team.channel(0), "Stalled by an edit.*lacks its "+strings.Fields(missing)[0]+".*Until then, you can only deny it", 3)
			page := i.awaitPage("bo00", "/console/t/"+i.id, "Stalled by an edit")
			require.NotContains(t, page, "approvers remain")
			require.NotContains(t, page, "Who can approve now")
			i.post(keyOf("bo00"), "/v1/tickets/"+denied["id"].(string)+"/decisions", fields{"verdict": "deny", "digest": denied["digest"], "comment": "not needed"})
			i.post(keyOf(operator), "/v1/tickets/"+cancelled+"/cancel", fields{})
			for _, id := range approved {
				i.awaitTicket(id, `"reason":"configuration"`)
			}
			works.Store(true)
			i.awaitTicket(late, `"took_effect":"no"`)
			require.Zero(t, sent.Load())

			i.reconfigure(i.config)
			i.awaitTicket(i.id, `"stalled":null`)
			for _, id := range append(approved, i.approve(open)) {
				i.awaitTicket(id, `"state":"succeeded"`)
			}
			i.awaitTicket(denied["id"].(string), `"state":"denied"`)
			i.awaitTicket(cancelled, `"state":"cancelled"`)
			require.EqualValues(t, 4, sent.Load())
			i.eventually(func(c *assert.CollectT) { assert.EqualValues(c, 2, i.got.Load(), "the stall and the outcome") })
		})
	}
}

func TestE2EIncidentBlamesTheEditAndNotTheUpstream(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.config = strings.Replace(i.config, "{name: write,", "{name: write, batch: true,", 1)
	i.reconfigure(i.config)
	waiting := i.approved("offline", "payout", fields{"callback": fields{"url": i.hooks}})
	i.awaitTicket(waiting, `"reason":"upstream_unreachable"`)
	i.openWrite("first", nil)
	i.openWrite("second", nil)
	run := i.approve(i.post(keyOf("bot00"), "/v1/runs", fields{"name": "script"}))
	i.post(keyOf("bot00"), "/v1/runs/"+run+"/start", fields{})
	i.awaitMessage(i.team.channel(0), "2 calls", 1)
	lacking := i.withoutCaller(i.config)
	screen{t, "doctor", i.doctorOf(lacking, "database")}.says("runs that this configuration would end: 1", "callbacks would wait, because this configuration lacks their caller: 1")

	i.reconfigure(lacking)
	i.awaitMessage(alertChannel, "configuration keeps 1 approved call waiting.*"+waiting, 1)
	var blamed int
	require.NoError(t, i.w.pool.QueryRow(t.Context(), `SELECT count(*) FROM call_failures`).Scan(&blamed))
	require.Zero(t, blamed, "calls that wait for their upstream")
	i.awaitMessage(i.team.channel(0), "The calls that it affects go on if an operator undoes that edit in time.$", 1)
	i.eventually(func(c *assert.CollectT) {
		for _, m := range i.w.slack.Messages(i.team.channel(0)) {
			assert.NotContains(c, fmt.Sprint(m.Buttons), "Review and approve")
		}
	})

	i.startOffline()
	i.reconfigure(i.config)
	i.awaitTicket(waiting, `"state":"succeeded"`)
	i.awaitMessage(alertChannel, "o call waits for the configuration any longer", 1)
}

func TestE2ENewHireRevivesNoOrphan(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.reconfigure(i.withPair("olga", listedAs("chen", firstChen)))
	i.openWrite("own", fields{"on_behalf_of": "chen"})
	i.reconfigure(i.config)
	i.awaitTicket(i.id, "the configuration lacks its requester chen")
	i.reconfigure(i.withPair("olga", listedAs("chen", secondChen)))
	i.requireVote("bo00", http.StatusConflict, "whose name has passed to other accounts")
	i.awaitTicket(i.id, "the configuration lacks its requester chen")
}

func TestE2ETicketsOfANewCallerOutlastTheRebootOfItsMachine(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.reconfigure(i.withoutCaller(i.config))
	var stop func()
	i.url, stop = i.serveFile("new.yaml", i.config)
	open := i.openWrite("open", nil)
	approved := i.approved("offline", "approved", nil)
	stop()

	i.url = i.w.url
	i.awaitTicket(i.id, "the configuration lacks its caller bot00")
	i.startOffline()
	i.awaitTicket(approved, `"reason":"configuration"`)

	i.url, _ = i.serveFile("new.yaml", i.config)
	i.awaitTicket(i.id, `"stalled":null`)
	i.awaitTicket(i.approve(open), `"state":"succeeded"`)
	i.awaitTicket(approved, `"state":"succeeded"`)
}

func TestE2EKeyThatIsRotatedOnOneMachineIsAnIncident(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	hash := func(key string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(key))) }
	rotated := strings.Replace(i.config, hash(keyOf(i.team.owner())), hash(keyOf("rotated")), 1)
	i.serveFile("rotated.yaml", rotated)
	i.awaitMessage(alertChannel, "differs from the others about the entries or keys of ana00, so some of their requests are refused", 1)
	i.requireAlerts("ConfigDiffers")
	for _, file := range []string{i.config, rotated} {
		report := screen{t, "doctor", i.doctorOf(file, "database")}
		report.says("people or callers have different keys on")
		report.saysIf(false, "in effect on all running processes")
	}

	i.writeFile("countersign.yaml", rotated)
	i.awaitIncidents()
	i.eventually(func(c *assert.CollectT) {
		assert.Contains(c, i.doctorOf(rotated, "database"), "in effect on all running processes: 3")
	})
}
