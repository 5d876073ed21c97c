// Package crashpoint marks the places where crash tests kill the process.
package crashpoint
