// Package execution stores what decides whether a call may be sent: the proof of its ticket,
// upstream and caller limits, restore stops and the kill switch. It also tracks the workers and processes
// that send calls, and makes the receipts.
package execution
