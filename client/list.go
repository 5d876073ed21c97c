package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Filter selects tickets. The zero Filter matches all visible tickets.
type Filter struct {
	// States matches tickets in any of these states. Empty matches all.
	States []State
	// CreatedAfter and CreatedBefore limit the submit time. Zero means no limit.
	CreatedAfter, CreatedBefore time.Time
	// Caller matches one caller's tickets. It is for people who can see several callers.
	Caller string
	// Rule and Upstream match the tickets of one rule or one upstream.
	Rule, Upstream string
	// Person matches the tickets that a person decided, or that were submitted on their behalf.
	Person string
	// Path matches the calls whose path contains this text, in any case.
	Path string
	// Search matches the tickets that contain each of its words in their summary, justification, path, query or metadata.
	Search string
	// Report matches the tickets whose report has exactly this value.
	Report string
	// Metadata is a key, a colon and a value, such as "invoice:12". It matches the tickets with exactly that pair.
	Metadata string
	// TookEffect matches the finished tickets with any of these effects. Empty matches all tickets.
	TookEffect []Effect
	// Mine matches the tickets that the authenticated person can decide on now. It is for people only.
	Mine bool
	// PageSize is the number of tickets per request, at most 200. Zero means the server's default.
	PageSize int
}

func (f Filter) query() url.Values {
	q := make(url.Values)
	for _, s := range f.States {
		q.Add("state", string(s))
	}
	for name, at := range map[string]time.Time{"created_after": f.CreatedAfter, "created_before": f.CreatedBefore} {
		if !at.IsZero() {
			q.Set(name, at.UTC().Format(time.RFC3339Nano))
		}
	}
	var effects []string
	for _, e := range f.TookEffect {
		effects = append(effects, string(e))
	}
	for name, text := range map[string]string{
		"caller": f.Caller, "rule": f.Rule, "upstream": f.Upstream, "person": f.Person, "path": f.Path, "q": f.Search,
		"report": f.Report, "metadata": f.Metadata, "took_effect": strings.Join(effects, ","),
	} {
		if text != "" {
			q.Set(name, text)
		}
	}
	if f.Mine {
		q.Set("waiting_for", "me")
	}
	if f.PageSize > 0 {
		q.Set("page_size", strconv.Itoa(f.PageSize))
	}
	return q
}

// Tickets iterates over tickets, newest first, and fetches pages as needed. Listed tickets omit details such as
// decisions. The iteration stops after an error.
func (c *Client) Tickets(ctx context.Context, f Filter) iter.Seq2[Ticket, error] {
	return pages(ctx, c, "/v1/tickets", f.query(), parseTicket)
}

// ExportTickets streams all matching tickets to w as CSV. It needs a person's key, and Mine must not be set. After an error
// the output is incomplete.
func (c *Client) ExportTickets(ctx context.Context, f Filter, w io.Writer) error {
	f.PageSize = 0
	return c.exportCSV(ctx, "/v1/tickets?"+f.query().Encode(), w)
}

// pages goes through a list of pages.
func pages[T any](ctx context.Context, c *Client, path string, query url.Values, parse func([]byte) (T, error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var none T
		query := maps.Clone(query) // each iteration starts at the first page
		for {
			items, next, err := c.page(ctx, path, query)
			if err != nil {
				yield(none, err)
				return
			}
			for _, raw := range items {
				item, err := parse(raw)
				if err != nil {
					err = fmt.Errorf("GET %s: an item of the list cannot be read: %w", path, err)
				}
				if !yield(item, err) || err != nil {
					return
				}
			}
			if next == "" {
				return
			}
			query.Set("page_token", next)
		}
	}
}

func (c *Client) page(ctx context.Context, path string, query url.Values) ([]json.RawMessage, string, error) {
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	r := request{method: http.MethodGet, path: path, safe: true}
	res, err := c.do(ctx, r)
	if err != nil {
		return nil, "", err
	}
	var page struct {
		Items []json.RawMessage `json:"items"`
		Next  string            `json:"next_page_token"`
	}
	if err := json.Unmarshal(res.body, &page); err != nil {
		return nil, "", r.explain(fmt.Errorf("the response is not a list: %w", err))
	}
	return page.Items, page.Next, nil
}
