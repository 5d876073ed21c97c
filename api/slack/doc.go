// Package slack handles inbound Slack requests: clicks, modals, slash commands and events, over HTTP or Socket Mode.
//
// A [Desk] verifies the signature over the raw bytes and parses the request. It stores the request
// ([db.Store.TakeInbound]), so that an accepted request cannot be lost. It then applies the request and marks it as
// done in one transaction ([db.Store.AdvanceInbound]), so that it is never applied twice. Slack is acknowledged within
// 2.5 seconds. If a request takes longer, [Desk.Work] finishes it later, in any process.
//
// The handler trusts only the user id, the location, the action and the opaque handle of a request. It reads the
// handle's card from the database, and checks the user against Slack data that is at most 30 s old. If Slack is slow or
// down, it tries again for about five minutes. Then it refuses the request, tells the user and records the refusal.
// Only a denial or a stop does not wait: it counts on the last known data.
package slack
