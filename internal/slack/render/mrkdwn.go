package render

import (
	"strings"

	"countersign/internal/call/describe"
)

var entities = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// mrkdwn shows a text inside mrkdwn, in at most room units once it is escaped; the cut never
// goes through an entity.
func mrkdwn(text string, room int) string {
	text = describe.ShortLine(text, room)
	if whole := entities.Replace(text); describe.Units(whole) <= room {
		return whole
	}
	var out strings.Builder
	for _, r := range text {
		piece := entities.Replace(string(r))
		if room -= describe.Units(piece); room < 1 {
			break
		}
		out.WriteString(piece)
	}
	return out.String() + "…"
}

// code is mrkdwn between backticks, which the text cannot close.
func code(text string, room int) string {
	return "`" + strings.ReplaceAll(mrkdwn(text, room), "`", "'") + "`"
}

// prose is [mrkdwn] for a sentence that a person may have written. Slack has no escape for its formatting characters, so
// a text with one is shown as code.
func prose(text string) string {
	if strings.ContainsAny(text, "*_~`") {
		return code(text, roomReason)
	}
	return mrkdwn(text, roomReason)
}
