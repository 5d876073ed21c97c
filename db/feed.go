package db

import "countersign/db/feed"

type (
	// Change is [feed.Change].
	Change = feed.Change
	// Topic is [feed.Topic].
	Topic = feed.Topic
	// Subscription is [feed.Subscription].
	Subscription = feed.Subscription
	// News is [feed.News].
	News = feed.News
	// Mark is [feed.Mark].
	Mark = feed.Mark
	// Written is [feed.Written].
	Written = feed.Written
)

// ErrNoHistory is [feed.ErrNoHistory].
var ErrNoHistory = feed.ErrNoHistory
