package api

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/db/callbacks"
)

// ListCallbackEndpoints lists the endpoints that the client may see.
func (o operations) ListCallbackEndpoints(c echo.Context, p ListCallbackEndpointsParams) error {
	ctx, x := requestOf(c)
	var f callbacks.EndpointFilter
	switch p.Disabled {
	case "", "false":
	case "true":
		f.Disabled = true
	default:
		return problem.BadParameter("disabled", "disabled must be true or false")
	}
	s, err := o.newPager(ctx, x, p.PageSize, p.PageToken, fmt.Sprintf("endpoints %q %t", p.Caller, f.Disabled))
	if err != nil {
		return err
	}
	caller, none := callerFilter(x, p.Caller)
	f.Caller = caller
	out := CallbackEndpointList{Items: []CallbackEndpoint{}}
	if none {
		return privateResponse(out).write(c.Response())
	}
	found, next, err := readPage(s, func(after string, limit int) ([]callbacks.Endpoint, error) {
		f.After, f.Limit = after, limit
		return o.store.Endpoints(ctx, f)
	}, func(e callbacks.Endpoint) (id, caller string) { return e.ID, e.Caller })
	if err != nil {
		return fmt.Errorf("list endpoints: %w", err)
	}
	for _, e := range found {
		out.Items = append(out.Items, o.showEndpoint(x, e))
	}
	out.NextPageToken, err = o.nextPageToken(ctx, s, next)
	if err != nil {
		return err
	}
	return privateResponse(out).write(c.Response())
}

// callerFilter returns the caller to filter a list by, or "" for no filter. None means that the client may see nothing
// of the wanted caller.
func callerFilter(x *exchange.Exchange, wanted string) (caller string, none bool) {
	if x.Person.Name == "" {
		return x.Caller.Name, wanted != "" && wanted != x.Caller.Name || x.Caller.Name == ""
	}
	return wanted, wanted != "" && !seesCaller(x, wanted)
}

// pager describes one page of a list of endpoints, deliveries or audit events.
type pager struct {
	x     *exchange.Exchange
	limit int
	after string // the last id of the previous page
	// bound is the client and the filters. A page token is valid only for the same value.
	bound string
}

func (o operations) newPager(ctx context.Context, x *exchange.Exchange, size, token, filters string) (pager, error) {
	s := pager{x: x, bound: x.Principal() + " " + filters}
	var err error
	if s.limit, err = parsePage(size); err != nil {
		return s, err
	}
	if token != "" {
		s.after, err = o.openPageToken(ctx, s, token)
	}
	return s, err
}

// readPage returns the items of a page that the client may see, and the id after which the next page starts, or "". It
// scans at most maxScan items.
func readPage[T any](s pager, read func(after string, limit int) ([]T, error), name func(T) (id, caller string)) (out []T, next string, err error) {
	after, size := s.after, s.limit+1 // the extra row shows whether there is a next page
	if s.x.Person.Name != "" && !s.x.SeesAll() {
		size = maxPage
	}
	for scanned := 0; scanned < maxScan; scanned += size {
		page, err := read(after, size)
		if err != nil {
			return nil, "", err
		}
		for _, one := range page {
			if len(out) == s.limit {
				return out, after, nil
			}
			id, caller := name(one)
			if after = id; seesCaller(s.x, caller) {
				out = append(out, one)
			}
		}
		if len(page) < size {
			return out, "", nil
		}
	}
	return out, after, nil
}

// listTokenVersion distinguishes these page tokens from those of the ticket list.
const listTokenVersion = 2

// nextPageToken returns the token for the page after id, or "" at the end of the list.
func (o operations) nextPageToken(ctx context.Context, s pager, id string) (string, error) {
	if id == "" {
		return "", nil
	}
	body := append([]byte{listTokenVersion}, id...)
	mac, err := o.tokens.listMAC(ctx, s, body)
	if err != nil {
		return "", err
	}
	return base64.RawURLEncoding.EncodeToString(append(body, mac...)), nil
}

// openPageToken verifies that a token was made for the same list, and returns its id.
func (o operations) openPageToken(ctx context.Context, s pager, token string) (string, error) {
	raw, err := base64.RawURLEncoding.Strict().DecodeString(token)
	if err != nil || len(raw) <= 1+tokenMACSize || len(raw) > 256 {
		return "", badToken()
	}
	body, got := raw[:len(raw)-tokenMACSize], raw[len(raw)-tokenMACSize:]
	want, err := o.tokens.listMAC(ctx, s, body)
	if err != nil {
		return "", err
	}
	if !hmac.Equal(got, want) || body[0] != listTokenVersion {
		return "", badToken()
	}
	return string(body[1:]), nil
}

func (p *pageTokens) listMAC(ctx context.Context, s pager, body []byte) ([]byte, error) {
	key, err := p.load(ctx)
	if err != nil {
		return nil, fmt.Errorf("load the secret for page tokens: %w", err)
	}
	h := hmac.New(sha256.New, key)
	_, _ = fmt.Fprintf(h, "%q %s", s.bound, body)
	return h.Sum(nil)[:tokenMACSize], nil
}
