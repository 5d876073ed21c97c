package service

import (
	"context"
	"net/netip"
	"net/url"
	"time"

	"countersign/approvals"
	"countersign/policy"
)

// loginURL returns the base of the one-time links to the console, or "" if the console has no address that a browser
// can open. Without server.public_url the address is the listener's, which may be a wildcard.
func (c Config) loginURL() string {
	u, err := url.Parse(c.consoleURL())
	if err != nil || u.Hostname() == "" {
		return ""
	}
	if addr, err := netip.ParseAddr(u.Hostname()); err == nil && addr.IsUnspecified() {
		return ""
	}
	return c.consoleURL() + "/console"
}

// loginLinkLife is how long a link from countersign login works.
const loginLinkLife = 5 * time.Minute

// loginLink returns a single-use link to the console for the holder of a personal key.
func (s *Service) loginLink(ctx context.Context, by approvals.Actor, keyHash string) (string, time.Time, error) {
	token, expires, err := s.Store.OfferKeyLogin(ctx, by, keyHash, loginLinkLife)
	return s.cfg.consoleURL() + "/console/login/key?token=" + token, expires, err
}

// pageURL returns the base of the ticket links on Slack cards, or "" if their readers could not log in there. A
// loopback address is linked only if Slack is an emulator on the same machine.
func (c Config) pageURL() string {
	if IsLoopbackURL(c.consoleURL()) && !IsLoopbackURL(c.Policy.Slack.APIURL) {
		return ""
	}
	return c.loginURL()
}

// slackFacts returns the console's source of Slack account data, or nil without Slack.
func (s *Service) slackFacts() func(context.Context, ...string) (*policy.Config, error) {
	if s.slack == nil {
		return nil
	}
	return func(ctx context.Context, users ...string) (*policy.Config, error) {
		config, err := s.freshPeople(ctx, users, nil)
		if err != nil {
			return s.slack.people.Known(), err
		}
		return config, nil
	}
}
