// Package urlpath parses the path templates of rules and matches request paths against them. It
// rejects paths that servers could read in different ways.
package urlpath
