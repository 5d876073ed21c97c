// Package embedded runs a private Postgres for installations without a DATABASE_URL.
//
// Postgres refuses to run as root, and outlives the process that started it. One child process solves both problems.
// Start runs the current executable again, with no secrets in its environment. If the parent is root, the child runs as
// the user postgres, or else nobody. The child starts the server, writes its URL as one line of JSON, and waits for its
// standard input to close. That happens when the parent calls Stop or dies, even by SIGKILL, so a crash never leaves a
// server running.
//
// A program that calls Start must therefore call RunChildIfAsked first thing in main, and in TestMain.
//
// # On disk
//
//	<dir>/lock              held by the parent while it uses the directory
//	<dir>/pg15/             one directory per major version, owned by the account the server runs as
//	<dir>/pg15/data/        the data; appears complete or not at all, and is never wiped
//	<dir>/pg15/password     the superuser's password, mode 0600
//	<dir>/pg15/log/         the server's log, one file per weekday, overwritten a week later
//	<dir>/pg15/run/         the Unix socket
//	<dir>/cache/            downloaded binaries, when there was nothing else
//
// The directory itself stays owned by root, so that the server's account cannot replace a file that root opens.
//
// # Supervision
//
// The child ignores the signals of the terminal and of a service manager: it exits with its parent, after the parent
// has finished its last transaction. Under systemd use KillMode=mixed, since the default also signals Postgres itself.
package embedded
