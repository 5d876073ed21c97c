package api

import (
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"

	"countersign/api/proxy"
)

// headAsGet serves HEAD like GET; net/http omits the body. The exceptions are the proxy, where HEAD is a call, and
// streams, which would never end.
func headAsGet(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodHead && !strings.HasPrefix(r.URL.Path, proxy.Prefix) && !prefersStream(r.Header.Get("Accept")) {
			r = r.WithContext(r.Context()) // copy it: net/http must still see HEAD
			r.Method = http.MethodGet
		}
		next.ServeHTTP(w, r)
	})
}

// allowHead adds HEAD to an Allow header that lists GET.
func allowHead(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		res := c.Response()
		res.Before(func() {
			if allow := res.Header().Get("Allow"); strings.Contains(allow, "GET") && !strings.Contains(allow, "HEAD") {
				res.Header().Set("Allow", strings.Replace(allow, "GET", "GET, HEAD", 1))
			}
		})
		return next(c)
	}
}
