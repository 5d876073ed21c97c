// Package crashpoint marks the places where crash tests kill the process.
//
// This package is not meant for reuse. Its released names stay.
package crashpoint
