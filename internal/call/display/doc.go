// Package display prepares a call for people. It hides what a rule redacts, and decodes the rest for reading. It leaves
// encoded whatever would be ambiguous or deceptive once decoded. Its results are untrusted text that must be escaped.
//
// A guess by name finds further secrets, and has two uses. The rule [Guessed] hides single values from everyone. A message
// also masks what is too vague for that, such as the rest of a line, and no one may approve from such a message.
package display
