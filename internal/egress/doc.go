// Package egress makes the service's outbound HTTP requests. No other package of the service builds an http.Client.
//
// It has three entry points:
//
//   - [Executor] sends an approved call to a configured upstream, once, and reports the outcome: answered,
//     provably not sent, or unknown.
//   - [Deliverer] makes one signed callback attempt to a URL that a caller chose, or asks that URL whether it
//     wants callbacks.
//   - [NewClient] and [SlackClient] give other packages a client that is restricted to fixed hosts.
//
// All three apply the same destination [Policy]. It checks the IP address after name resolution, on every
// connection attempt, so neither DNS rebinding nor an unusual address format can bypass it. None of them follows
// redirects, uses a proxy from the environment, or lets the transport decompress a response. With a configured
// proxy the check is the same, and the proxy is asked for the address that was checked.
package egress
