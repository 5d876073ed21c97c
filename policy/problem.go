package policy

import "countersign/policy/yamlfile"

// Problem is one mistake in a configuration or fixture. Its String method formats it for a
// terminal. Its fields are:
//   - File: the path as it was given.
//   - Line, Column: counted from 1, in characters. Line is 0 for a whole file or directory.
//   - Message: what is wrong.
//   - Hint: what to do about it, or "".
//   - Excerpt: the line with a caret under the column and with secrets masked, or "".
type Problem = yamlfile.Problem

// Problems is a slice of [Problem], ordered by position. It is an error that prints every problem
// with its excerpt. It never contains a secret.
type Problems = yamlfile.Problems
