package absence

import (
	"fmt"
	"strconv"
	"strings"
)

// PostName names the Slack message that tells a user of the event seq of an account's stream.
func PostName(account string, seq int64, user string) string {
	return fmt.Sprintf("%s%s/%d/%s", StreamPrefix, account, seq, user)
}

// OfPost returns the event that a message tells of. It returns false for any other message.
func OfPost(name string) (account string, seq int64, ok bool) {
	rest, found := strings.CutPrefix(name, StreamPrefix)
	parts := strings.Split(rest, "/")
	if !found || len(parts) != 3 {
		return "", 0, false
	}
	seq, err := strconv.ParseInt(parts[1], 10, 64)
	return parts[0], seq, err == nil
}
