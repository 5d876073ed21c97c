package api

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/problem"
)

// CreateLoginLink returns a single-use link to the console.
func (o operations) CreateLoginLink(c echo.Context) error {
	ctx, key := c.Request().Context(), requestKey(c.Request())
	switch {
	case !strings.HasPrefix(key, personPrefix): // a session must not outlive a short-lived token
		return problem.New(problem.NotAPerson, "a login link needs a personal key (csp_…); with a token, log in through your identity provider")
	case o.loginLink == nil:
		return problem.New(problem.Unavailable, "this server has no console")
	}
	hash := sha256.Sum256([]byte(key))
	url, expires, err := o.loginLink(ctx, exchange.Of(ctx).Actor(), hex.EncodeToString(hash[:]))
	if err != nil {
		return fmt.Errorf("create a login link: %w", err)
	}
	return privateResponse(LoginLink{URL: url, ExpiresAt: Timestamp{expires}}).write(c.Response())
}
