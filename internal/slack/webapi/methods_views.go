package webapi

import (
	"context"
	"errors"
	"fmt"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/slack/render"
)

// maxView bounds a Home tab, in bytes of JSON. [render.LintModal] bounds a modal.
const maxView = 250_000

// OpenView opens a modal, such as [DenyModal], for the user whose click produced triggerID. A trigger works once,
// within 3 s. After that the error is [Permanent], and the user must click again.
func (c *Client) OpenView(ctx context.Context, triggerID string, view slackgo.ModalViewRequest) error {
	return c.modal(ctx, "views.open", triggerID, view, func(ctx context.Context) error {
		_, err := c.api.OpenViewContext(ctx, triggerID, view)
		return err
	})
}

// UpdateView replaces the contents of an open modal (views.update; no scope). hash identifies the view that the user
// acted on. If the view has changed since, the error is [Permanent] with the code hash_conflict. An empty hash skips
// that check. For a closed modal, the error is [Permanent] with the code not_found.
func (c *Client) UpdateView(ctx context.Context, viewID, hash string, view slackgo.ModalViewRequest) error {
	return c.modal(ctx, "views.update", viewID, view, func(ctx context.Context) error {
		_, err := c.api.UpdateViewContext(ctx, view, "", hash, viewID)
		return err
	})
}

// UpdateExternalView is [Client.UpdateView] for the modal that was opened with an external id.
func UpdateExternalView(ctx context.Context, c *Client, externalID string, view slackgo.ModalViewRequest) error {
	return c.modal(ctx, "views.update", externalID, view, func(ctx context.Context) error {
		_, err := c.api.UpdateViewContext(ctx, view, externalID, "", "")
		return err
	})
}

// PushView opens a modal on top of the one in which the user clicked (views.push; no scope).
func (c *Client) PushView(ctx context.Context, triggerID string, view slackgo.ModalViewRequest) error {
	return c.modal(ctx, "views.push", triggerID, view, func(ctx context.Context) error {
		_, err := c.api.PushViewContext(ctx, triggerID, view)
		return err
	})
}

// modal checks a modal and the id of its trigger or view, and then runs call.
func (c *Client) modal(ctx context.Context, method, id string, view slackgo.ModalViewRequest, call func(context.Context) error) error {
	if id == "" {
		return c.failed(ctx, invalidCall(method, errors.New("no trigger or view id")))
	}
	if err := render.LintModal(view); err != nil {
		return c.failed(ctx, invalidCall(method, fmt.Errorf("modal breaks block kit limits: %w", err)))
	}
	return c.do(ctx, method, call)
}

// PublishHome replaces a user's Home tab (views.publish; no scope). It is idempotent.
func (c *Client) PublishHome(ctx context.Context, user string, view slackgo.HomeTabViewRequest) error {
	const method = "views.publish"
	if err := c.checkID(ctx, method, user); err != nil {
		return err
	}
	if n := len(marshal(view)); n > maxView {
		return c.failed(ctx, invalidCall(method, fmt.Errorf("a view of %d bytes, at most %d are allowed", n, maxView)))
	}
	return c.do(ctx, method, func(ctx context.Context) error {
		_, err := c.api.PublishViewContext(ctx, slackgo.PublishViewContextRequest{UserID: user, View: view})
		return err
	})
}
