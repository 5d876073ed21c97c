// Package reports has the read-only queries over many tickets: the audit export, the console's
// figures, the calls for a backtest and the input of the consistency check.
package reports
