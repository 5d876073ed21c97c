package db

import "countersign/db/sessions"

type (
	// Passkey is [sessions.Passkey].
	Passkey = sessions.Passkey
	// PasskeyEntry is [sessions.PasskeyEntry].
	PasskeyEntry = sessions.PasskeyEntry
	// Session is [sessions.Session].
	Session = sessions.Session
	// SlackAccount is [sessions.SlackAccount].
	SlackAccount = sessions.SlackAccount
	// SlackLink is [sessions.SlackLink].
	SlackLink = sessions.SlackLink
)
