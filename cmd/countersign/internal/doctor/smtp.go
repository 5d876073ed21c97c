package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/egress"
	"countersign/jobs/mail"
	"countersign/policy"
)

// checkSMTP connects to the mail server, and checks that its notices can reach people and lead to a login.
func (d *doctor) checkSMTP(ctx context.Context) {
	c := d.config
	if !c.SMTP.Configured() {
		return
	}
	server := fmt.Sprintf("%s, port %d (tls: %s)", c.SMTP.Host, c.SMTP.Port, c.SMTP.TLS)
	var missing []string
	var recipient string
	for _, p := range c.People {
		if recipient = cmp.Or(recipient, p.Email); p.Email == "" {
			missing = append(missing, p.Name)
		}
	}
	executor, err := egress.NewExecutor(egress.ExecutorConfig{Now: d.opts.Now})
	if err == nil {
		err = mail.NewSender(executor, d.opts.Now).Check(ctx, c, recipient)
	}
	switch {
	case errors.Is(err, mail.ErrRecipientRefused):
		d.fail(server+": "+err.Error(), "check that person's email under people. If it is right, the server may need a login to relay")
	case err != nil:
		d.fail(server+": "+err.Error(), "no mail can be sent; check smtp.address, tls, ca, helo, from and the login")
	default:
		d.ok(server + " accepts the connection")
	}
	if len(missing) > 0 {
		d.warn("these people have no address and get no mail: "+strings.Join(missing, ", "), "set email under people")
	}
	keys := c.PersonalKeys(d.opts.Now())
	if !slices.ContainsFunc(c.Logins(), func(l policy.Login) bool { return l.ClientID != "" }) &&
		slices.ContainsFunc(c.People, func(p approvals.Person) bool { return p.Email != "" && len(keys[p.Name]) == 0 }) {
		d.warn("mails link to the console, but some recipients cannot log in there without Slack",
			"give them personal keys for countersign login, or add an identity provider with a client_id under logins")
	}
	mailed := slices.ContainsFunc(rulesAndRuns(c), func(r policy.Rule) bool {
		return slices.ContainsFunc(r.Stages, func(s approvals.Stage) bool { return s.Email })
	})
	if c.Slack.Configured() && c.SMTP.FallbackAfter == 0 && !mailed {
		d.warn("nothing is mailed", "set smtp.fallback_after, or notify.email on a stage")
	}
}
