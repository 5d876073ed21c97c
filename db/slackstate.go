package db

import "countersign/db/slackstate"

type (
	// CardKind is [slackstate.CardKind].
	CardKind = slackstate.CardKind
	// Card is [slackstate.Card].
	Card = slackstate.Card
	// NewCard is [slackstate.NewCard].
	NewCard = slackstate.NewCard
	// BatchCard is [slackstate.BatchCard].
	BatchCard = slackstate.BatchCard
	// Place is [slackstate.Place].
	Place = slackstate.Place
	// SlackFacts is [slackstate.SlackFacts].
	SlackFacts = slackstate.SlackFacts
	// SlackFact is [slackstate.SlackFact].
	SlackFact = slackstate.SlackFact
	// Home is [slackstate.Home].
	Home = slackstate.Home
	// Inbound is [slackstate.Inbound].
	Inbound = slackstate.Inbound
	// SenderStatus is [slackstate.SenderStatus].
	SenderStatus = slackstate.SenderStatus
	// PostKind is [slackstate.PostKind].
	PostKind = slackstate.PostKind
	// PostState is [slackstate.PostState].
	PostState = slackstate.PostState
	// Post is [slackstate.Post].
	Post = slackstate.Post
	// Owed is [slackstate.Owed].
	Owed = slackstate.Owed
	// Shown is [slackstate.Shown].
	Shown = slackstate.Shown
	// Review is [slackstate.Review].
	Review = slackstate.Review
	// Notified is [slackstate.Notified].
	Notified = slackstate.Notified
	// SlackTokens is [slackstate.SlackTokens].
	SlackTokens = slackstate.SlackTokens
)

// These constants are documented in package [slackstate].
const (
	CardStage        = slackstate.CardStage
	CardAnswer       = slackstate.CardAnswer
	CardPersonal     = slackstate.CardPersonal
	SlackUsers       = slackstate.SlackUsers
	SlackGroups      = slackstate.SlackGroups
	SlackChannels    = slackstate.SlackChannels
	PostCard         = slackstate.PostCard
	PostNote         = slackstate.PostNote
	PostAnnouncement = slackstate.PostAnnouncement
	PostQuestion     = slackstate.PostQuestion
	PostOutcome      = slackstate.PostOutcome
	PostNotice       = slackstate.PostNotice
	PostQueued       = slackstate.PostQueued
	PostSending      = slackstate.PostSending
	PostUnknown      = slackstate.PostUnknown
	PostSent         = slackstate.PostSent
	PostDead         = slackstate.PostDead
	PostDropped      = slackstate.PostDropped
	Pointless        = slackstate.Pointless
)

// These values are documented in package [slackstate].
var (
	ErrCopies = slackstate.ErrCopies
	ErrTaken  = slackstate.ErrTaken
)

// AnswerPlace calls [slackstate.AnswerPlace].
func AnswerPlace(slackUser string, seq int64) string {
	return slackstate.AnswerPlace(slackUser, seq)
}
