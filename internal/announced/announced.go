// Package announced has what the store reads for an announcement, which tells a channel of the calls under a rule.
package announced

// Calls are the calls of one announcement after its first.
type Calls struct {
	// Others counts them. NoEffect and InDoubt count the finished ones by took_effect. A denied call is neither.
	Others, NoEffect, InDoubt int
	// Various has the ids of some that differ as much as possible, the most important first.
	Various []string
	// Recent is set if any call, even the first, was announced in the last hour.
	Recent bool
}
