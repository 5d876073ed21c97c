// Package backtest replays recorded calls against a candidate policy and reports what would change.
package backtest
