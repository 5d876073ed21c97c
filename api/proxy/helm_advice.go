package proxy

import (
	"errors"
	"net/http"
	"strings"

	"countersign/api/problem"
)

const helmAdvice = ". If Helm has already recorded this release, it is now pending or failed, and running Helm again may fail: " +
	"first use helm rollback, or helm uninstall after a first install"

// withHelmAdvice adds to the error for a call that still waits, if its client is Helm. Helm gives up in the middle of a
// release, and its reads look like any other program's.
func withHelmAdvice(r *http.Request, stillWaiting error) error {
	if f, ok := errors.AsType[*problem.Error](stillWaiting); ok && strings.HasPrefix(r.UserAgent(), "Helm/") {
		f.Detail += helmAdvice
	}
	return stillWaiting
}
