// Package aftercommit lets code inside a transaction run a function once that transaction has committed.
package aftercommit

import "context"

type contextKey struct{}

// Begin returns the context to use inside a transaction. The owner of the transaction calls
// committed after a successful commit, and never otherwise.
func Begin(ctx context.Context) (_ context.Context, committed func()) {
	var callbacks []func()
	return context.WithValue(ctx, contextKey{}, &callbacks), func() {
		for _, f := range callbacks {
			f()
		}
	}
}

// Register has f called after the commit. f must not block. Register returns false, and f is never
// called, if ctx does not come from Begin.
func Register(ctx context.Context, f func()) bool {
	callbacks, ok := ctx.Value(contextKey{}).(*[]func())
	if ok {
		*callbacks = append(*callbacks, f)
	}
	return ok
}
