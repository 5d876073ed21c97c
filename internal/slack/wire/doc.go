// Package wire holds the values that Slack's client shares with code that does not import it: secrets, ids and error codes.
package wire
