// Package keys records which encryption and signing keys are in use, and re-encrypts stored data
// after a key rotation.
package keys
