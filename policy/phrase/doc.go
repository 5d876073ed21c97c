// Package phrase formats names and lists for messages, and suggests corrections for misspelled names.
package phrase
