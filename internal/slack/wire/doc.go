// Package wire holds the two types of value that both the client and the parser handle: secrets and ids.
package wire
