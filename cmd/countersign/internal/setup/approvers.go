package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"countersign/internal/slack/webapi"
)

// member is an approver. Name is the name in the configuration and in the audit log.
type member struct{ Name, ID, fullName string }

// maxSuggestions bounds the groups or people that a message lists.
const maxSuggestions = 20

var (
	memberID   = regexp.MustCompile(`^[UW][A-Z0-9]{2,}$`)
	notInNames = regexp.MustCompile(`[^a-z0-9._-]+`)
)

// findApprovers resolves a user group, or else a list of people.
func (w *workspace) findApprovers(ctx context.Context, text string) error {
	w.GroupID, w.Members = "", nil
	wanted := splitPeople(text)
	if len(wanted) == 0 {
		return errors.New("name a user group or people, such as --approvers security")
	}
	var groups []string
	if len(wanted) == 1 && !isAccount(wanted[0]) {
		all, err := w.listGroups(ctx)
		if err != nil {
			return fmt.Errorf("list the user groups: %w. Try again", err)
		}
		for _, g := range all {
			if g.ID == wanted[0] || strings.EqualFold(g.Handle, wanted[0]) || strings.EqualFold(g.Name, wanted[0]) {
				w.GroupID = g.ID
				return nil
			}
			groups = append(groups, fmt.Sprintf("%q", g.Handle))
		}
	}
	var members []member
	for _, name := range wanted {
		u, err := w.findUser(ctx, name)
		if err != nil && len(groups) > 0 {
			return fmt.Errorf("%w. The user groups are %s", err, suggestions(groups))
		} else if err != nil {
			return err
		}
		if !slices.ContainsFunc(members, func(m member) bool { return m.ID == u.ID }) {
			members = append(members, member{Name: personName(u, members), ID: u.ID, fullName: u.Name})
		}
	}
	w.Members = members
	return nil
}

// isAccount reports whether text is a member ID or an e-mail address.
func isAccount(text string) bool { return memberID.MatchString(text) || strings.Index(text, "@") > 0 }

// splitPeople splits a list at commas and semicolons, and at spaces unless they are within a name.
func splitPeople(text string) (out []string) {
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == ';' }) {
		words := strings.Fields(item)
		if slices.ContainsFunc(words, func(w string) bool { return !isAccount(w) && w[0] != '@' }) {
			words = []string{strings.Join(words, " ")}
		}
		for _, word := range words {
			out = append(out, strings.TrimPrefix(word, "@"))
		}
	}
	return out
}

// findUser returns a user who can approve.
func (w *workspace) findUser(ctx context.Context, name string) (u webapi.UserFacts, err error) {
	switch {
	case memberID.MatchString(name):
		u, err = webapi.Await(ctx, w.progress, func() (webapi.UserFacts, error) { return w.client.UserInfo(ctx, name) })
	case isAccount(name):
		u, err = webapi.Await(ctx, w.progress, func() (webapi.UserFacts, error) { return w.client.UserByEmail(ctx, name) })
	default:
		u, err = w.findUserNamed(ctx, name)
	}
	if err != nil {
		return u, fmt.Errorf("look up %q in Slack: %w", name, err)
	}
	if !canApprove(u) {
		return u, fmt.Errorf("%q is a guest, a bot, deactivated or from another workspace, and cannot approve", name)
	}
	return u, nil
}

func canApprove(u webapi.UserFacts) bool { return !u.Deleted && !u.Bot && !u.Guest && !u.Stranger }

// listGroups returns the enabled user groups. A free plan has none, and the app may lack the scope.
func (w *workspace) listGroups(ctx context.Context) ([]webapi.GroupFacts, error) {
	all, err := webapi.Await(ctx, w.progress, func() ([]webapi.GroupFacts, error) { return w.client.UserGroups(ctx) })
	if failure, ok := errors.AsType[*webapi.Error](err); ok && (failure.Class == webapi.Permanent || failure.Class == webapi.App) {
		return nil, nil
	}
	return slices.DeleteFunc(all, func(g webapi.GroupFacts) bool { return g.Disabled }), err
}

// findUserNamed searches the whole user list, because a name must be unique. It reads the list only once.
func (w *workspace) findUserNamed(ctx context.Context, name string) (_ webapi.UserFacts, err error) {
	if w.users == nil {
		w.progress("Searching the workspace's members by name. That takes about a minute for every 10,000; an e-mail address is quicker")
		w.users, err = webapi.ListAll(ctx, w.progress, func(cursor string) ([]webapi.UserFacts, string, error) {
			return w.client.Users(ctx, "", cursor)
		})
	}
	if err != nil {
		return webapi.UserFacts{}, err
	}
	return userNamed(w.users, name)
}

// userNamed returns the one user with this full name, or with an address that begins with it. It only suggests
// partial matches, because a wrong guess would let the wrong person approve.
func userNamed(everyone []webapi.UserFacts, name string) (webapi.UserFacts, error) {
	var found []webapi.UserFacts
	var similar []string
	for _, u := range everyone {
		mailbox, _, _ := strings.Cut(u.Email, "@")
		exact := strings.EqualFold(u.Name, name) || strings.EqualFold(mailbox, name)
		if !canApprove(u) || !exact && !strings.Contains(strings.ToLower(u.Name), strings.ToLower(name)) {
			continue
		}
		if similar = append(similar, fmt.Sprintf("%q (%s)", u.Name, cmp.Or(u.Email, u.ID))); exact {
			found = append(found, u)
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(similar) > 0:
		return webapi.UserFacts{}, fmt.Errorf("give the address of the person you mean: %s", suggestions(similar))
	}
	return webapi.UserFacts{}, errors.New("no member who can approve has this name")
}

func suggestions(all []string) string { return strings.Join(all[:min(len(all), maxSuggestions)], ", ") }

// personName derives a readable name that neither the template nor an earlier member uses.
func personName(u webapi.UserFacts, earlier []member) string {
	mailbox, _, _ := strings.Cut(u.Email, "@")
	name := notInNames.ReplaceAllString(strings.ToLower(cmp.Or(mailbox, u.Name)), ".")
	name = strings.Trim(name[:min(len(name), 40)], "._-")
	if name == "" || name == "operator" || name == "approvers" || slices.ContainsFunc(earlier, func(m member) bool { return m.Name == name }) {
		return strings.TrimPrefix(name+"."+u.ID, ".")
	}
	return name
}
