package webapi

import (
	"context"
	"errors"
	"fmt"
	"time"

	"countersign/internal/concurrency/sleep"
)

const (
	// maxWait is the longest rate-limit delay that a command waits for, and maxWaits how often it waits for one call.
	maxWait  = 2 * time.Minute
	maxWaits = 20
	// maxListPages bounds one list, and pageAttempts the attempts at one of its pages.
	maxListPages = 500
	pageAttempts = 3
)

// Await runs call, and repeats it after each rate-limit delay. It is for commands, which can wait. waiting gets a
// line that announces each delay.
func Await[T any](ctx context.Context, waiting func(string), call func() (T, error)) (T, error) {
	for waits := 0; ; waits++ {
		got, err := call()
		failure, ok := errors.AsType[*Error](err)
		if !ok || failure.Class != RateLimited || failure.RetryAfter > maxWait || waits == maxWaits {
			return got, err
		}
		waiting(fmt.Sprintf("Slack rate-limited %s: waiting %s", failure.Method, failure.RetryAfter))
		sleep.For(ctx, failure.RetryAfter)
		if ctx.Err() != nil {
			return got, ctx.Err()
		}
	}
}

// ListAll reads every page of a list with [Await]. Only an empty cursor ends the list, because Slack may return short
// and empty pages. A page that fails temporarily is read again, so that a long list does not start over.
func ListAll[T any](ctx context.Context, waiting func(string), page func(cursor string) (items []T, next string, err error)) ([]T, error) {
	var all []T
	cursor, failures := "", 0
	for range maxListPages {
		next, err := Await(ctx, waiting, func() (string, error) {
			items, next, err := page(cursor)
			all = append(all, items...)
			return next, err
		})
		if err != nil {
			failures++
			failure, ok := errors.AsType[*Error](err)
			if !ok || failure.Class != Retryable || failures == pageAttempts {
				return nil, err
			}
			continue
		}
		if next == "" {
			return all, nil
		}
		cursor, failures = next, 0
	}
	return nil, fmt.Errorf("the list fills more than %d pages", maxListPages)
}
