package service

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"countersign/approvals"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/incident"
	"countersign/internal/slack/webapi"
	"countersign/internal/text/plural"
	"countersign/policy"
)

// How often a process tests Slack's token. Without that, an idle one would learn neither of a revocation nor of its end.
const (
	tokenCheckInterval   = time.Minute
	refusedCheckInterval = 10 * time.Second
)

const (
	// signerPatience is how long calls may wait for the signer's first check. That normally takes seconds.
	signerPatience = 30 * time.Second
	// MaxUnsigned is how long an event may wait for its checkpoint. That normally takes two seconds.
	MaxUnsigned = 20 * time.Second
	// rolloutPatience is how long a process may differ from the others. An edit never reaches all machines at once.
	rolloutPatience = 20 * time.Second
	// rulesInterval is how often the rules are checked while the directory is unchanged, because absences begin and end.
	rulesInterval = 10 * time.Second
)

// processFaults is the state behind [Service.ownIncidents]. Only the heartbeat uses the fields that are not atomic.
type processFaults struct {
	keysetRejected, secretsRejected atomic.Bool

	// switchChanged means that the kill switch stops calls although their queue is not paused, which the list cannot see.
	switchChanged bool
	unseenSince   time.Time
	differsSince  time.Time
	// logLate means that checkpoints are overdue, as they have been at each heartbeat since lateSince.
	logLate   atomic.Bool
	lateSince time.Time
	// rules were unsatisfiable under checked at checkedAt.
	rules     []incident.Incident
	checked   *policy.Config
	checkedAt time.Time
}

func (f *processFaults) signerLate(hold approvals.Hold, now time.Time) bool {
	if hold != approvals.HoldUnseen {
		f.unseenSince = time.Time{}
		return false
	}
	f.unseenSince = cmp.Or(f.unseenSince, now)
	return now.Sub(f.unseenSince) >= signerPatience
}

func (f *processFaults) unsatisfiable(config *policy.Config, now time.Time) []incident.Incident {
	if config != f.checked || now.Sub(f.checkedAt) >= rulesInterval {
		f.rules = nil
		for _, rule := range config.Unsatisfiable(now) {
			f.rules = append(f.rules, incident.Incident{Subject: rule.Name, Detail: plural.People(rule.Away)})
		}
		f.checked, f.checkedAt = config, now
	}
	return f.rules
}

// difference says about which people and callers this process has differed from the others for too long, or returns "".
func (f *processFaults) difference(config *policy.Config, now time.Time) string {
	const maxNamed = 10
	var parts []string
	if config.AccountsOutdated() {
		people, callers := config.Latest().Directory().Register.Differences()
		if len(people) > 0 {
			parts = append(parts, plural.Names(people, maxNamed))
		}
		if len(callers) > 0 {
			parts = append(parts, "caller "+plural.Names(callers, maxNamed))
		}
	}
	if len(parts) == 0 {
		f.differsSince = time.Time{}
		return ""
	}
	f.differsSince = cmp.Or(f.differsSince, now)
	if now.Sub(f.differsSince) < rolloutPatience {
		return ""
	}
	return thisProcess().Name + " differs from the others about the entries or keys of " + strings.Join(parts, ", and of ")
}

// checkSwitch sets switchChanged. After an error, it keeps its value.
func (s *Service) checkSwitch(ctx context.Context) {
	if s.Store.Hold() != approvals.HoldHalted {
		s.faults.switchChanged = false
	} else if state, err := s.Store.Switch(ctx); err == nil {
		s.faults.switchChanged = !state.Queue && state.Forbids() != nil
	}
}

// checkLog finds a log that has stopped without saying why, as when a separate signer has died. It waits for a second
// heartbeat, because the log needs a moment after a start or an outage.
func (s *Service) checkLog(ctx context.Context) {
	if s.auditLog == nil {
		return
	}
	lag, err := s.auditLog.status.Lag(ctx)
	late := err == nil && lag.Unsigned > MaxUnsigned
	if late {
		troubles, err := s.auditLog.status.Troubles(ctx)
		late = err == nil && len(troubles) == 0 // those have their own incidents
	}
	f, now := &s.faults, s.Store.Now()
	if f.lateSince = cmp.Or(f.lateSince, now); !late {
		f.lateSince = time.Time{}
	}
	f.logLate.Store(late && now.Sub(f.lateSince) >= HeartbeatInterval/2)
}

// logStopped reports whether checkpoints are overdue, or this process cannot keep its checkpoint file up to date.
func (s *Service) logStopped() bool {
	failing := s.auditLog != nil && s.auditLog.signer != nil && s.auditLog.signer.Failing()
	return s.faults.logLate.Load() || failing && s.Store.Hold() != approvals.HoldUnseen
}

// ownIncidents returns the incidents that only this process knows of. Those that it has reported keep their time.
func (s *Service) ownIncidents() (own []incident.Incident) {
	add := func(holds bool, kind incident.Kind, subject string) {
		if !holds {
			return
		}
		i := incident.Incident{Kind: kind, Subject: subject, Since: s.Store.Now()}
		if at := slices.IndexFunc(s.reported, i.Same); at >= 0 {
			i = s.reported[at]
		}
		own = append(own, i)
	}
	add(s.config.rejected.Load(), incident.ConfigRejected, "")
	add(s.config.staleEnv.Load(), incident.ConfigRejected, incident.EnvFile)
	add(s.faults.keysetRejected.Load(), incident.ConfigRejected, incident.Keyset)
	add(s.faults.secretsRejected.Load(), incident.ConfigRejected, incident.SigningSecrets)
	add(s.faults.signerLate(s.Store.Hold(), s.Store.Now()), incident.CallsStopped, incident.LogUnseen)
	add(s.faults.switchChanged, incident.CallsStopped, incident.KillSwitch)
	add(s.logStopped(), incident.LogStopped, "")
	if difference := s.faults.difference(s.people.Known(), s.Store.Now()); difference != "" {
		add(true, incident.ConfigDiffers, "")
		own[len(own)-1].Detail = difference
	}
	for _, rule := range s.faults.unsatisfiable(s.people.Known(), s.Store.Now()) {
		add(true, incident.RuleUnsatisfiable, rule.Subject)
		own[len(own)-1].Detail = rule.Detail
	}
	if s.slack != nil {
		add(webapi.TokenRefused(s.slack.client), incident.SlackToken, incident.BotToken)
		add(s.slack.socket != nil && s.slack.socket.Open() == 0 && needsOperator(s.slack.socket.Problem()), incident.SlackToken, incident.AppToken)
	}
	return own
}

// needsOperator reports whether Slack has refused a token, also for its scopes or its type.
func needsOperator(err error) bool {
	failure, ok := errors.AsType[*webapi.Error](err)
	return ok && failure.Class == webapi.App
}

// checkToken calls auth.test now and then, until ctx ends. The client remembers the result.
func (a *slackApp) checkToken(ctx context.Context) {
	var idle time.Duration
	for range sleep.Ticks(ctx, refusedCheckInterval) {
		idle += refusedCheckInterval
		if idle >= tokenCheckInterval || webapi.TokenRefused(a.client) {
			_, _ = a.client.Auth(ctx) // it logs a failure
			idle = 0
		}
	}
}
