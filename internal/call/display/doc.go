// Package display prepares a call for people. It hides what a rule redacts, and decodes the rest for reading. It leaves
// encoded whatever would be ambiguous or deceptive once decoded. Its results are untrusted text that must be escaped.
package display
