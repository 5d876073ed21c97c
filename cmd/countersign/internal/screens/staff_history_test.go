package screens

import (
	"net/http"
	"slices"

	"github.com/stretchr/testify/assert"

	"countersign/policy"
)

// chooseStaff makes some stages ask the requester's manager, or people who are not listed.
func (h *history) chooseStaff() {
	if last := h.stages[len(h.stages)-1]; h.chance(2) {
		last.enrolled, last.members = true, h.team.crew()
	}
	if h.ending != expires && h.chance(3) { // the escalation takes over if the manager changes
		h.stages[0] = &stage{name: h.stages[0].name, need: 1, members: []string{h.team.manager(0)}, managed: true}
		h.escalates, h.onBehalf = true, false
	}
}

func (h *history) managed() bool { return h.stages[0].managed }

func (h *history) unlisted(person string) bool {
	return slices.Contains(h.team.staff(), person) && !slices.Contains(h.listed, person)
}

// stored returns the name that the service gives a person now.
func (h *history) stored(person string) string {
	if h.unlisted(person) {
		return "slack:" + slackID(person)
	}
	return person
}

func (h *history) allStored(people []string) (out []string) {
	for _, person := range people {
		out = append(out, h.stored(person))
	}
	return out
}

// shown returns the name that a screen gives a person now.
func (h *history) shown(person string) string {
	if h.unlisted(person) {
		return person + " (Slack)"
	}
	return person
}

// requesters returns the people who may answer and withdraw.
func (h *history) requesters() []string {
	if h.managed() {
		return []string{h.team.owner(), h.team.colleague()}
	}
	return []string{h.team.owner()}
}

// resetStaff puts the team's staff back into their user groups, and waits until the service knows that.
func (h *history) resetStaff() {
	h.w.setMembers(h.team.crewID(), h.team.crew()...)
	h.w.setMembers(h.team.department(1))
	h.w.setMembers(h.team.department(0), h.team.colleague())
	h.eventually(func(c *assert.CollectT) {
		var got struct {
			Problem string `json:"problem"`
			Stages  []struct {
				People []struct {
					Person string `json:"person"`
				} `json:"people"`
			} `json:"stages"`
		}
		call := fields{"upstream": "billing", "method": "POST", "path": "/refunds/" + h.name, "on_behalf_of": slackID(h.team.colleague())}
		_, body := h.request(h.team.caller(), http.MethodPost, "/v1/explain", call, &got)
		assert.Empty(c, got.Problem)
		assert.Len(c, got.Stages, len(h.stages), body)
		for i, s := range got.Stages {
			var people []string
			for _, p := range s.People {
				people = append(people, p.Person)
			}
			assert.ElementsMatch(c, h.allStored(h.stages[i].members), people)
		}
	})
}

// emptyGroups empties user groups, and waits until the gate knows. A lookup that ended later would undo resetStaff.
func (h *history) emptyGroups(ids ...string) {
	for _, id := range ids {
		h.w.setMembers(id)
	}
	h.eventually(func(c *assert.CollectT) {
		for _, id := range ids {
			var known policy.SlackGroup
			assert.NoError(c, h.w.pool.QueryRow(h.t.Context(), `SELECT facts FROM slack_groups WHERE id = $1`, id).Scan(&known))
			assert.Empty(c, known.Members, id)
		}
	})
}

// changeDepartment gives the requester another manager.
func (h *history) changeDepartment() {
	h.note("the requester changes team")
	h.w.setMembers(h.team.department(0))
	h.w.setMembers(h.team.department(1), h.team.colleague())
	h.stages[0].deputy = h.team.deputy(0)
}

// listStaff lists a person under people, by a reload. It prefers one who has voted. That must give them no further vote.
func (h *history) listStaff() {
	people := slices.DeleteFunc(h.team.staff(), func(person string) bool { return !h.unlisted(person) })
	if len(people) == 0 {
		return
	}
	person, step := pick(h, people...), "a person is listed"
	if at := slices.IndexFunc(h.votes, func(v vote) bool { return h.unlisted(v.person) }); at >= 0 {
		person, step = h.votes[at].person, "an approver is listed"
	}
	h.note(step, person)
	h.listed = append(slices.Clone(h.listed), person)
	h.w.list(h.team, h.listed)
	h.configure()
	if !slices.Contains(h.undecided(), person) && len(h.stages) == 1 || step == "an approver is listed" {
		h.approveInVain(person)
	}
}
