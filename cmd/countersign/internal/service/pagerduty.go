package service

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"time"

	"countersign/internal/egress"
	"countersign/internal/pagerduty"
	"countersign/policy"
)

// onCallLookup calls PagerDuty with the current settings. It replaces its client when a reload changes them.
type onCallLookup struct {
	config func() *policy.Config
	now    func() time.Time

	mu       sync.Mutex
	settings policy.PagerDuty
	client   *pagerduty.Client
}

func (l *onCallLookup) onCall(ctx context.Context, schedule string) ([]string, error) {
	settings := l.config().PagerDuty
	if settings.Token.IsZero() {
		return nil, errors.New("the configuration has no pagerduty section")
	}
	l.mu.Lock()
	if l.client == nil || l.client.Token != settings.Token.Reveal() || l.settings.APIURL != settings.APIURL || !reflect.DeepEqual(l.settings.Proxy, settings.Proxy) {
		l.settings, l.client = settings, PagerDutyClient(settings, l.now)
	}
	client := l.client
	l.mu.Unlock()
	return client.OnCall(ctx, schedule)
}

// PagerDutyClient makes the client for a pagerduty section.
func PagerDutyClient(c policy.PagerDuty, now func() time.Time) *pagerduty.Client {
	allowed := egress.Policy{AllowLoopback: IsLoopbackURL(c.APIURL), AllowHTTP: IsLoopbackURL(c.APIURL), Proxy: c.Proxy}
	return &pagerduty.Client{APIURL: c.APIURL, Token: c.Token.Reveal(), HTTP: egress.NewClient(egress.ClientConfig{Policy: allowed}), Now: now}
}
