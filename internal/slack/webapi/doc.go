// Package webapi calls Slack: the Web API, response URLs, token rotation and Socket Mode connections.
package webapi
