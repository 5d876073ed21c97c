package render

import "strings"

// references links the parts of the justification that the rules asked for, as an addition to a line of small print.
func (v View) references() string {
	var links []string
	for _, r := range v.Ticket.Plan.References {
		if !strings.ContainsAny(r.URL, "<>| \n") {
			links = append(links, "<"+strings.ReplaceAll(r.URL, "&", "&amp;")+"|"+mrkdwn(r.Text, roomName)+">")
		}
	}
	if len(links) == 0 {
		return ""
	}
	return " · reference (not checked): " + strings.Join(links, ", ")
}
