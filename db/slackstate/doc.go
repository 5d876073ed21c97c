// Package slackstate stores the state of the Slack integration: cards, queued posts, inbound
// interactions, App Home views, leases and tokens. It never calls Slack.
package slackstate
