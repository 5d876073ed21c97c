// Package sessions stores how people prove who they are: console sessions, passkeys and linked
// Slack accounts.
package sessions
