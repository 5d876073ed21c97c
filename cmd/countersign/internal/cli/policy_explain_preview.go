package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"countersign/approvals"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/call/describe"
	"countersign/policy"
)

// addPreview evaluates the object that --preview gives, as if the upstream had returned it.
func (c policyExplainCmd) addPreview(env environment, config *policy.Config, q question, e *policy.Explanation) error {
	if c.Preview == "" {
		return nil
	}
	object, err := readData([]string{c.Preview}, []approvals.Header{{Name: "Content-Type", Value: "application/json"}}, env.stdin)
	switch {
	case err != nil:
		return fmt.Errorf("--preview: %w", err)
	case !json.Valid(object):
		return errors.New("--preview is not valid JSON; give the object that the upstream would return")
	case e.Plan.Preview == nil:
		return errors.New("--preview: the rule that decides this call has no preview; remove the flag")
	}
	p := config.ReadPreview(approvals.Ticket{Caller: q.caller.Name, OnBehalfOf: q.person, Call: q.call, Plan: e.Plan, CreatedAt: q.at}, object)
	e.Preview, e.Summary = &p, cmp.Or(p.Summary, e.Summary)
	return nil
}

// preview returns the GET that is made before people are asked and the changes it shows, or "" if the rule has none.
func (x explanation) preview() string {
	request, p := x.e.Plan.Preview, x.e.Preview
	if request == nil {
		return ""
	}
	out := x.Bold("Preview") + "\n  GET " + term.Line(request.Path) + "\n"
	switch {
	case request.Path == "":
		return x.Alert("The preview fails: ") + "servers may read this path in more than one way.\n\n"
	case p == nil:
		return out + "  Nothing is fetched here. Pass the object with --preview to see the changes and the parts of the summary that use it.\n\n"
	case p.Error != "":
		return out + "  " + x.Alert("It fails: ") + p.Error + "\n\n"
	}
	if !p.Compared {
		out += "  The call is not compared with the object, so approvers see no list of changes.\n"
	}
	for _, c := range p.Changes {
		before, after := describe.ChangeSides(c)
		out += "  " + term.Line(c.Name+": "+before+" → "+after) + "\n"
	}
	if p.MoreChanges > 0 {
		out += fmt.Sprintf("  …and %d more\n", p.MoreChanges)
	}
	return out + "\n"
}
