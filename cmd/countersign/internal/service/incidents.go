package service

import (
	"context"
	"errors"
	"slices"
	"time"

	"countersign/internal/incident"
	"countersign/internal/slack/webapi"
)

// How often a process tests Slack's token. Without that, an idle one would learn neither of a revocation nor of its end.
const (
	tokenCheckInterval   = time.Minute
	refusedCheckInterval = 10 * time.Second
)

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
func (c *slackApp) checkToken(ctx context.Context) {
	tick := time.NewTicker(refusedCheckInterval)
	defer tick.Stop()
	for idle := refusedCheckInterval; ; idle += refusedCheckInterval {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if idle >= tokenCheckInterval || webapi.TokenRefused(c.client) {
			_, _ = c.client.Auth(ctx) // it logs a failure
			idle = 0
		}
	}
}
