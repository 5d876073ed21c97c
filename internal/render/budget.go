package render

// overBudget says why a call that a rule would have allowed needs approval. It is "" unless a budget was used up.
func (v View) overBudget() string {
	b := v.Ticket.Plan.OverBudget
	if b == nil {
		return ""
	}
	return "*The budget is used up.* Rule " + code(b.Rule, roomName) + " allows " + code(b.String(), 2*roomName) + ", and this call goes beyond that. "
}
