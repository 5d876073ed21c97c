package pg

import (
	"crypto/rand"
	"encoding/hex"
	"time"
)

// RandomID returns 128 random bits in hex, for the id of a row.
func RandomID() string {
	var b [16]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

// UTC returns t in UTC, or the zero time for NULL.
func UTC(t *time.Time) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.UTC()
}

// Null maps the zero time to NULL.
func Null(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}

// NullText maps the empty string to NULL.
func NullText(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// List maps a nil slice to an empty array, because nil would be NULL.
func List(s []string) []string {
	if s == nil {
		return []string{}
	}
	return s
}
