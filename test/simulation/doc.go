// Package simulation has only tests. make simulate runs two real processes on Postgres, before an upstream that keeps its own
// ledger. A seed draws the configuration, the clients, the people's actions and the faults. At the end, the oracle compares
// what happened at the upstream with what was approved, and with what every output says.
//
// A seed fixes the choices, but not the timing. The oracle therefore accepts every honest outcome, such as a doubt after a
// kill.
//
// Read simulation_test.go first. Each rule of the oracle has a file oracle_*_test.go. To draw a new setting, add it to
// configuration_test.go; settings_test.go fails until you do.
package simulation
