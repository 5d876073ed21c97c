// Package db stores tickets in Postgres and is their only writer.
//
// Store.Submit opens a ticket and Store.Advance changes one. Each commits the new state, its audit
// events and its jobs in one transaction.
//
// [Store] only composes the stores of these packages, which have the code and the types:
//
//   - [tickets]: Submit, Advance, budgets and ticket queries. Start here.
//   - [execution]: claims of calls, limits, holds, the kill switch, heartbeats and receipts.
//   - [callbacks]: deliveries, attempts and endpoints.
//   - [slackstate]: cards, posts and the other Slack tables.
//   - [incidents]: the list of what needs an operator, and its announcements.
//   - [auditlog]: the Merkle log, checkpoints and service events.
//   - [feed]: change notifications and the event stream.
//   - [retention]: shredding and deletion.
//   - [accounts]: the register of accounts.
//   - [sessions]: console sessions, passkeys, Slack links and absences.
//   - [keys]: keys in use and re-encryption.
//   - [reports]: the audit export, figures and recorded calls.
//
// Those stores share these packages:
//
//   - [pg]: pools, the watchdog, the standby and migrations.
//   - durable: connections that return only what a synchronous standby has.
//   - encryption: the encryption of a ticket's data.
//   - faults: what is known about the failures of each upstream.
//   - reservations: the values that a rule with unique has reserved.
//   - riversql: the SQL on River's tables.
//
// These read through the store, or work without one:
//
//   - reader: what a screen shows beside a ticket.
//   - history: the configuration over time.
//   - invariants: the checks of doctor --deep.
//   - pgadmin: connection strings, logins and privileges.
//   - embedded: the Postgres that the program runs itself.
//   - dbtest: databases and fixtures for tests.
package db
