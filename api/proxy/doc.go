// Package proxy serves /proxy. It reads a raw HTTP request as a call, hands it to the gate, and writes the upstream's
// response or an error in the upstream's format.
//
// A request is held, unless its client asks for a ticket. [Handler.Serve] has the whole flow:
//
//  1. The host or the path selects the upstream (route.go). That comes before authentication, because the upstream's
//     preset says where the key is.
//  2. The request becomes a call, and gets a plan (request.go).
//  3. Package gate opens a ticket or joins an earlier one, and waits for the decision.
//  4. The request sends the call itself, with Executor.Direct.
//  5. The client gets the stream (relay.go), the stored response (stored.go), or an error in its API's
//     format (preset_errors.go).
//
// A read under "record: access" has no ticket. access_record.go hands it to package execute.
package proxy
