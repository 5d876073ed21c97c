package tickets

import "context"

type afterCommitKey struct{}

// withAfterCommit returns the context to use inside a transaction. The owner of the transaction calls
// committed after a successful commit, and never otherwise.
func withAfterCommit(ctx context.Context) (_ context.Context, committed func()) {
	var callbacks []func()
	return context.WithValue(ctx, afterCommitKey{}, &callbacks), func() {
		for _, f := range callbacks {
			f()
		}
	}
}

// AfterCommit has f called after the transaction of ctx has committed. f must not block. It returns false, and f is never
// called, if ctx is not that of a transaction on tickets.
func AfterCommit(ctx context.Context, f func()) bool {
	callbacks, ok := ctx.Value(afterCommitKey{}).(*[]func())
	if ok {
		*callbacks = append(*callbacks, f)
	}
	return ok
}
