package console

import (
	"encoding/json"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"

	"countersign/db/history"
	"countersign/db/tickets"
)

const (
	historyPath = "/console/policies/history"
	// entriesPerPage is small, because each entry compares two whole versions.
	entriesPerPage = 20
)

// historyPage lists the versions of the configuration, newest first.
type historyPage struct {
	Entries []history.Entry
	// Older is the address of the next page, or "".
	Older string
}

func (v *visit) policyHistory() error {
	from := v.store.ConfigHistory()
	timeline, err := history.Read(v.ctx(), from)
	if err != nil {
		return err
	}
	periods := timeline.Changes()
	if text := v.r.URL.Query().Get("before"); text != "" {
		before, err := strconv.Atoi(text) // the number of an entry, from 1
		if err != nil {
			return errForm
		}
		periods = periods[:min(max(before, 1)-1, len(periods))]
	}
	var page historyPage
	for entry, err := range history.Entries(v.ctx(), from, periods) {
		if err != nil {
			return err
		}
		page.Entries = append(page.Entries, entry)
		if len(page.Entries) == entriesPerPage && len(periods) > entriesPerPage {
			page.Older = historyPath + "?before=" + strconv.Itoa(len(periods)-entriesPerPage+1)
			break
		}
	}
	return v.render(http.StatusOK, "policy_history", page)
}

// versionPage shows the settings of one version.
type versionPage struct {
	Version, Revision string
	// Ticket is the ticket that was submitted under it, or "".
	Ticket string
	// Lost is set if a restore lost the time at which the ticket was submitted.
	Lost bool
	// Sections is empty if the version is not stored.
	Sections []versionSection
}

// versionSection is a section of the configuration, as lines of YAML.
type versionSection struct {
	Name  string
	Lines []string
}

// sectionOrder lists the sections that an auditor wants first. The others follow by name.
var sectionOrder = []string{"rules", "runs", "forms", "groups", "people"}

func (v *visit) policyVersion() error {
	return v.renderVersion(versionPage{Version: v.r.PathValue("version")})
}

// ticketRules shows the version under which a ticket was submitted.
func (v *visit) ticketRules() error {
	t, err := v.store.Ticket(v.ctx(), tickets.Ref{ID: v.r.PathValue("id")})
	if err != nil {
		return err
	}
	timeline, err := history.Read(v.ctx(), v.store.ConfigHistory())
	if err != nil {
		return err
	}
	page := versionPage{Ticket: t.ID}
	if period, found := timeline.At(t.CreatedAt); found && period.Lost() {
		page.Lost = true
		return v.renderVersion(page)
	}
	recorded, err := v.store.VersionOfTicket(v.ctx(), t.ID)
	if err != nil {
		return err
	}
	page.Version = timeline.Submitted(recorded, t.CreatedAt)
	return v.renderVersion(page)
}

func (v *visit) renderVersion(page versionPage) error {
	if !versionPattern.MatchString(page.Version) {
		page.Version = ""
	}
	settings, err := v.store.ConfigHistory().Settings(v.ctx(), page.Version)
	switch {
	case err != nil:
		return err
	case settings == nil && page.Ticket == "":
		return v.render(http.StatusNotFound, "policy_version", page)
	case settings == nil:
		return v.render(http.StatusOK, "policy_version", page)
	}
	var sections map[string]any
	if err := json.Unmarshal(settings, &sections); err != nil {
		return err
	}
	page.Revision = history.Revision(settings)
	for _, name := range slices.Concat(sectionOrder, slices.Sorted(maps.Keys(sections))) {
		if sections[name] == nil || name == "revision" {
			continue
		}
		page.Sections = append(page.Sections, versionSection{name, history.YAML(sections[name])})
		delete(sections, name)
	}
	return v.render(http.StatusOK, "policy_version", page)
}

var versionPattern = regexp.MustCompile(`^[0-9a-f]{64}$`)
