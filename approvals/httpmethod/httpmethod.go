// Package httpmethod says whether an HTTP method reads.
//
// A ticket's record depends only on that. Whether a call is known to change nothing is another question, which
// policy.Config.Reads answers: a POST can be a query, and a GET can have an effect.
package httpmethod

// ReadsSQL lists the methods of [Reads] for SQL's IN. The function ended_in_doubt has the same list.
const ReadsSQL = `('GET', 'HEAD', 'OPTIONS')`

// Reads reports whether a method reads.
func Reads(method string) bool { return method == "GET" || method == "HEAD" || method == "OPTIONS" }
