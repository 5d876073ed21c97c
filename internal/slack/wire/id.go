package wire

import "regexp"

var idPattern = regexp.MustCompile(`^[A-Za-z0-9]{1,64}$`)

// ValidID reports whether id has the format of a Slack id, such as that of a user, channel, app or workspace.
func ValidID(id string) bool { return idPattern.MatchString(id) }
