package outcome

import "strconv"

// Several packages write these phrases. No decision reads them.
const (
	// But follows a successful status, and introduces why the call failed nevertheless.
	But = ", but "
	// ConfigLacks is followed by the missing caller or requester.
	ConfigLacks = "the configuration lacks its "
)

// Answered says that a call failed with a status.
func Answered(status int) string { return "the upstream answered " + strconv.Itoa(status) }
