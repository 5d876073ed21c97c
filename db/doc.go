// Package db stores tickets in Postgres and is their only writer.
//
// Store.Submit opens a ticket and Store.Advance changes one. Each commits the new state, its audit
// events and its jobs in one transaction.
//
// This package only composes the packages under db/internal and exports their public names. The
// code and its documentation are there:
//
//   - [tickets]: Submit, Advance and ticket queries. Start here.
//   - [execution]: claims of calls, limits, holds, the kill switch, heartbeats and receipts.
//   - [callbacks]: deliveries, attempts and endpoints.
//   - [slackstate]: cards, posts and the other Slack tables.
//   - [faults]: what is known about the failures of each upstream.
//   - [incidents]: the list of what needs an operator, and its announcements.
//   - [auditlog]: the Merkle log, checkpoints and service events.
//   - [feed]: change notifications and the event stream.
//   - [retention]: shredding and deletion.
//   - [accounts]: the register of accounts.
//   - [sessions]: console sessions, passkeys, Slack links and absences.
//   - [keys]: keys in use and re-encryption.
//   - [reports]: the audit export, figures and recorded calls.
//   - [encryption]: the encryption of a ticket's data.
//   - [pg]: pools, the watchdog, the standby and migrations.
package db
