package telemetry_test

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/durable"
	"countersign/db/execution"
	"countersign/internal/incident"
)

var (
	named  = regexp.MustCompile(`countersign_[a-z_]+`)
	suffix = regexp.MustCompile(`_(bucket|count|sum)$`)
)

// replicated is a store with a synchronous standby.
type replicated struct{ store }

func (replicated) Failover(context.Context) (durable.Failover, error) {
	return durable.Failover{Safety: durable.Safe}, nil
}

func (replicated) Incidents(context.Context) ([]incident.Incident, error) { return nil, nil }

func TestEachKindOfIncidentHasAnAlertAndASection(t *testing.T) {
	t.Parallel()
	alerts, err := os.ReadFile("../../../../deploy/prometheus/alerts.yaml")
	require.NoError(t, err)
	runbook, err := os.ReadFile("../../../../docs/runbook.md")
	require.NoError(t, err)
	for _, kind := range incident.Kinds() {
		link := incident.Incident{Kind: kind}.Words().Runbook
		require.Regexp(t, `max\(countersign_incidents\{kind="`+string(kind)+`"\}\) > 0.*\n(.*\n){1,2}.*runbook: "`+link+`"`, string(alerts))
		_, section, _ := strings.Cut(link, "#")
		require.Contains(t, strings.ToLower(string(runbook)), "\n## "+strings.ReplaceAll(section, "-", " ")+"\n")
	}
}

// TestAlertsAndDashboardsUseExistingMetrics: one that names another never fires.
func TestAlertsAndDashboardsUseExistingMetrics(t *testing.T) {
	t.Parallel()
	tm := setup(t, nil)
	age := time.Second
	tm.Watch(replicated{store{vitals: execution.Vitals{
		Queues: []execution.QueueVitals{{Name: "execute"}}, Open: map[approvals.State]int64{approvals.Pending: 1}, Checkpoint: &age,
	}}})
	tm.WatchCertificates(func() map[string]time.Time { return map[string]time.Time{"upstream billing": at} })
	tm.WatchSlackSocket(func() int { return 2 })
	tm.Request(t.Context(), "GET", "/readyz", 200, time.Millisecond, "")
	require.NoError(t, tm.Job(t.Context(), "execute", "", 0, nil, func(context.Context) error { return nil }))
	ticket := approvals.Ticket{CreatedAt: at, ExecutionStartedAt: at, FinishedAt: at, Plan: approvals.Plan{Stages: []approvals.Stage{{}}}}
	for _, typ := range []approvals.EventType{approvals.EventApproved, approvals.EventSucceeded, approvals.EventRefused} {
		data := approvals.Data{}
		if typ == approvals.EventRefused {
			data.Refusal = &approvals.Refusal{Code: approvals.CodeConflict}
		}
		tm.Committed(approvals.Transition{Ticket: ticket, Events: []approvals.Event{{Type: typ, At: at, State: approvals.Succeeded, Data: data}}})
	}
	there := make(map[string]bool)
	for _, name := range named.FindAllString(scrape(t, tm), -1) {
		there[suffix.ReplaceAllString(name, "")] = true
	}
	for _, file := range []string{"prometheus/alerts.yaml", "grafana/countersign.json"} {
		text, err := os.ReadFile(filepath.Join("../../../../deploy", file)) //nolint:gosec // of this repository
		require.NoError(t, err)
		for _, name := range named.FindAllString(string(text), -1) {
			require.True(t, there[suffix.ReplaceAllString(name, "")], "%s names %s", file, name)
		}
		require.NotContains(t, string(text), "job=", "%s: what the job is called is up to Prometheus, and in Kubernetes it is not our name", file)
		require.NotContains(t, string(text), "[1m]", "%s: by default Prometheus asks once a minute, and a rate needs two answers", file)
	}
}

// TestE2EAlertRulesFire, and not otherwise: Prometheus itself says so of made-up figures, for every alarm.
func TestE2EAlertRulesFire(t *testing.T) {
	t.Parallel()
	alarms, err := os.ReadFile("../../../../deploy/prometheus/alerts.yaml")
	require.NoError(t, err)
	tried, err := os.ReadFile("../../../../deploy/prometheus/alerts_test.yaml")
	require.NoError(t, err)
	names := regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(string(alarms), -1)
	require.NotEmpty(t, names)
	for _, m := range names {
		require.Contains(t, string(tried), `alertname="`+m[1]+`"`, "nobody has seen it go off")
	}

	promtool, err := exec.LookPath("promtool")
	if err != nil {
		promtool, err = exec.LookPath("../bin/promtool")
	}
	if err != nil {
		t.Skip("SKIPPED, NOT TESTED: the alarms are tried by promtool, which is not here and which scripts/ensure-promtool gets on Debian only; install Prometheus, which has it")
	}
	out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", "../../../../deploy/prometheus/alerts_test.yaml").CombinedOutput() //nolint:gosec // that of this machine
	require.NoError(t, err, "%s", out)
}

// TestWhatIsDeployedCanBeRead parses each deployment file.
func TestWhatIsDeployedCanBeRead(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../../../deploy/*/*.yaml")
	require.NoError(t, err)
	files = append(files, "../../../../.goreleaser.yaml")
	for _, file := range files {
		text, err := os.ReadFile(file) //nolint:gosec // of this repository
		require.NoError(t, err)
		for _, document := range strings.Split(string(text), "\n---\n") {
			var out any
			require.NoError(t, yaml.Unmarshal([]byte(document), &out), file)
		}
	}

	dashboard, err := os.ReadFile("../../../../deploy/grafana/countersign.json")
	require.NoError(t, err)
	require.True(t, json.Valid(dashboard))
}
