package directory

import (
	"context"
	"time"

	"countersign/db"
	"countersign/db/slackstate"
	"countersign/internal/slack/webapi"
)

// TokenStore stores an app's rotating tokens in the database, for [webapi.NewTokens].
func TokenStore(store *db.Store) webapi.TokenStore { return tokenStore{store} }

type tokenStore struct{ store *db.Store }

// SlackTokens implements [webapi.TokenStore].
func (s tokenStore) SlackTokens(ctx context.Context, app string) (webapi.SealedTokens, error) {
	t, _, err := s.store.SlackTokens(ctx, app)
	return webapi.SealedTokens(t), err
}

// PutSlackTokens implements [webapi.TokenStore].
func (s tokenStore) PutSlackTokens(ctx context.Context, app string, t webapi.SealedTokens, before []byte) (bool, error) {
	return s.store.PutSlackTokens(ctx, app, slackstate.SlackTokens(t), before)
}

// HoldLease implements [webapi.TokenStore].
func (s tokenStore) HoldLease(ctx context.Context, task, holder string, lease time.Duration) (bool, error) {
	return s.store.HoldLease(ctx, task, holder, lease)
}

// LeaveLease implements [webapi.TokenStore].
func (s tokenStore) LeaveLease(ctx context.Context, task, holder string) error {
	return s.store.LeaveLease(ctx, task, holder)
}
