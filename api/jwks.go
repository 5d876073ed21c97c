package api

import (
	"net/http"

	"github.com/labstack/echo/v4"
)

// Jwks serves the public keys that verify callback signatures. Clients may cache them for a few minutes.
func (o operations) Jwks(c echo.Context) error {
	set := []byte(`{"keys":[]}`)
	if o.keySet != nil {
		set = o.keySet()
	}
	c.Response().Header().Set("Cache-Control", "public, max-age=300")
	return c.Blob(http.StatusOK, "application/json", set)
}
