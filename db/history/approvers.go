package history

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/approvals/absence"
	"countersign/approvals/extid"
	"countersign/audit"
	"countersign/db/reports"
)

// Approver is one way in which a person could approve under a rule.
type Approver struct {
	// Rule is the name of a rule, or of a run if Run is set.
	Rule string
	Run  bool
	// Adds is set if the rule has continue, so that its stages come besides those of the rule that decides.
	Adds bool
	// Stage is the name of a stage, or [BreakGlass]. It is "" for a rule that allows.
	Stage string
	// Needs says how many approvals the stage needs from this set of people, or after which escalation they are asked.
	Needs string
	// Person is a stored name. It is "" if Note names a source in place of a person.
	Person string
	// Group is the group through which the person is asked, or "" if the rule names them.
	Group string
	Note  string
}

// BreakGlass is the [Approver.Stage] of those who could bypass the stages.
const BreakGlass = "(break glass)"

// version has the settings that say who approves.
type version struct {
	Rules, Runs []rule
	People      []struct {
		Name, Slack string
		Accounts    []string
		Away        approvals.Absence
	}
	Delegates map[string]string
	Groups    []group
}

type group struct {
	Name      string
	Members   []string
	UserGroup string `json:"slack_usergroup"`
	Schedule  string `json:"pagerduty"`
	Enroll    bool
}

type rule struct {
	Name     string
	Action   approvals.Action
	Budget   json.RawMessage
	Continue bool
	Stages   []struct {
		Name     string
		Need     []approvals.ApproverSet
		Escalate []struct {
			After string
			Mode  approvals.Mode
			To    []string
			Need  []approvals.ApproverSet
		}
	}
	BreakGlass approvals.BreakGlass `json:"break_glass"`
}

// Approvers lists who could approve under the settings of a version at a time, in the order of the rules. recorded has the
// members of Slack user groups at that time, and entered has the absences that people had entered.
func Approvers(settings []byte, recorded map[string]audit.GroupMembers, at time.Time, entered ...reports.EnteredAbsence) ([]Approver, error) {
	var v version
	if err := json.Unmarshal(settings, &v); err != nil {
		return nil, fmt.Errorf("read a version of the configuration: %w", err)
	}
	l := newListing(v, recorded, at)
	l.addAbsences(v.Delegates, entered)
	for _, r := range v.Rules {
		l.addRule(Approver{Rule: r.Name, Adds: r.Continue}, r)
	}
	for _, r := range v.Runs {
		l.addRule(Approver{Rule: r.Name, Run: true}, r)
	}
	return l.rows, nil
}

// listing collects the approvers of one version.
type listing struct {
	dir approvals.Directory
	// sources describes the names whose people the history does not have.
	sources map[string]string
	rows    []Approver
}

func newListing(v version, recorded map[string]audit.GroupMembers, at time.Time) *listing {
	dir := approvals.Directory{
		People: make(map[string]approvals.Person), Groups: make(map[string][]string), Away: make(map[string]approvals.Absence), Inactive: make(map[string]string),
	}
	sources := map[string]string{approvals.RequestersManager: "the requester's manager"}
	for _, p := range v.People {
		dir.People[p.Name], dir.Away[p.Name] = approvals.Person{Name: p.Name, Slack: p.Slack, Accounts: p.Accounts}, p.Away
	}
	for _, person := range recorded[audit.InactiveGroup].People {
		dir.Inactive[person] = "inactive"
	}
	for _, g := range v.Groups {
		dir.Groups[g.Name] = g.Members
		switch members := recorded[g.Name]; {
		case g.Schedule != "":
			sources[g.Name] = "the people on call in the PagerDuty schedule " + g.Schedule
		case g.UserGroup == "":
		case members.UserGroup != g.UserGroup:
			sources[g.Name] = "the members of the Slack user group " + g.UserGroup + ", which were not known yet"
		default:
			dir.Groups[g.Name] = members.People
			if len(members.People) == 0 && len(members.Accounts) > 0 {
				sources[g.Name] = "no one: no member of the Slack user group " + g.UserGroup + " counted. countersign doctor says why one does not"
			}
			for _, person := range members.People {
				if _, unlisted := extid.Account(person); g.Enroll && unlisted {
					dir.People[person] = approvals.Person{Name: person}
				}
			}
		}
	}
	return &listing{dir: dir.At(at), sources: sources}
}

// addAbsences applies the absences that people had entered.
func (l *listing) addAbsences(delegates map[string]string, entered []reports.EnteredAbsence) {
	byAccount := make(map[string]approvals.Absence, len(entered))
	for _, e := range entered {
		byAccount[e.Account] = approvals.Absence{From: e.From, Until: e.Until}
		// The settings lack an account that was matched by its address, or linked.
		if p, listed := l.dir.People[e.Person]; listed && p.Slack == "" && e.Person != e.Account {
			p.Slack, _ = extid.Account(e.Account)
			l.dir.People[e.Person] = p
		}
	}
	l.dir.Delegates = absence.Delegates(l.dir, delegates)
	l.dir.Entered = absence.ByPerson(l.dir, byAccount)
}

func (l *listing) addRule(row Approver, r rule) {
	if r.Action == approvals.ActionAllow {
		row.Note = "the rule allows calls without approval"
		if r.Budget != nil {
			row.Note += ", within a budget"
		}
		l.rows = append(l.rows, row)
		return
	}
	for _, s := range r.Stages {
		row.Stage = s.Name
		l.addSets(row, "", s.Need)
		for _, tier := range s.Escalate {
			when := "after " + tier.After + ", as well"
			if tier.Mode == approvals.ModeReplace {
				when = "after " + tier.After + ", instead"
			}
			l.addSets(row, when+": ", tier.Need)
			row.Needs = when
			l.addNames(row, tier.To)
		}
	}
	row.Stage, row.Needs = BreakGlass, "1 alone"
	if r.BreakGlass.OwnCalls {
		row.Needs += ", also on their own calls"
	}
	l.addNames(row, r.BreakGlass.From)
}

func (l *listing) addSets(row Approver, when string, sets []approvals.ApproverSet) {
	for _, set := range sets {
		row.Needs = fmt.Sprintf("%s%d of %s", when, set.Approvals, strings.Join(set.From, " or "))
		l.addNames(row, set.From)
	}
}

// addNames adds a row for each person that the names of people and groups stand for. A name without anyone gets one too.
func (l *listing) addNames(base Approver, names []string) {
	for _, name := range names {
		row := base
		if _, isGroup := l.dir.Groups[name]; isGroup {
			row.Group = name
		}
		if row.Note = l.sources[name]; row.Note != "" {
			l.rows = append(l.rows, row)
			continue
		}
		before := len(l.rows)
		for _, person := range approvals.Names(l.dir.Members([]string{name})) {
			l.addPerson(row, person)
		}
		if len(l.rows) == before {
			row.Note = "no one: " + name + " was inactive or away"
			if row.Group != "" {
				row.Note = "no one: the group had no active member who was present"
			}
			l.rows = append(l.rows, row)
		}
	}
}

// addPerson adds a person, or their delegate if they are away. An absent person can still break the glass.
func (l *listing) addPerson(row Approver, person string) {
	row.Person = person
	if acting := l.dir.ActingFor(person); acting != person && row.Stage != BreakGlass {
		row.Person, row.Note = acting, "in place of "+person+", who was away"
	}
	if row.Person != "" {
		l.rows = append(l.rows, row)
	}
}
