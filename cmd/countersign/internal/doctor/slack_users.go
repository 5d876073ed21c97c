package doctor

import (
	"context"
	"fmt"

	"countersign/approvals"
	"countersign/internal/slack/webapi"
)

// maxSingleLookups is how many accounts are looked up one by one. Slack allows that many in a minute.
const maxSingleLookups = 100

// listUsers reads the whole user list if that is quicker than looking up each account. If it fails, the accounts are
// still looked up one by one.
func (x *slackChecker) listUsers(ctx context.Context) {
	wanted := make(map[string]bool)
	for _, p := range x.config.People {
		for _, id := range accountsOf(p) {
			wanted[id] = true
		}
	}
	for _, g := range x.facts.Groups {
		for _, id := range g.Members {
			wanted[id] = true
		}
	}
	if len(wanted) <= maxSingleLookups {
		return
	}
	x.progress(fmt.Sprintf("listing the workspace's users, to check %d accounts", len(wanted)))
	for _, team := range x.teams() {
		users, err := webapi.ListAll(ctx, x.progress, func(cursor string) ([]webapi.UserFacts, string, error) {
			return x.client.Users(ctx, team, cursor)
		})
		if err != nil {
			x.progress("cannot list the users: " + err.Error())
		}
		for _, u := range users {
			if wanted[u.ID] {
				x.users[u.ID] = u
			}
		}
	}
}

// accountsOf returns the Slack ids of a person.
func accountsOf(p approvals.Person) (ids []string) {
	for _, id := range append([]string{p.Slack}, p.Accounts...) {
		if slackAccount.MatchString(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// user returns an account. It asks Slack only for one that it has not seen.
func (x *slackChecker) user(ctx context.Context, id string) (webapi.UserFacts, error) {
	if u, seen := x.users[id]; seen {
		return u, nil
	}
	u, err := webapi.Await(ctx, x.progress, func() (webapi.UserFacts, error) { return x.client.UserInfo(ctx, id) })
	if err == nil {
		x.users[id] = u
	}
	return u, err
}

// isUnknownUser reports whether err means that an account does not exist, or that the app cannot see it.
func isUnknownUser(err error) bool {
	return errorCode(err) == "user_not_found" || errorCode(err) == "user_not_visible"
}
