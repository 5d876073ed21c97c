package console

import (
	"net/http"

	"countersign/db/sessions"
)

// accountPage shows the visitor's account and sessions.
type accountPage struct {
	Name, Email, Slack string
	Groups             []string
	Roles              []string
	Sessions           []sessions.Session
	Current            string
}

func (v *visit) account() error {
	p := v.dir().People[v.name]
	page := accountPage{Name: p.Name, Email: p.Email, Slack: p.Slack, Current: v.session.ID}
	for _, g := range v.config.Groups {
		if v.dir().Members([]string{g.Name})[v.name] {
			page.Groups = append(page.Groups, g.Name)
		}
	}
	if v.roles.Operator {
		page.Roles = append(page.Roles, "operator")
	}
	if v.roles.Auditor {
		page.Roles = append(page.Roles, "auditor")
	}
	var err error
	if page.Sessions, err = v.sessions(); err != nil {
		return err
	}
	return v.render(http.StatusOK, "account", page)
}
