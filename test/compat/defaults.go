package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
)

// useDefaults uses what 0.12.0 added, and returns the checks for after an upgrade.
func (in *installation) useDefaults(ctx context.Context) ([]dataCheck, error) {
	const refund = "POST /refunds"
	if _, err := in.pass(ctx, refund); err != nil {
		return nil, err
	}
	waiting, err := in.open(ctx, refund, callBody, "pending")
	if err != nil {
		return nil, err
	}
	return []dataCheck{{"a copy that asks, with a default callback", func(ctx context.Context) error {
		decision := fmt.Sprintf(`{"verdict": "approve", "digest": %q}`, waiting.Digest)
		if err := in.postAs(ctx, in.secrets.personKey, "/v1/tickets/"+waiting.ID+"/decisions", decision, http.StatusOK, new(any)); err != nil {
			return err
		}
		if err := in.waitForEnd(ctx, waiting.ID, "succeeded"); err != nil {
			return err
		}
		_, err := in.open(ctx, refund, callBody, "pending")
		return err
	}}}, nil
}

// checkMetadata finds a ticket of the release by its metadata.
func (u *upgrade) checkMetadata(ctx context.Context) error {
	var page struct{ Items []ticket }
	if err := u.get(ctx, "/v1/tickets?metadata=case:991&page_size=100", &page); err != nil {
		return err
	}
	if id := u.ids["approved"]; !slices.ContainsFunc(page.Items, func(t ticket) bool { return t.ID == id }) {
		return fmt.Errorf("the list lacks %s", id)
	}
	return nil
}
