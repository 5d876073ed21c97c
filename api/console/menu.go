package console

import (
	"slices"
	"strings"
)

// menuItem is a tab, or a view below one.
type menuItem struct {
	Path, Name string
	Current    bool
	audience   audience
	views      []menuItem
}

// tabs lists the tabs and their views. A visitor sees only those that they may open.
var tabs = []menuItem{
	{Path: home, Name: "Inbox", audience: loggedIn},
	{Path: ticketsPath, Name: "Tickets", audience: loggedIn, views: []menuItem{
		{Path: ticketsPath, Name: "All tickets", audience: loggedIn},
		{Path: "/console/audit", Name: "Audit", audience: auditor},
	}},
	{Path: "/console/policies", Name: "Rules", audience: auditor, views: []menuItem{
		{Path: "/console/policies", Name: "All rules", audience: auditor},
		{Path: historyPath, Name: "History", audience: auditor},
		{Path: "/console/in-force", Name: "Current access", audience: auditor},
		{Path: "/console/figures", Name: "Figures", audience: auditor},
	}},
	{Path: "/console/operations", Name: "System", audience: auditor},
}

// menu returns the visitor's tabs, and the views of the current tab if it has several.
func (v *visit) menu() (shown, views []menuItem) {
	shown = v.offered(tabs)
	for i, tab := range shown {
		own := v.offered(tab.views)
		current := currentView(own, v.r.URL.Path)
		onTicket := tab.Path == ticketsPath && strings.HasPrefix(v.r.URL.Path, "/console/t/")
		shown[i].Current = current >= 0 || onTicket || tab.contains(v.r.URL.Path)
		if current >= 0 && len(own) > 1 {
			own[current].Current = true
			views = own
		}
	}
	return shown, views
}

// offered returns the items that the visitor may open, and those that a new login would unlock.
func (v *visit) offered(items []menuItem) []menuItem {
	return slices.DeleteFunc(slices.Clone(items), func(m menuItem) bool {
		afterLogin := m.audience == auditor && v.claimedRoles.Oversee()
		return !v.may(m.audience) && !afterLogin
	})
}

// currentView returns the index of the last view that contains a page, or -1.
func currentView(views []menuItem, path string) int {
	for i, view := range slices.Backward(views) {
		if view.contains(path) {
			return i
		}
	}
	return -1
}

func (m menuItem) contains(path string) bool {
	isBelow := m.Path != home && strings.HasPrefix(path, m.Path+"/")
	return path == m.Path || isBelow
}
