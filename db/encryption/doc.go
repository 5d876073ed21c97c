// Package encryption encrypts the stored data of a ticket with that ticket's key, and binds each
// ciphertext to its row.
package encryption
