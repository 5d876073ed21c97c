package webapi

import (
	"context"
	"errors"
	"fmt"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/slack/render"
)

// maxView bounds a view, in bytes of JSON.
const maxView = 250_000

// UpdateView replaces the contents of an open modal (views.update; no scope). hash identifies the view that the user
// acted on. If the view has changed since, the error is [Permanent] with the code hash_conflict. An empty hash skips
// that check. For a closed modal, the error is [Permanent] with the code not_found.
func (c *Client) UpdateView(ctx context.Context, viewID, hash string, view slackgo.ModalViewRequest) error {
	const method = "views.update"
	if viewID == "" {
		return c.failed(ctx, invalidCall(method, errors.New("no view")))
	}
	if err := render.LintModal(view); err != nil {
		return c.failed(ctx, invalidCall(method, fmt.Errorf("modal breaks block kit limits: %w", err)))
	}
	args := map[string]any{"view_id": viewID, "view": view}
	if hash != "" {
		args["hash"] = hash
	}
	return c.view(ctx, method, args, view)
}

// UpdateExternalView is [Client.UpdateView] for the modal that was opened with an external id.
func UpdateExternalView(ctx context.Context, c *Client, externalID string, view slackgo.ModalViewRequest) error {
	const method = "views.update"
	if err := render.LintModal(view); err != nil {
		return c.failed(ctx, invalidCall(method, fmt.Errorf("modal breaks block kit limits: %w", err)))
	}
	return c.view(ctx, method, map[string]any{"external_id": externalID, "view": view}, view)
}

// PushView opens a modal on top of the one in which the user clicked (views.push; no scope).
func (c *Client) PushView(ctx context.Context, triggerID string, view slackgo.ModalViewRequest) error {
	const method = "views.push"
	if err := render.LintModal(view); err != nil {
		return c.failed(ctx, invalidCall(method, fmt.Errorf("modal breaks block kit limits: %w", err)))
	}
	return c.view(ctx, method, map[string]any{"trigger_id": triggerID, "view": view}, view)
}

// PublishHome replaces a user's Home tab (views.publish; no scope). It is idempotent.
func (c *Client) PublishHome(ctx context.Context, user string, view slackgo.HomeTabViewRequest) error {
	const method = "views.publish"
	if err := c.checkID(ctx, method, user); err != nil {
		return err
	}
	return c.view(ctx, method, map[string]any{"user_id": user, "view": view}, view)
}

func (c *Client) view(ctx context.Context, method string, args map[string]any, view any) error {
	if n := len(marshal(view)); n > maxView {
		return c.failed(ctx, invalidCall(method, fmt.Errorf("a view of %d bytes, at most %d are allowed", n, maxView)))
	}
	var got struct{ envelope }
	return c.callJSON(ctx, method, args, &got)
}
