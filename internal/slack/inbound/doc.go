// Package inbound verifies and parses the requests that Slack sends: interactions, slash commands and events.
package inbound
