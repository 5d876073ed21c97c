// Package emulator is a Slack workspace on the loopback interface. It serves the Web API, and sends signed
// interactions, events and slash commands over HTTP or Socket Mode. A page at "/" shows the cards and their buttons.
//
// It is written from Slack's documentation and shares no code with our client, so that the two cannot share a mistake.
// It is strict about Block Kit limits, message visibility, trigger ids, acknowledgement deadlines, the uses of a
// response_url, and token scopes.
//
// Each user action is a method of [Server] (Click, SubmitView, CloseView, OpenHome, Slash, Post, Reply) and a JSON
// endpoint under /_emulator/. [Snapshot] has all that a user can see. Every change wakes [Server.Wait], so tests never
// sleep. Edits of users, channels and user groups send their events, and [Server.Fire] sends any other. [Fault] injects
// failures, [Limits] turns rate limits on, and a manual [Clock] skips time.
//
// # Files
//
// The workspace: config.go, server.go, clock.go. A Web API call: call.go, tokens.go, limits.go. The methods: chat.go,
// history.go, conversations.go, directory.go, view.go, home.go. Block Kit: check.go, blocks.go, richtext.go. Requests
// to the app: deliver.go, interact.go, submit.go, slash.go, events.go, change_events.go, socket.go, frames.go. What users
// see: render.go, mrkdwn.go, notify.go, snapshot.go. The JSON endpoints: driver.go, admin.go.
//
// # The page
//
// The page reads GET /_emulator/state, a [Snapshot], and long-polls GET /_emulator/wait?since=SEQ. The state has the
// channels with their messages, ephemerals, modals (views), notifications and warnings. It also has homes (a [View] for
// each user with a Home tab, whose buttons work with POST /_emulator/click and view_id), bot_name, commands (empty if
// any is accepted), socket_mode, sockets, limits and now_ms. POST /_emulator/home {user} opens the Home tab, and POST
// /_emulator/commands {user, channel, command, text} types a command. Both return a [Seen]. README.md lists every
// endpoint.
//
// This package is meant for reuse in other programs.
package emulator
