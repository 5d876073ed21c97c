package render

import "strings"

// prose is [mrkdwn] for a sentence that a person may have written. Slack has no escape for its formatting characters, so
// a text with one is shown as code.
func prose(text string, room int) string {
	if strings.ContainsAny(text, "*_~`") {
		return code(text, room)
	}
	return mrkdwn(text, room)
}
