// Package callbacks stores callback deliveries, their attempts and the health of their endpoints.
// It never sends a callback.
package callbacks
