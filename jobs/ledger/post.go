package ledger

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// Post publishes checkpoints to an HTTP server. It posts each note as text/plain, and any 2xx means success.
type Post struct {
	url  string
	http interface {
		Do(req *http.Request) (*http.Response, error)
	}
}

// NewPost returns a Post. client must enforce its own timeout.
func NewPost(url string, client interface {
	Do(req *http.Request) (*http.Response, error)
},
) *Post {
	return &Post{url: url, http: client}
}

// Name identifies the URL in the record of publications.
func (p *Post) Name() string { return "url " + p.url }

// Publish posts a checkpoint.
func (p *Post) Publish(ctx context.Context, note string) (bool, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.url, strings.NewReader(note))
	if err != nil {
		return false, fmt.Errorf("post a checkpoint: %w", err)
	}
	req.Header.Set("Content-Type", "text/plain; charset=utf-8")
	resp, err := p.http.Do(req)
	if err != nil {
		return false, fmt.Errorf("post a checkpoint: %w", err)
	}
	defer resp.Body.Close() //nolint:errcheck // the body is not needed
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 4096))
	if resp.StatusCode/100 != 2 {
		return false, fmt.Errorf("post a checkpoint: the response was %s", resp.Status)
	}
	return true, nil
}
