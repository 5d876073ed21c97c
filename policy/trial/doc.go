// Package trial simulates a ticket in memory, for fixtures and backtests.
package trial
