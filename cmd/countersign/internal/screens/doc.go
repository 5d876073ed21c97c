// Package screens has only tests. The main one plays random histories through a running service, and compares everything that
// people and programs are told with its own record and the upstream's. In some histories, two processes have
// different configurations for a while.
//
// ACCOUNTS sets the number of histories, and SEED selects other ones. -run 'TestE2EScreens/history_17$' plays one again.
package screens
