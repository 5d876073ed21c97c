package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
)

// FollowAudit returns the matching events after a cursor, in the order of the audit log, and the cursor to continue from.
// The empty cursor is the log's start. A reader that stores each cursor after it has handled the events misses none.
// At the end of the log, next is the same in two calls. f.OldestFirst is ignored.
func (c *Client) FollowAudit(ctx context.Context, f AuditFilter, cursor string) (events []AuditEvent, next string, err error) {
	query := f.query()
	query.Del("order")
	query.Set("cursor", cmp.Or(cursor, "start"))
	r := request{method: http.MethodGet, path: auditPath + "?" + query.Encode(), safe: true}
	res, err := c.do(ctx, r)
	if err != nil {
		return nil, "", err
	}
	var page struct {
		Items []json.RawMessage `json:"items"`
		Next  string            `json:"next_cursor"`
	}
	if err = json.Unmarshal(res.body, &page); err == nil && page.Next == "" {
		err = errors.New("it has no next_cursor")
	}
	events = make([]AuditEvent, len(page.Items))
	for i, raw := range page.Items {
		events[i].Raw = raw
		err = errors.Join(err, json.Unmarshal(raw, &events[i]))
	}
	if err != nil {
		return nil, "", r.explain(fmt.Errorf("the response is not a page of the log: %w", err))
	}
	return events, page.Next, nil
}
