openapi: 3.1.0
info:
  title: Countersign
  version: "1"
  summary: Human approval in front of privileged HTTP calls.
  description: |
    Countersign is a gate in front of privileged APIs. You submit an HTTP call and get **202 with a ticket** at once.
    People approve the call in Slack. Countersign then sends it, once, and posts the result to your callback. You can
    also poll the ticket. The ticket is authoritative: a lost callback never changes an outcome.

    A 202 does not mean that the call was sent. The ticket's `took_effect` says that. It is null until the ticket has
    ended, and then has one of three values:
    * `yes`: the call took effect.
    * `no`: the call was not sent, or changed nothing. Only now may you submit it again with a new key.
    * `unknown`: the call may have taken effect, as after a 502. Wait until an operator resolves it to `yes` or `no`.

    ### Reading a ticket
    * The simplest client reads only `took_effect`. Tolerate states, events and fields that you do not know.
    * A failed *execution* is reported in the ticket's `error`. Reading such a ticket still returns 200.
    * `outcome_unknown` means that the call may have been sent and no response arrived. It is never resent automatically,
      unless the upstream is declared idempotent.

    | state | done | meaning |
    |---|---|---|
    | `pending` | no | waiting for approvers |
    | `needs_info` | no | an approver asked a question; answer it at `/answers` |
    | `approved` | no | approved and not started yet, or waiting for `not_before` |
    | `executing` | no | the call is being sent |
    | `succeeded` | yes | the upstream's response met the success rule |
    | `failed` | yes | the response did not meet it, or the upstream was certainly never reached |
    | `outcome_unknown` | yes | possibly sent, with no response; late evidence or an operator may resolve it |
    | `denied` | yes | refused by an approver or a rule |
    | `expired` | yes | not decided, or not started, in time |
    | `cancelled` | yes | cancelled by its caller, or superseded by another ticket |

    ### Callers and people
    A **caller** is a program that submits calls and sees its own tickets. It authenticates with a key (`csk_…`), or with
    an identity provider's token that has the configured claims. A **person** approves calls, in Slack or through this API.
    A person authenticates with a personal key (`csp_…`) or a token (JWT) from a configured identity provider. Send any of
    these as `Authorization: Bearer …`. People cannot submit (403 `not_a_caller`), and callers cannot decide
    (403 `not_a_person`). Some people can cancel a ticket, such as operators. A token that matches both a person and a caller, or two callers, is rejected.

    A key can be restricted to **scopes**: `submit`, `read`, `cancel`, `answer` or `callbacks` (403 `scope_missing`). It can
    also be restricted to upstreams, methods and networks, and it can expire. A key that has expired, was removed or is used
    from another network gets 401 from the next request on. Several keys can be valid at once, for rotation.

    A person sees the tickets in which they have a **role**:
    * `requester`: an owner of the ticket's caller, or the person it acts for.
    * `approver`: a person whom the ticket's plan names, or who has decided on it.
    * `operator` and `auditor`: set in the configuration. They see every ticket. Auditors cannot change anything or read results.

    Everyone else gets 404. Each operation's `x-access` gives the scope that a caller needs (`callers`) and the roles that
    people need. A person who may see a ticket but not perform the operation gets 403.

    ### Limits
    If a rate limit applies, every response reports what is left in `RateLimit` (draft-ietf-httpapi-ratelimit-headers).
    The policy `submit` counts requests that open tickets, `read` a caller's other requests, and `person` all requests of
    a person. `r` is the number of requests left. After `t` seconds, one more is allowed if `r` is 0; otherwise the whole
    quota is available again. A request over the limit gets 429 `quota_exceeded`, with the policy in `violated-policies` and
    a `Retry-After`. Nothing was done, and its Idempotency-Key can be reused. Each server process counts separately.

    The policy `open-tickets` limits a caller's tickets that are not final, to 10,000 by default. A ticket that supersedes
    another does not add to the count.

    Three more policies appear only in a 429:
    * `waiting`: too many long polls and streams at once.
    * `endpoint-asks`: one callback endpoint was verified, tested or recovered too often in a minute.
    * `auth-failures`: replaces 401 after many failed authentications from one address. Retrying does not help. A valid key
      is never affected.

    ### Waiting
    Every response with `done: false`, including 200 and 202, has a `Retry-After` that says when to poll again, in seconds.
    A long poll is better: `Prefer: wait=30` (RFC 7240) or `?wait=30s` delays the response for up to 60 seconds.
    With `?wait=60s&fields=state,took_effect,result`, one request waits and returns the upstream's response.

    ### The proxy
    At `ANY /proxy/{upstream}/{path}`, the request itself is the call. Give an existing client
    `https://countersign…/proxy/billing` as its base URL and a caller's key as its `Authorization: Bearer`. The method, path,
    query and body are forwarded byte for byte. A call that cannot be sent unchanged gets 422 `call_invalid`; it is never
    normalized.

    * A call that a rule allows is sent at once. You get the upstream's status, the headers that its configuration keeps,
      and its body as a stream. If the upstream's response breaks off, the connection is aborted.
    * `Link`, `Location` and `Content-Location` that point below the upstream's base URL are rewritten to `/proxy/{upstream}/…`,
      at any status. A URL that would take the client's key anywhere else on the upstream or on Countersign is removed, and the
      header is named in `Countersign-Dropped-Links`. A redirect to an absolute URL outside the base URL is passed on.
    * A response that a shared cache could store gets `Cache-Control: no-store`.
    * A call that needs approval is held for the upstream's `hold`, and then gets the upstream's response or the error
      `no_result`. An identical request joins its ticket, even without a key; see docs/repeats.md.
    * With `Countersign-Async: true`, such a call gets the response of `POST /v1/tickets` instead: 202, `Location` and the
      ticket. With `Prefer: wait=60` too, you get the upstream's response if the call is approved and sent within that time.
    * A write without a key that needs no approval never queues. If it cannot be sent, it gets `not_sent` (503).
    * A call that ends without a response gets a problem: `denied` (403); `expired`, `cancelled` or `binding_violation` (409);
      `upstream_unreachable` or `call_failed` (502); or `outcome_unknown` (504: check the upstream before you repeat it).
      An incomplete stored response gets `answer_truncated` (502), never a partial body that looks complete.
    * **Who sent the response?** With `Countersign-Ticket` and no `Countersign-State`, it is the upstream's, whatever its
      status. With both, it is Countersign's, about that ticket. With neither, it is Countersign's too. An upstream cannot
      set `Countersign-*` headers.
    * A GET or HEAD under a rule with `record: access` has no ticket. The upstream's response then has
      `Countersign-Access-Record` instead of `Countersign-Ticket`.
    * Some rules require an `Idempotency-Key`. A request with the same key, method, upstream, path, query and body gets the
      stored response, with `Idempotent-Replayed: true` and its age in seconds in `Countersign-Result-Age`. The key is
      forwarded if the upstream accepts `Idempotency-Key`.
    * The upstream's `preset` says where the caller's key may be, which further headers and paths are accepted, and in which
      format Countersign's errors come. Their code is in `Countersign-Error`. 409 becomes 424, unless the request has
      `Countersign-Async`. See docs/sdks.md.

    | request header | handling |
    |---|---|
    | `Countersign-Async`, `-Justification`, `-On-Behalf-Of`, `-Metadata`, `-Callback-Url`, `-Callback-Events`, `-Supersedes` | read by Countersign and never forwarded; other `Countersign-*` headers are refused (400) |
    | headers in the upstream's `request_headers` | forwarded as one line; a repeated header is refused, except `Accept`, `Accept-Language`, `Cache-Control`, `If-Match`, `If-None-Match`, `Prefer`, `Tracestate` |
    | `Prefer` | Countersign handles `wait`; the rest is forwarded if the upstream accepts `Prefer` |
    | `Content-Type` of a body | forwarded if the upstream accepts it or it is `application/json` |
    | `X-HTTP-Method`, `X-HTTP-Method-Override`, `X-Method-Override`, `X-Original-URL`, `X-Original-URI`, `X-Original-Host`, `X-Original-Method`, `X-Rewrite-URL`, `X-Override-URL`, `X-Host`, `X-Forwarded-Prefix`, `X-Forwarded-Path`, `X-Forwarded-URI`, `X-Forwarded-Method`, `X-Envoy-Original-Path`, `X-Envoy-Original-Host`, `Destination` | refused: another method, path or host |
    | `Remote-User`, `X-Remote-User`, `X-Authenticated-User`, `X-User`, `X-Forwarded-User`, `X-Forwarded-Email`, `X-Forwarded-Groups`, `X-Forwarded-Preferred-Username`, `X-Auth-Request-User`, `X-Auth-Request-Email`, `Impersonate-*`, `X-Impersonate-*` | refused: another user |
    | `Cookie` (except those of load balancers and CDNs), `Cookie2`, `Proxy-Authorization`, `X-Authorization`, `X-Api-Key`, `Api-Key`, `X-Auth-Token`, `X-Access-Token`, `X-Forwarded-Access-Token`, `X-Amz-Security-Token`, `X-CSRF-Token`, the headers that carry the upstream's credentials | refused: a second credential |
    | `Upgrade` (except to h2c), `TE` (except as a mere offer), `Trailer`, `Proxy`, `Early-Data`, `Sec-WebSocket-Key`, `Sec-WebSocket-Protocol`, `Sec-WebSocket-Version`, `Sec-WebSocket-Extensions`; a header of the call that is named in Connection | refused: specific to the connection |
    | headers in the upstream's `ignore_headers`, and those that describe the client or its way, such as `User-Agent`, `Via`, `X-Forwarded-For` and tracing headers | dropped, and named in `Countersign-Dropped-Headers` |

    An upstream without a preset, or with `generic`, refuses every other header. A named preset drops it, unless it has a meaning for
    that API or selects an account, target, object version or mode. A header that a rule's condition reads is never dropped.

    ### Callback endpoints
    A callback may go only to the origins that are configured for its caller. Each origin is an endpoint with its own health.
    An endpoint must be verified once, unless the configuration waives that. Until then, a submit that names it triggers a
    verification, and waits for it for up to eight seconds. If the endpoint is still not verified, the submit gets 422
    `callback_unverified` with `Retry-After`. The detail says why the last attempt failed.

    To verify an endpoint, Countersign posts a signed `endpoint.verification` event to its configured path, or else to the
    first URL that a submit named. The endpoint must respond with 2xx and the header `webhook-challenge-response`, as Standard
    Webhooks defines it. It can instead return the event's `challenge` as the body, bare or as `{"challenge": …}`. The
    CloudEvents handshake also works: `OPTIONS` with `WebHook-Request-Origin`, answered with `WebHook-Allowed-Origin`. A 2xx
    status alone is not enough.

    An endpoint that fails repeatedly is paused for a while. One that has failed for days, or responds with 410, is disabled.
    Its pending deliveries are kept until it is enabled again.

    ### JSON request bodies
    `null` for an optional field, or for an entry of `query`, `headers` or `metadata`, means that it is absent. A number or boolean is accepted where a string is expected.
    A byte order mark is ignored.

    ### HEAD
    Every GET also supports HEAD, except that HEAD for a stream gets 405. At the proxy, HEAD is a call like any other.

    ### Idempotency
    `POST /v1/tickets` needs an `Idempotency-Key`. The same key with the same body returns the same ticket in its current
    state, with `Idempotent-Replayed: true`. The same key with another body is refused. So is a key whose ticket ended more than
    24 hours ago, for as long as that ticket exists. A refused request (4xx) does not use up its key.

    A call without its own key is sent with its ticket's `upstream_key`, or else with its id. All callers share one account at the
    upstream, so a derived key, or the id of another caller's ticket, is refused as a call's own key with 422 `call_invalid`.

    ### Errors
    Every error is `application/problem+json` (RFC 9457). Programs should match on `code`.
    Another caller's ticket gets the same response as one that does not exist.

    | code | status | meaning |
    |---|---|---|
    | `bad_request` | 400 | the request is malformed |
    | `malformed_json` | 400 | not strict JSON: syntax, duplicate keys, invalid UTF-8, trailing data, too deep |
    | `invalid_body` | 400 | a field is unknown, missing or of the wrong type |
    | `invalid_parameter` | 400 | a query parameter is unknown, repeated or malformed |
    | `invalid_header` | 400 | a header is malformed |
    | `idempotency_key_missing` | 400 | the submit has no Idempotency-Key |
    | `idempotency_key_invalid` | 400 | the Idempotency-Key is malformed |
    | `bad_page_token` | 400 | the page token was not issued for this list and these filters |
    | `unauthenticated` | 401 | no valid key or token |
    | `upstream_not_allowed` | 403 | the upstream does not exist, or this caller may not use it |
    | `upstream_method_not_allowed` | 403 | the upstream does not allow that method |
    | `scope_missing` | 403 | the caller's key lacks the required scope |
    | `denied` | 403 | proxy only: an approver or a rule refused the call |
    | `not_a_caller` | 403 | only callers can do that, with a caller's key |
    | `not_a_person` | 403 | only people can do that, with a personal key or a token |
    | `not_requester` | 403 | only the caller's owners and the person it acts for can do that |
    | `not_operator` | 403 | only operators can do that |
    | `caller_not_open` | 403 | you may not explain that caller's calls |
    | `self_approval` | 403 | requesters cannot decide on their own call |
    | `not_approver` | 403 | the person is not an approver of this stage |
    | `away` | 403 | the person is marked as away; their delegate decides |
    | `not_found` | 404 | no such ticket or path |
    | `gone` | 410 | the ticket is past its retention period; `state` says how it ended, if known |
    | `method_not_allowed` | 405 | the path does not allow that method |
    | `not_acceptable` | 406 | no available media type matches `Accept` |
    | `idempotency_in_progress` | 409 | the first submit under this key is still running |
    | `already_final` | 409 | the ticket has ended |
    | `no_result` | 409 | the ticket has no upstream response |
    | `cancelled` | 409 | proxy only: the call was cancelled |
    | `binding_violation` | 409 | proxy only: the call, its upstream or the policy changed after approval |
    | `endpoint_disabled` | 409 | the callback endpoint is disabled; enable it first |
    | `conflict` | 409 | the current state does not allow that |
    | `expired` | 409 | a deadline of the ticket has passed |
    | `already_decided` | 409 | the person has decided already; one person counts once |
    | `not_needed` | 409 | the person's approver sets already have enough approvals |
    | `needed_later` | 409 | the person's approval is needed in a later stage |
    | `assurance_required` | 409 | the rule requires a passkey; approve in the console |
    | `stale` | 409 | the decision is about a stage that is over |
    | `digest_mismatch` | 409 | the digest in the decision is not the ticket's |
    | `shredded` | 410 | the data of the ticket was destroyed on purpose |
    | `precondition_failed` | 412 | the ticket is not at the version in If-Match |
    | `body_too_large` | 413 | the body is over the limit |
    | `unsupported_media_type` | 415 | the body is not plain application/json |
    | `validation_failed` | 422 | a value breaks a limit |
    | `call_invalid` | 422 | the call's path, query, headers or body cannot be sent |
    | `callback_unverified` | 422 | the callback endpoint is not verified; `detail` says why, and `Retry-After` when to submit again |
    | `callback_refused` | 422 | the callback URL is malformed or outside the caller's origins |
    | `comment_required` | 422 | the rule requires a comment with that decision |
    | `plan_unsatisfiable` | 422 | no set of people can satisfy the rule |
    | `duplicate_call` | 422 | only under a rule with `unique`: another ticket has the same values; see `duplicate` |
    | `idempotency_key_reused` | 422 | the key belongs to another submit, or to a ticket that ended more than 24 hours ago |
    | `quota_exceeded` | 429 | a quota is exceeded |
    | `internal` | 500 | an internal error |
    | `call_failed` | 502 | proxy only: the call was not sent |
    | `upstream_unreachable` | 502 | proxy only: the upstream could not be reached; nothing was sent |
    | `answer_truncated` | 502 | proxy only: the call was sent, but the upstream's response is incomplete |
    | `outcome_unknown` | 504 | proxy only: the call may have been sent, and no response arrived |
    | `overloaded` | 503 | too many requests at once |
    | `not_sent` | 503 | proxy: a write without an idempotency key could not be sent at once, and was cancelled |
    | `unavailable` | 503 | the database cannot be reached, or the request timed out |
    | `not_ready` | 503 | starting, or shutting down |
  license: {name: Apache-2.0, identifier: Apache-2.0}
servers:
  - {url: /, description: "This server"}
security:
  - apiKey: []
  - person: []
tags:
  - {name: tickets, description: "Privileged calls and their lifecycle."}
  - {name: proxy, description: "Calls sent as plain HTTP requests through the transparent proxy."}
  - {name: people, description: "Actions of approvers and operators."}
  - {name: callbacks, description: "Callback endpoints and their deliveries."}
  - {name: audit, description: "The audit log."}
  - {name: slack, description: "Endpoints that Slack calls."}
  - {name: service, description: "The service itself. No key is needed."}

paths:
  /v1/tickets:
    post:
      operationId: submitTicket
      x-codeSamples:
        - lang: curl
          source: |
            TICKET=$(curl -sS "$URL/v1/tickets?fields=id" \
              -H "Authorization: Bearer $KEY" \
              -H "Idempotency-Key: refund-ch_42" \
              -H "Content-Type: application/json" \
              -d '{"upstream": "billing", "method": "POST",
                   "path": "/refunds",
                   "body": {"charge": "ch_42", "amount": 4900},
                   "justification": "charged twice"}')
            echo "$TICKET"
            T=$(echo "$TICKET" | cut -d'"' -f4)
        - lang: TypeScript
          source: |
            import { Countersign } from "countersign";

            const gate = new Countersign();
            const refund = {
              upstream: "billing", method: "POST",
              path: "/refunds",
              body: { charge: "ch_42", amount: 4900 },
              justification: "charged twice",
            };
            const options = { idempotencyKey: "refund-ch_42" };
            const ticket = await gate.submit(refund, options);
        - lang: Python
          source: |
            from countersign import Countersign

            gate = Countersign()
            refund = dict(
                upstream="billing", method="POST",
                path="/refunds",
                body={"charge": "ch_42", "amount": 4900},
                justification="charged twice",
                idempotency_key="refund-ch_42",
            )
            ticket = gate.submit(**refund)
      x-access: {callers: submit}
      tags: [tickets]
      security:
        - apiKey: []
      summary: Submit a call for approval
      description: |
        The upstream, method, path, query, headers and callback URL are validated before the 202. So is whether enough
        people exist to approve the call. `upstream` names a configured upstream. `path` is appended to its base URL and is
        never read as a URL itself.

        Expiry, approvers, timeouts and the success rule come from the configuration, not from the request. A rule may also
        allow a call (`approved` at once) or deny it (`denied` at once). Both still get a 202.

        `supersedes` atomically cancels one of your earlier tickets and links the two. A ticket that has ended or is
        executing cannot be superseded (409). A key with scopes needs `cancel` as well as `submit` for this.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
        - {$ref: "#/components/parameters/Prefer"}
        - {$ref: "#/components/parameters/Fields"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/SubmitRequest"}
            examples:
              refund:
                summary: A call with a JSON body
                value:
                  upstream: billing
                  method: POST
                  path: /refunds
                  body: {charge: ch_42, amount: 1200}
                  justification: double charge, case 992
              delete:
                summary: A call without a body
                value:
                  upstream: billing
                  method: DELETE
                  path: /customers/42
                  query: {force: "true"}
                  headers: {Accept: application/json}
                  justification: customer asked for erasure, case 991
                  callback: {url: "https://hooks.example.com/countersign", events: [ticket.approved]}
                  metadata: {case: "991"}
      responses:
        "202":
          description: |
            The ticket. Poll it at `Location`. The status is always 202, even for a replay and when `Prefer: wait` reached a
            final state.
          headers:
            Location: {$ref: "#/components/headers/Location"}
            Operation-Location: {$ref: "#/components/headers/OperationLocation"}
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
            ETag: {$ref: "#/components/headers/ETag"}
            RateLimit: {$ref: "#/components/headers/RateLimit"}
            RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
            Vary: {$ref: "#/components/headers/Vary"}
            Preference-Applied: {$ref: "#/components/headers/PreferenceApplied"}
            Idempotent-Replayed:
              description: "`true` if an identical submit used this key before."
              schema: {type: string, const: "true"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Ticket"}
              example:
                id: tkt_01jd8xk3r4f6v8w9y0z1a2b3c4
                took_effect: null
                done: false
                state: pending
                reason: ""
                question: null
                metadata: {case: "991"}
                error: null
                waiting_for: [bo, chen]
                expires_at: "2026-03-03T09:00:00.000Z"
                links:
                  self: https://countersign.example.com/v1/tickets/tkt_01jd8xk3r4f6v8w9y0z1a2b3c4
                  result: https://countersign.example.com/v1/tickets/tkt_01jd8xk3r4f6v8w9y0z1a2b3c4/result
                  events: https://countersign.example.com/v1/tickets/tkt_01jd8xk3r4f6v8w9y0z1a2b3c4/events
                  cancel: https://countersign.example.com/v1/tickets/tkt_01jd8xk3r4f6v8w9y0z1a2b3c4/cancel
                send_state: not_sent
                version: 1
                caller: payroll-bot
                on_behalf_of: ""
                upstream: billing
                method: DELETE
                path: /customers/42
                raw_query: force=true
                query: force=true
                requesters: [ana]
                approvers: []
                justification: customer asked for erasure, case 991
                callback: {url: "https://hooks.example.com/countersign", events: [ticket.approved], state: pending}
                rule: delete-customer
                digest: 5b1f6cf2d3a94e0fb8a1c2d3e4f5061728394a5b6c7d8e9f00112233445566aa
                fingerprint: 5b1f 6cf2 d3a9 4e0f
                not_before: null
                supersedes: null
                superseded_by: null
                stalled: null
                stage: {name: peer, index: 1, of: 2, needed: 1, have: 0, round: 0}
                decisions: []
                break_glass: null
                notification: {status: queued, detail: ""}
                evidence: {sequence: 1, leaf: 5d41c1f4b8a9f2f6f4c9c3b2a190807060504030201ffeeddccbbaa998877665, checkpoint: ""}
                may_have_been_made: false
                on_hold: ""
                created_at: "2026-03-02T09:00:00.000Z"
                updated_at: "2026-03-02T09:00:00.000Z"
                approved_at: null
                execute_by: null
                execution_started_at: null
                finished_at: null
                cancel_requested_at: null
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
      callbacks:
        ticketEvent:
          "{$request.body#/callback/url}":
            post:
              operationId: ticketEventCallback
              summary: An event of the ticket, posted to `callback.url`
              description: The same as the webhook `ticketEvent`, for tools that read `callbacks` only.
              parameters:
                - {$ref: "#/components/parameters/WebhookID"}
                - {$ref: "#/components/parameters/WebhookTimestamp"}
                - {$ref: "#/components/parameters/WebhookSignature"}
              requestBody: {$ref: "#/components/requestBodies/TicketEvent"}
              responses:
                "2XX": {description: "Accepted. Any other response is a failed attempt, which is retried on a schedule."}
                "410": {description: "Stop. The delivery is not retried."}
    get:
      operationId: listTickets
      x-access: {callers: read, people: [anybody]}
      tags: [tickets]
      summary: List your tickets, newest first
      description: |
        Lists a caller's own tickets, or those that a person may see. Items are summaries; read a ticket for its decisions
        and progress. Only an empty `next_page_token` marks the end. Unknown parameters are refused.

        With `rule`, `upstream`, `person`, `path`, `q`, `took_effect`, `waiting_for` or a `report` or `metadata` value that thousands of
        tickets have, at most 20,000 tickets are examined per page. That limit always applies to people who do not see every ticket.
        A page that ends there has `searched_back_to`, and may be short or empty.

        To wait for a change, send `?wait=30s` or `Prefer: wait=30`. The query takes precedence, and the maximum is 60
        seconds. With the page's `ETag` in `If-None-Match`, the response comes as soon as the page changes, or is a 304 when
        the wait ends. Without `If-None-Match`, it comes at the first change, or is the unchanged page when the wait ends.
        Changes caused only by time, such as an absence ending, do not end a wait.
      parameters:
        - name: state
          in: query
          description: Only tickets in these states. Repeat the parameter, or separate states with commas.
          style: form
          explode: true
          schema:
            type: array
            maxItems: 20
            items: {type: string, maxLength: 200, examples: [pending, "succeeded,failed"]}
        - name: created_after
          in: query
          description: Only tickets created after this time (RFC 3339). A date means the start of that day in UTC.
          schema: {type: string, format: date-time}
        - name: created_before
          in: query
          description: Only tickets created before this time (RFC 3339). A date means the start of that day in UTC.
          schema: {type: string, format: date-time}
        - name: caller
          in: query
          description: Only tickets of this caller. A caller sees only its own tickets, so any other name gives an empty list.
          schema: {type: string, maxLength: 200}
        - name: rule
          in: query
          description: Only tickets under this rule.
          schema: {type: string, maxLength: 200}
        - name: upstream
          in: query
          description: Only calls to this upstream.
          schema: {type: string, maxLength: 200}
        - name: person
          in: query
          description: Only tickets that this person decided, also through a grant or a run, or that were submitted on their behalf.
          schema: {type: string, maxLength: 200}
        - name: path
          in: query
          description: Only calls whose path contains this text, in any case.
          schema: {type: string, maxLength: 200}
        - name: q
          in: query
          description: |
            Only tickets that contain each of these words, in any case, in their summary, justification, path, query or
            metadata values. Text in double quotes matches only where no letter, digit or underscore adjoins it.
            A whole ticket id also matches. Bodies, previews and redacted values are not searched.
          schema: {type: string, maxLength: 200}
        - name: report
          in: query
          description: Only tickets whose `report` has exactly this value, under any name.
          schema: {type: string, maxLength: 200, examples: [po_93on]}
        - name: took_effect
          in: query
          description: Only tickets with this `took_effect`, which is `yes`, `no` or `unknown`. Separate several with commas.
          schema: {type: string, maxLength: 200, examples: [unknown, "yes,unknown"]}
        - name: waiting_for
          in: query
          description: |
            `me` lists only the open tickets that you can approve now. For people only. The page size is at most 50.
          schema: {type: string, enum: [me]}
        - name: page_size
          in: query
          description: The page size. 0 means the default, values above 200 mean 200, and negative values are refused.
          schema: {type: integer, minimum: 0, default: 50}
        - name: page_token
          in: query
          description: The previous page's `next_page_token`. Use the same filters. Empty for the first page.
          allowEmptyValue: true
          schema: {type: string, maxLength: 512}
        - name: wait
          in: query
          description: How long to wait for a change, in seconds, such as `30` or `30s`. More than 60 means 60.
          schema: {type: string, pattern: "^[0-9]{1,9}s?$", examples: [30s]}
        - {$ref: "#/components/parameters/Prefer"}
        - {$ref: "#/components/parameters/IfNoneMatch"}
        - {$ref: "#/components/parameters/Fields"}
        - name: metadata
          in: query
          description: Only tickets whose `metadata` has exactly this key and value. Both can have colons.
          schema: {type: string, maxLength: 600, examples: ["invoice:12"]}
      responses:
        "200":
          description: |
            One page. A person who accepts `text/csv` and not JSON gets the console's spreadsheet of all matching tickets
            instead, which the event `tickets.exported` records. If the connection is aborted, it is incomplete.
          headers:
            ETag: {$ref: "#/components/headers/ListETag"}
            RateLimit: {$ref: "#/components/headers/RateLimit"}
            RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
            Vary: {$ref: "#/components/headers/Vary"}
            Preference-Applied: {$ref: "#/components/headers/PreferenceApplied"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/TicketList"}
            text/csv:
              schema: {type: string}
        "304":
          description: The page still matches `If-None-Match`.
          headers:
            ETag: {$ref: "#/components/headers/ListETag"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
            Vary: {$ref: "#/components/headers/Vary"}
            Preference-Applied: {$ref: "#/components/headers/PreferenceApplied"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/tickets/{id}:
    parameters:
      - {$ref: "#/components/parameters/TicketID"}
    get:
      operationId: getTicket
      x-codeSamples:
        - lang: curl
          source: |
            curl -sS -G "$URL/v1/tickets/$T" \
              -H "Authorization: Bearer $KEY" \
              -d wait=50s -d fields=id,state,took_effect,result
        - lang: TypeScript
          source: |
            const ended = await gate.wait(ticket.id);
            console.log(ended.took_effect);

            // Or submit and wait in one step.
            // This throws unless the call took effect.
            const { body } = await gate.call(refund, options);
            console.log(body);
        - lang: Python
          source: |
            ended = gate.wait(ticket["id"])
            print(ended["took_effect"])

            # Or submit and wait in one step.
            # This raises unless the call took effect.
            print(gate.call(**refund).body)
      x-access: {callers: read, people: [requester, approver, auditor, operator]}
      tags: [tickets]
      summary: Read a ticket, or wait for it
      description: |
        One request waits for the outcome and returns the upstream's response: `?wait=60s&fields=id,state,took_effect,result`.
        Repeat it while `took_effect` is null.

        The status is 200 whatever the outcome of the call. With `If-None-Match`, it is 304 while the version is unchanged.

        To wait, send `Prefer: wait=30` or `?wait=30s`. The query takes precedence, and the maximum is 60 seconds. Without
        `If-None-Match`, the response comes when the ticket is done. With it, the response comes as soon as the version
        changes. When the wait ends, you get the same response as without waiting.
      parameters:
        - name: wait
          in: query
          description: How long to wait, in seconds, such as `30` or `30s`. More than 60 means 60.
          schema: {type: string, pattern: "^[0-9]{1,9}s?$", examples: [30s]}
        - {$ref: "#/components/parameters/Prefer"}
        - {$ref: "#/components/parameters/IfNoneMatch"}
        - {$ref: "#/components/parameters/Fields"}
      responses:
        "200":
          description: The ticket's current state.
          headers:
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
            ETag: {$ref: "#/components/headers/ETag"}
            RateLimit: {$ref: "#/components/headers/RateLimit"}
            RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
            Vary: {$ref: "#/components/headers/Vary"}
            Preference-Applied: {$ref: "#/components/headers/PreferenceApplied"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Ticket"}
        "304":
          description: Unchanged since the version in `If-None-Match`.
          headers:
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
            ETag: {$ref: "#/components/headers/ETag"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
            Vary: {$ref: "#/components/headers/Vary"}
            Preference-Applied: {$ref: "#/components/headers/PreferenceApplied"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "410": {$ref: "#/components/responses/Gone"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/tickets/{id}/receipt:
    parameters:
      - {$ref: "#/components/parameters/TicketID"}
    get:
      operationId: getTicketReceipt
      x-access: {callers: read, people: [requester, approver, auditor, operator]}
      tags: [tickets]
      summary: Read the receipt of a call that was sent
      description: |
        A signed statement of who approved which call, under which policy, and with what outcome. It includes the proof that
        it is in the audit log. `countersign audit verify receipt FILE` checks it using only the log's public key. Returns
        409 `no_result` if the call has not been sent.
      responses:
        "200":
          description: The receipt.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Receipt"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/tickets/{id}/result:
    parameters:
      - {$ref: "#/components/parameters/TicketID"}
    get:
      operationId: getTicketResult
      x-access: {callers: read, people: [requester, operator]}
      tags: [tickets]
      summary: Read the upstream's response
      description: |
        The status is 200 whatever the upstream's status was; that is in the body and in `AsyncResult`. While the ticket is
        not done, the response is 202 with the ticket. A ticket that ended without a response gives 409 `no_result`. Among
        people, only requesters and operators may read results.

        With `raw=true`, the body is the upstream's, byte for byte, with its content type and its stored headers. Headers
        that would apply to this response are left out, such as `ETag`, `Cache-Control`, `Retry-After`, `X-Request-Id` and
        `Content-Disposition`. The body is sandboxed, and marked as a download unless it is JSON or plain text. Raw JSON is
        not a `Result`, so do not let a generated client decode it.
      parameters:
        - name: raw
          in: query
          description: "`true` for the body alone, as the upstream sent it."
          schema: {type: string, enum: ["true", "false"]}
        - {$ref: "#/components/parameters/IfNoneMatch"}
        - name: wait
          in: query
          description: How long to wait for the ticket to be done, in seconds, such as `30` or `30s`. More than 60 means 60.
          schema: {type: string, pattern: "^[0-9]{1,9}s?$", examples: [30s]}
        - {$ref: "#/components/parameters/Prefer"}
      responses:
        "200":
          description: The upstream's response, also for a `failed` ticket.
          headers:
            AsyncResult:
              description: The upstream's status (as in OData 4.01).
              schema: {type: integer, examples: [204]}
            ETag: {$ref: "#/components/headers/ETag"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
            Content-Digest:
              description: The digest of the body (RFC 9530). Only with `raw=true`.
              schema: {type: string, examples: ["sha-256=:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=:"]}
            Countersign-Truncated:
              description: "`true` if the body is incomplete. Only with `raw=true`."
              schema: {type: string, const: "true"}
          content:
            "*/*":
              schema: {type: string, format: binary, description: "Only with `raw=true`."}
            application/json:
              schema: {$ref: "#/components/schemas/Result"}
              example:
                status: 200
                headers: [{name: Content-Type, value: application/json}]
                body: {deleted: true}
                truncated: false
                size: 16
                digest: 7d9d2f2f2b0c6f0f4b8f3f0f9e6f6b6d2a1a5c4e3b2a190807060504030201ff
                duration_ms: 84
                executed_at: "2026-03-02T09:12:31.204Z"
        "202":
          description: The ticket is not done yet. The body is its current state.
          headers:
            Location: {$ref: "#/components/headers/Location"}
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
            ETag: {$ref: "#/components/headers/ETag"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Ticket"}
        "304":
          description: The result matches `If-None-Match`.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/tickets/{id}/events:
    parameters:
      - {$ref: "#/components/parameters/TicketID"}
    get:
      operationId: listTicketEvents
      x-access: {callers: read, people: [requester, approver, auditor, operator]}
      tags: [tickets]
      summary: List or stream a ticket's events
      description: |
        Returns the ticket's events as JSON, oldest first. Pass `next_after` as `after` to continue.

        With `Accept: text/event-stream`, returns server-sent events. Each has its sequence number as `id`, its type as
        `event`, and an `Event` on one line as `data`. The stream resumes from `Last-Event-ID`, which an EventSource sends
        automatically, and ends after the ticket's final event. Reconnect when it ends; a 204 means that there is nothing
        more for now. A `reset` event means that your history is invalid: discard it and use what follows.

        A keep-alive comment is sent every 15 seconds. A stream counts as a waiting request. It ends within 15 seconds after
        its key is revoked, and when the server shuts down. Other media types get a 406.
      parameters:
        - name: after
          in: query
          description: Only events after this sequence number.
          schema: {type: integer, minimum: 0, default: 0}
        - name: page_size
          in: query
          description: The page size. 0 means the default, values above 200 mean 200, and negative values are refused.
          schema: {type: integer, minimum: 0, default: 50}
        - {$ref: "#/components/parameters/LastEventID"}
      responses:
        "200":
          description: One page, or a stream.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
            Vary: {$ref: "#/components/headers/VaryAccept"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/EventList"}
            text/event-stream:
              schema: {type: string}
        "204":
          description: Streams only. The ticket is final and has no events after `Last-Event-ID`.
          headers:
            Vary: {$ref: "#/components/headers/VaryAccept"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "410": {$ref: "#/components/responses/Gone"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/events:
    get:
      operationId: listEvents
      x-access: {callers: read, people: [auditor, operator]}
      tags: [tickets]
      summary: List or stream the events of all your tickets
      description: |
        Returns the events of all of a caller's tickets. Auditors and operators get the events of every ticket. Other people
        get 403 `not_operator` and must follow one ticket at a time.

        As JSON, returns the events after the cursor `after`. Without a cursor, the list is empty and `next_after` is the
        current position: store it and ask again. Earlier events are available per ticket. An event is listed once no other
        can precede it, usually within milliseconds, so none is missed or repeated. An open write transaction anywhere on
        the same Postgres server delays the list until it ends. It does not delay a stream.

        With `Accept: text/event-stream`, returns an endless stream in the same format as a ticket's. Its ids are cursors.
        It starts now, or after `Last-Event-ID`, and sends each event as soon as it is visible. No event is missed, but some
        may be repeated after a reconnect: deduplicate by `ticket_id` and `sequence`. A `reset` event means that your cursor
        is not in the available history: read the tickets again.

        Cursors are opaque and valid for one database. Events are not ordered, not even those of one ticket. To keep a
        ticket's latest state, ignore an event whose `sequence` is lower than one that you have seen for that ticket.
      parameters:
        - name: after
          in: query
          description: The previous page's `next_after`, or the `id` of a streamed event.
          schema: {type: string, maxLength: 256}
        - name: page_size
          in: query
          description: The page size. 0 means the default, values above 200 mean 200, and negative values are refused.
          schema: {type: integer, minimum: 0, default: 50}
        - {$ref: "#/components/parameters/LastEventID"}
      responses:
        "200":
          description: One page, or a stream.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
            Vary: {$ref: "#/components/headers/VaryAccept"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/EventPage"}
            text/event-stream:
              schema: {type: string}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/audit/events:
    get:
      operationId: listAuditEvents
      x-access: {people: [auditor, operator]}
      tags: [audit]
      security:
        - person: []
      summary: Search or export the audit log
      description: |
        Returns the events of all tickets and of the service, such as a configuration being loaded, newest first. An event
        must match all filters.

        If matches are rare, a page can be short or empty and still have a `next_page_token`.

        With `Accept: application/x-ndjson` or `text/csv`, streams all matching events, one `AuditEvent` per line. The
        default order is then oldest first. If the connection is aborted, the export is incomplete. An export ends within 15
        seconds after its key is revoked. The event `audit.exported` records who started it and with which filters, and
        `audit.export_completed` that it finished.

        In CSV every field is quoted. A field that a spreadsheet would run as a formula is prefixed with an apostrophe.
      parameters:
        - name: since
          in: query
          description: Only events from this time on.
          schema: {type: string, format: date-time}
        - name: until
          in: query
          description: Only events before this time.
          schema: {type: string, format: date-time}
        - name: caller
          in: query
          description: Only events of this caller's tickets and callback endpoints.
          schema: {type: string, maxLength: 64}
        - name: person
          in: query
          description: Only actions of this person.
          schema: {type: string, maxLength: 64}
        - name: upstream
          in: query
          description: Only events of tickets for this upstream.
          schema: {type: string, maxLength: 64}
        - name: type
          in: query
          description: Only events of this type, such as `ticket.denied` or `config.loaded`.
          schema: {type: string, maxLength: 100}
        - name: state
          in: query
          description: Only events that left a ticket in this state.
          schema: {type: string}
        - name: ticket
          in: query
          description: Only events of this ticket, including the service's events about it.
          schema: {type: string, maxLength: 64}
        - name: stream
          in: query
          description: Only events of this stream, such as `config`.
          schema: {type: string, maxLength: 200}
        - name: text
          in: query
          description: Only events of tickets whose justification contains this text, ignoring case.
          schema: {type: string, maxLength: 200}
        - name: order
          in: query
          description: Newest or oldest first.
          schema: {type: string, enum: [newest, oldest]}
        - name: cursor
          in: query
          description: |
            Follows the log without missing an event: `start`, or the `next_cursor` of an earlier response. Events come in the
            order in which they entered the log. A cursor does not expire, but a restore of the database can invalidate it.
            Not with `order`, `page_token` or an export.
          schema: {type: string, maxLength: 100}
        - name: page_size
          in: query
          description: The page size. 0 means the default, values above 200 mean 200, and negative values are refused. Not for exports.
          schema: {type: integer, minimum: 0, default: 50}
        - name: page_token
          in: query
          description: The previous page's `next_page_token`. Use the same filters. Empty for the first page. Not for exports.
          allowEmptyValue: true
          schema: {type: string, maxLength: 512}
      responses:
        "200":
          description: One page, or an export.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
            Vary: {$ref: "#/components/headers/VaryAccept"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/AuditEventList"}
            application/x-ndjson:
              schema: {type: string}
            text/csv:
              schema: {type: string}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/tickets/{id}/cancel:
    parameters:
      - {$ref: "#/components/parameters/TicketID"}
    post:
      operationId: cancelTicket
      x-access: {callers: cancel, people: [requester, approver, operator]}
      tags: [tickets]
      summary: Cancel a call
      description: |
        The caller, a requester or an operator can cancel. An approver can once they have approved it, or it is approved. Others get
        403 `not_requester`. The ticket's `error.detail` names the person and the reason.

        If nothing has been sent, the ticket is cancelled (200, also when repeated). If the call is being sent, the request
        is only recorded (202), and the ticket ends with the real outcome. A ticket that ended in another way gives 409
        `already_final`. Cancelling never undoes a call. Send `If-Match` to cancel only the version that you have seen.

        A call that waits for another attempt ends at once, with the error `cancelled` (200). Its state is `failed`, or
        `outcome_unknown` if an attempt got no response.
      parameters:
        - {$ref: "#/components/parameters/IfMatch"}
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: "#/components/schemas/CancelRequest"}
            example: {reason: no longer needed}
      responses:
        "200":
          description: The ticket is cancelled.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Ticket"}
        "202":
          description: The call is being sent. `cancel_requested_at` is set.
          headers:
            Location: {$ref: "#/components/headers/Location"}
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
            ETag: {$ref: "#/components/headers/ETag"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Ticket"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "412": {$ref: "#/components/responses/PreconditionFailed"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/tickets/{id}/decisions:
    parameters:
      - {$ref: "#/components/parameters/TicketID"}
    post:
      operationId: decideTicket
      x-access: {people: [approver]}
      tags: [people]
      summary: Approve or deny a call, or break the glass
      description: |
        Records one person's verdict on one stage. `digest` identifies what the person reviewed and must match the ticket's.
        `stage` defaults to the current stage. The same rules apply as in Slack: a person who is not an approver, counts as
        the requester, is away or has already decided is refused, and the refusal is recorded.

        `break_glass` lets one person approve past all stages, if the plan allows them to. It always needs a comment, and is
        recorded and announced as a break-glass approval.
      security:
        - person: []
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/DecisionRequest"}
            example: {verdict: approve, digest: 5b1f6cf2d3a94e0fb8a1c2d3e4f5061728394a5b6c7d8e9f00112233445566aa, stage: 1, comment: checked with the customer}
      responses:
        "200":
          description: The ticket after the decision.
          headers:
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
            ETag: {$ref: "#/components/headers/ETag"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Ticket"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/tickets/{id}/questions:
    parameters:
      - {$ref: "#/components/parameters/TicketID"}
    post:
      operationId: askTicket
      x-access: {people: [approver]}
      tags: [people]
      summary: Ask the requester for details
      description: |
        Any person who may decide can ask. The ticket becomes `needs_info`. Reminders and escalation pause until the
        question is answered, but the deadline does not. Only one question can be open at a time.
      security:
        - person: []
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/QuestionRequest"}
            example: {question: "which contract is this about?"}
      responses:
        "200":
          description: The ticket with the open question.
          headers:
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
            ETag: {$ref: "#/components/headers/ETag"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Ticket"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/tickets/{id}/answers:
    parameters:
      - {$ref: "#/components/parameters/TicketID"}
    post:
      operationId: answerTicket
      x-access: {callers: answer, people: [requester]}
      tags: [tickets]
      summary: Answer the open question
      description: |
        The caller, one of its owners or the person it acts for can answer. Others get 403 `not_requester`. The ticket
        returns to `pending`, and the approvers see the answer. Returns 409 `conflict` if no question is open.

        Send the question's `number` as `question`, so that a late or repeated answer is not recorded for a newer question.
        `If-Match` does the same, but also fails after any other event.
      parameters:
        - {$ref: "#/components/parameters/IfMatch"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/AnswerRequest"}
            example: {question: 1, answer: contract 4711}
      responses:
        "200":
          description: The ticket after the answer.
          headers:
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
            ETag: {$ref: "#/components/headers/ETag"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Ticket"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "412": {$ref: "#/components/responses/PreconditionFailed"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/tickets/{id}/resolve:
    parameters:
      - {$ref: "#/components/parameters/TicketID"}
    post:
      operationId: resolveTicket
      x-access: {people: [operator]}
      tags: [people]
      summary: Record the real outcome of a call
      description: |
        Changes `outcome_unknown` to `succeeded` or `failed` after an operator has checked the upstream. A ticket that has ended
        in another state with `may_have_been_made` gets a `finding` instead. With `correct`, so does any other finished call that
        was sent, or that has a finding. Its state and result stay. If that changes `took_effect`, its caller gets `ticket.checked`.
        Only operators may do this (403 `not_operator`), and not if they count as the requester (403 `self_approval`).
      security:
        - person: []
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ResolveRequest"}
            example: {outcome: succeeded, reason: "the customer is gone from the upstream"}
      responses:
        "200":
          description: The resolved ticket.
          headers:
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
            ETag: {$ref: "#/components/headers/ETag"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Ticket"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/tickets/{id}/shred:
    parameters:
      - {$ref: "#/components/parameters/TicketID"}
    post:
      operationId: shredTicket
      x-access: {people: [operator]}
      tags: [people]
      summary: Destroy the data of a ticket
      description: |
        Destroys the ticket's encryption key. The call's content, the upstream's response, the callback payloads and what
        approvers were shown become unreadable forever. The record of decisions and actions remains, and its proofs stay
        valid. Pending callbacks are abandoned.

        The ticket must be final, and its `took_effect` must not be `unknown`. Only operators may do this (403 `not_operator`),
        and not if they count as the requester (403 `self_approval`).
      security:
        - person: []
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ShredRequest"}
            example: {reason: "erasure asked for, case 4711"}
      responses:
        "200":
          description: The ticket after its data was destroyed.
          headers:
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
            ETag: {$ref: "#/components/headers/ETag"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Ticket"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/grants:
    get:
      operationId: listGrants
      x-access: {callers: read, people: [anybody]}
      tags: [tickets]
      summary: List standing approvals
      description: |
        Lists the standing approvals that have not expired or ended, oldest first. A caller sees its own. A person sees
        those whose ticket they may see. To read one that has ended, get its ticket.
      security:
        - apiKey: []
        - person: []
      parameters:
        - name: page_size
          in: query
          description: The page size. 0 means the default, values above 200 mean 200, and negative values are refused.
          schema: {type: integer, minimum: 0, default: 50}
        - name: page_token
          in: query
          description: The previous page's `next_page_token`. Empty for the first page.
          allowEmptyValue: true
          schema: {type: string, maxLength: 512}
      responses:
        "200":
          description: One page.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/GrantList"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/grants/{id}/revoke:
    parameters:
      - {$ref: "#/components/parameters/TicketID"}
    post:
      operationId: revokeGrant
      x-access: {callers: cancel, people: [requester, approver, operator]}
      tags: [people]
      summary: Revoke a standing approval
      description: |
        `id` is the ticket on which the standing approval was approved. Calls that it covers and that were not sent yet
        need approval again. Revoking one that has ended changes nothing. A ticket that has none gives 409 `conflict`.
      security:
        - apiKey: []
        - person: []
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: "#/components/schemas/CancelRequest"}
            example: {reason: the migration is finished}
      responses:
        "200":
          description: The standing approval has ended.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Grant"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/calls/halt:
    post:
      operationId: haltCalls
      x-access: {people: [operator]}
      tags: [people]
      summary: Halt all upstream calls
      description: |
        After a 200, no process starts an upstream call until an operator resumes calls. Calls in flight finish. Approved
        tickets wait until their `execute_by`. The reason goes to the audit log. It is safe to repeat.
      security:
        - person: []
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/HaltRequest"}
            example: {reason: a key has leaked}
      responses:
        "200":
          description: Calls are halted.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/KillSwitch"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/calls/resume:
    post:
      operationId: resumeCalls
      x-access: {people: [operator]}
      tags: [people]
      summary: Resume upstream calls
      description: |
        Ends a halt. Approved tickets that waited are sent. It does not end a restore stop. It is safe to repeat.
      security:
        - person: []
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: "#/components/schemas/CancelRequest"}
            example: {reason: the key is replaced}
      responses:
        "200":
          description: The halt has ended.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/KillSwitch"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/login-links:
    post:
      operationId: createLoginLink
      x-access: {people: [anybody]}
      tags: [people]
      summary: Get a link that logs in to the console
      description: |
        The link works once, for five minutes. It needs a personal key: a token gets 403 `not_a_person`. The session has the
        person's roles, ends when the key is removed, and cannot change passkeys or Slack accounts.
      security:
        - person: []
      responses:
        "200":
          description: The link.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/LoginLink"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/runs:
    post:
      operationId: requestRun
      x-access: {callers: submit}
      tags: [tickets]
      summary: Ask for the approval of a whole command
      description: |
        Opens a ticket for one of the caller's configured runs. Follow, cancel and decide it like any other ticket. Once it is
        `approved`, start it before its `execute_by`. The same Idempotency-Key with the same body returns the same ticket, so a
        restarted job can resume it. A run's key cannot ask for a run.
      security:
        - apiKey: []
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/RunRequest"}
            example: {name: deploy, command: [./deploy.sh], justification: release 4.2}
      responses:
        "202":
          description: The ticket.
          headers:
            Location: {$ref: "#/components/headers/Location"}
            Operation-Location: {$ref: "#/components/headers/OperationLocation"}
            ETag: {$ref: "#/components/headers/ETag"}
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
            Idempotent-Replayed:
              description: "`true` if an identical request used this key before."
              schema: {type: string, const: "true"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Ticket"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    get:
      operationId: listRuns
      x-access: {callers: read, people: [anybody]}
      tags: [tickets]
      summary: List running runs
      description: |
        Lists the tickets of the runs that were started and have not ended, oldest first. A caller sees its own. A person sees
        those that they may see.
      security:
        - apiKey: []
        - person: []
      parameters:
        - name: page_size
          in: query
          description: The page size. 0 means the default, values above 200 mean 200, and negative values are refused.
          schema: {type: integer, minimum: 0, default: 50}
        - name: page_token
          in: query
          description: The previous page's `next_page_token`. Empty for the first page.
          allowEmptyValue: true
          schema: {type: string, maxLength: 512}
      responses:
        "200":
          description: One page.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/RunList"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/runs/{id}/start:
    parameters:
      - {$ref: "#/components/parameters/TicketID"}
    post:
      operationId: startRun
      x-access: {callers: submit}
      tags: [tickets]
      summary: Start an approved run
      description: |
        Uses up the approval, and returns the run's own key. Calls with that key need no further approval under the covered
        rules. It has the restrictions of the key that starts the run.

        Send a new random Idempotency-Key from each process. A repeat with the same key gets the same response, and any other
        start gets 409 `conflict`. So does a `command` or a file that differs from the approved one.
      security:
        - apiKey: []
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: "#/components/schemas/RunStartRequest"}
            example: {command: [./deploy.sh]}
      responses:
        "200":
          description: The run has started.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/StartedRun"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/runs/{id}/heartbeat:
    parameters:
      - {$ref: "#/components/parameters/TicketID"}
    post:
      operationId: heartbeatRun
      x-access: {callers: submit}
      tags: [tickets]
      summary: Keep a run alive
      description: |
        Needs the run's own key. After a minute without a heartbeat, the run ends and its ticket becomes `outcome_unknown`.
        If `run.ended` is set in the response, stop the command and report its exit status.
      security:
        - apiKey: []
      responses:
        "200":
          description: The run's ticket.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Ticket"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/runs/{id}/finish:
    parameters:
      - {$ref: "#/components/parameters/TicketID"}
    post:
      operationId: finishRun
      x-access: {callers: submit}
      tags: [tickets]
      summary: Report a run's exit status
      description: |
        Needs the run's own key, and works even if the run has ended. The ticket succeeds for the status 0, unless the run
        was cut short or one of its accepted calls was never sent. Calls of the run that are not sent yet fail. With the status 0,
        they first get up to 5 seconds. Repeating the report changes nothing.
      security:
        - apiKey: []
      parameters:
        - name: Countersign-Time-Limit
          in: header
          description: |
            `true` says that the caller terminated the command shortly before `ends_at`, so that it could clean up. The run
            then ends with `time_limit`, and fails whatever the exit status.
          schema: {type: boolean}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/RunFinishRequest"}
            example: {exit_status: 0}
      responses:
        "200":
          description: The run's ticket.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Ticket"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/runs/{id}/stop:
    parameters:
      - {$ref: "#/components/parameters/TicketID"}
    post:
      operationId: stopRun
      x-access: {callers: cancel, people: [requester, approver, operator]}
      tags: [tickets]
      summary: Stop a run
      description: |
        The run's key stops working, and its calls that are not sent yet fail. The ticket ends when the exit status is
        reported. A run that was not started is cancelled. Stopping a run that has ended changes nothing.
      security:
        - apiKey: []
        - person: []
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: "#/components/schemas/CancelRequest"}
            example: {reason: wrong release}
      responses:
        "200":
          description: The run's ticket.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Ticket"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/explain:
    post:
      operationId: explainCall
      x-access: {callers: submit, people: [requester, operator]}
      tags: [people]
      summary: Explain what the policy would do with a call
      description: |
        Evaluates a call against the current policy without submitting it. The response says which rule matches, why earlier
        rules do not, and who could or could not approve it now. Nothing is recorded, and no one is notified.

        A caller explains its own calls. A person names the `caller`: operators may name any, other people only those they
        own (otherwise 403 `caller_not_open`). Except for operators, `steps` omits rules that apply only to other callers or
        to upstreams that this caller may not use. At most 1,000 steps are listed.

        A call that a submit would refuse is refused here with the same problem. You can send a submit's body unchanged:
        `justification`, `metadata`, `callback`, `not_before` and `supersedes` are validated in the same way. Only a real
        submit checks that the callback endpoint is verified and that the superseded ticket exists.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ExplainRequest"}
            example: {upstream: billing, method: DELETE, path: /customers/42, query: {force: "true"}}
      responses:
        "200":
          description: The explanation.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Explanation"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/callback-endpoints:
    get:
      operationId: listCallbackEndpoints
      x-access: {callers: callbacks, people: [anybody]}
      tags: [callbacks]
      summary: List callback endpoints
      description: |
        An endpoint is an origin that a caller's callbacks may go to. Endpoints are defined in the configuration; this API
        reads and operates them but cannot create them. A caller sees its own, people see those of the callers they own, and
        operators and auditors see all. For other people, at most 1,000 are scanned per page. An empty `next_page_token`
        marks the end.
      parameters:
        - name: caller
          in: query
          description: Only items of this caller.
          schema: {type: string, maxLength: 64}
        - name: disabled
          in: query
          description: Only disabled endpoints.
          schema: {type: string, enum: ["true", "false"]}
        - name: page_size
          in: query
          description: The page size. 0 means the default, values above 200 mean 200, and negative values are refused.
          schema: {type: integer, minimum: 0, default: 50}
        - name: page_token
          in: query
          description: The previous page's `next_page_token`. Use the same filters. Empty for the first page.
          allowEmptyValue: true
          schema: {type: string, maxLength: 512}
      responses:
        "200":
          description: One page.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/CallbackEndpointList"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/callback-endpoints/{id}:
    parameters:
      - {$ref: "#/components/parameters/EndpointID"}
    get:
      operationId: getCallbackEndpoint
      x-access: {callers: callbacks, people: [requester, auditor, operator]}
      tags: [callbacks]
      summary: Read a callback endpoint
      description: |
        Returns an endpoint's settings, verification status and health. Secrets are never shown. People see only the origin
        of URLs.
      responses:
        "200":
          description: The endpoint.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/CallbackEndpoint"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/callback-endpoints/{id}/verify:
    parameters:
      - {$ref: "#/components/parameters/EndpointID"}
    post:
      operationId: verifyCallbackEndpoint
      x-access: {callers: callbacks, people: [requester, operator]}
      tags: [callbacks]
      summary: Verify an endpoint now
      description: |
        Posts the signed challenge, or performs the CloudEvents handshake. The result is in the returned endpoint's
        `verification`. A verified endpoint stays verified whatever it responds. Returns 409 `conflict` if the endpoint was
        removed from the configuration. An endpoint can be verified and tested at most 20 times a minute, across all
        clients.
      responses:
        "200":
          description: The endpoint after the attempt.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/CallbackEndpoint"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/callback-endpoints/{id}/enable:
    parameters:
      - {$ref: "#/components/parameters/EndpointID"}
    post:
      operationId: enableCallbackEndpoint
      x-access: {callers: callbacks, people: [requester, operator]}
      tags: [callbacks]
      summary: Enable an endpoint
      description: |
        Resumes the endpoint's pending deliveries, at the rate it accepts; `held` is their number. Its failure count is
        reset. Exhausted deliveries are not resent: use recover for those. Enabling an endpoint that is not disabled changes
        nothing.
      responses:
        "200":
          description: The enabled endpoint.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/CallbackEndpoint"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/callback-endpoints/{id}/disable:
    parameters:
      - {$ref: "#/components/parameters/EndpointID"}
    post:
      operationId: disableCallbackEndpoint
      x-access: {callers: callbacks, people: [requester, operator]}
      tags: [callbacks]
      summary: Disable an endpoint
      description: |
        Stops deliveries. Pending ones are kept until the endpoint is enabled. An endpoint that is already disabled keeps
        its first reason.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/DisableRequest"}
            example: {reason: the receiver is being moved}
      responses:
        "200":
          description: The disabled endpoint.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/CallbackEndpoint"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/callback-endpoints/{id}/test:
    parameters:
      - {$ref: "#/components/parameters/EndpointID"}
    post:
      operationId: testCallbackEndpoint
      x-access: {callers: callbacks, people: [requester, operator]}
      tags: [callbacks]
      summary: Post a test event to an endpoint
      description: |
        Posts an `endpoint.test` event like a callback and returns the result. The test does not affect the endpoint's
        health. A disabled endpoint can be tested, so you can check it before you enable it. Returns 409 `conflict` if the
        endpoint is not verified or was removed from the configuration.
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: "#/components/schemas/TestEndpointRequest"}
            example: {url: "https://hooks.example.com/countersign"}
      responses:
        "200":
          description: The result of the test.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/EndpointTest"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/callback-endpoints/{id}/recover:
    parameters:
      - {$ref: "#/components/parameters/EndpointID"}
    post:
      operationId: recoverCallbackEndpoint
      x-access: {callers: callbacks, people: [requester, operator]}
      tags: [callbacks]
      summary: Redeliver what an endpoint missed
      description: |
        Resends the endpoint's deliveries that were created in a time range and are in one of the given states, newest
        first. This runs in the background and survives a restart; poll `Location` for its progress. Returns 409
        `endpoint_disabled` while the endpoint is disabled.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/RecoverRequest"}
            example: {since: "2026-03-01T00:00:00Z", states: [exhausted]}
      responses:
        "202":
          description: The recovery has started.
          headers:
            Location:
              description: Where to poll the recovery.
              schema: {type: string, examples: [/v1/recoveries/rec_01jd8xk3r4f6v8w9y0z1a2b3c4]}
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Recovery"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/recoveries/{id}:
    parameters:
      - name: id
        in: path
        required: true
        schema: {type: string, examples: [rec_01jd8xk3r4f6v8w9y0z1a2b3c4]}
    get:
      operationId: getRecovery
      x-access: {callers: callbacks, people: [requester, auditor, operator]}
      tags: [callbacks]
      summary: Read a recovery's progress
      description: A recovery is kept for 30 days after it ends.
      responses:
        "200":
          description: The recovery's current state.
          headers:
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Recovery"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/callback-endpoints/{id}/stats:
    parameters:
      - {$ref: "#/components/parameters/EndpointID"}
    get:
      operationId: getCallbackEndpointStats
      x-access: {callers: callbacks, people: [requester, auditor, operator]}
      tags: [callbacks]
      summary: Read an endpoint's statistics
      description: |
        Counts the pending deliveries, and the outcomes of deliveries created after `since`. The default is the last 24
        hours, and the maximum is 31 days.
      parameters:
        - name: since
          in: query
          schema: {type: string, format: date-time}
      responses:
        "200":
          description: The statistics.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/EndpointStats"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/callback-endpoints/{id}/deliveries:
    parameters:
      - {$ref: "#/components/parameters/EndpointID"}
    get:
      operationId: listCallbackEndpointDeliveries
      x-access: {callers: callbacks, people: [requester, auditor, operator]}
      tags: [callbacks]
      summary: List the deliveries of an endpoint
      description: |
        The same as `GET /v1/deliveries?endpoint=…`.
      parameters:
        - name: state
          in: query
          description: Only deliveries in this state.
          schema: {type: string, enum: [pending, delivered, exhausted]}
        - name: since
          in: query
          description: Only deliveries of events from this time on.
          schema: {type: string, format: date-time}
        - name: until
          in: query
          description: Only deliveries of events before this time.
          schema: {type: string, format: date-time}
        - name: page_size
          in: query
          description: The page size. 0 means the default, values above 200 mean 200, and negative values are refused.
          schema: {type: integer, minimum: 0, default: 50}
        - name: page_token
          in: query
          description: The previous page's `next_page_token`. Use the same filters. Empty for the first page.
          allowEmptyValue: true
          schema: {type: string, maxLength: 512}
      responses:
        "200":
          description: One page.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/DeliveryList"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/deliveries:
    get:
      operationId: listDeliveries
      x-access: {callers: callbacks, people: [anybody]}
      tags: [callbacks]
      summary: List deliveries, newest first
      description: |
        A delivery is one event for one endpoint. The state `exhausted` is the dead letter. A caller sees its own
        deliveries, people see those of the callers they own, and operators and auditors see all. For other people, at most
        1,000 are scanned per page. Payloads are not shown; read the ticket instead.
      parameters:
        - name: caller
          in: query
          description: Only items of this caller.
          schema: {type: string, maxLength: 64}
        - name: ticket
          in: query
          description: Only deliveries of this ticket.
          schema: {type: string, maxLength: 64}
        - name: endpoint
          in: query
          description: Only deliveries to this endpoint.
          schema: {type: string, maxLength: 64}
        - name: state
          in: query
          description: Only deliveries in this state.
          schema: {type: string, enum: [pending, delivered, exhausted]}
        - name: since
          in: query
          description: Only deliveries of events from this time on.
          schema: {type: string, format: date-time}
        - name: until
          in: query
          description: Only deliveries of events before this time.
          schema: {type: string, format: date-time}
        - name: page_size
          in: query
          description: The page size. 0 means the default, values above 200 mean 200, and negative values are refused.
          schema: {type: integer, minimum: 0, default: 50}
        - name: page_token
          in: query
          description: The previous page's `next_page_token`. Use the same filters. Empty for the first page.
          allowEmptyValue: true
          schema: {type: string, maxLength: 512}
      responses:
        "200":
          description: One page.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/DeliveryList"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/deliveries/{id}:
    parameters:
      - {$ref: "#/components/parameters/DeliveryID"}
    get:
      operationId: getDelivery
      x-access: {callers: callbacks, people: [requester, auditor, operator]}
      tags: [callbacks]
      summary: Read a delivery and its attempts
      description: |
        Includes every attempt, with the receiver's response and the duration of each phase. Only operators and auditors see
        the IP address. The start of a response body is stored only for verified endpoints. It can quote the payload, so
        if that has a result, it is empty for a person who may not read the result.
      responses:
        "200":
          description: The delivery.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/DeliveryDetails"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/deliveries/{id}/redeliver:
    parameters:
      - {$ref: "#/components/parameters/DeliveryID"}
    post:
      operationId: redeliverDelivery
      x-access: {callers: callbacks, people: [requester, operator]}
      tags: [callbacks]
      summary: Resend a delivery now
      description: |
        Works in any state. `webhook-id` stays the same. The attempt gets the next number and replaces the next scheduled
        one. Repeating the request before the attempt has no further effect. Returns 409 `endpoint_disabled` while the
        endpoint is disabled, and 409 `conflict` if the delivery has reached its limit of attempts.
      responses:
        "202":
          description: The delivery is scheduled.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
            Location: {schema: {type: string}}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Delivery"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/deliveries:bulk:
    post:
      operationId: redeliverDeliveries
      x-access: {callers: callbacks, people: [anybody]}
      tags: [callbacks]
      summary: Resend several deliveries now
      description: |
        Resends up to 200 deliveries by `ids`, or all matching deliveries of one `endpoint` or `ticket`. A delivery that
        cannot be resent is listed in `problems` and does not block the others. One request covers up to 10,000 deliveries
        of an endpoint; repeat it while `complete` is false.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/BulkRequest"}
            example: {ids: [msg_01jd8xk3r4f6v8w9y0z1a2b3c4]}
      responses:
        "202":
          description: The deliveries are scheduled.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Redelivered"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /proxy/{upstream}/{path}:
    parameters:
      - name: upstream
        in: path
        required: true
        description: The name of a configured upstream.
        schema: {type: string}
      - name: path
        in: path
        required: true
        description: |
          The rest of the request target: the escaped path below the upstream's base URL, with any number of segments, and
          the raw query. Both are sent unchanged.
        schema: {type: string}
    get:
      operationId: proxyGet
      tags: [proxy]
      x-access: {callers: submit}
      security:
        - apiKey: []
      summary: Send a call through the proxy
      description: See [The proxy](#the-proxy). Headers that are not listed here belong to the call.
      parameters:
        - {$ref: "#/components/parameters/OptionalIdempotencyKey"}
        - {$ref: "#/components/parameters/Prefer"}
        - {$ref: "#/components/parameters/OwnJustification"}
        - {$ref: "#/components/parameters/OwnOnBehalfOf"}
        - {$ref: "#/components/parameters/OwnMetadata"}
        - {$ref: "#/components/parameters/OwnCallbackURL"}
        - {$ref: "#/components/parameters/OwnCallbackEvents"}
        - {$ref: "#/components/parameters/OwnSupersedes"}
      responses:
        "202": {$ref: "#/components/responses/FrontAccepted"}
        default: {$ref: "#/components/responses/FrontAnswer"}
    head:
      operationId: proxyHead
      tags: [proxy]
      x-access: {callers: submit}
      security:
        - apiKey: []
      summary: Send a call through the proxy
      description: See [The proxy](#the-proxy).
      parameters:
        - {$ref: "#/components/parameters/OptionalIdempotencyKey"}
        - {$ref: "#/components/parameters/Prefer"}
        - {$ref: "#/components/parameters/OwnJustification"}
        - {$ref: "#/components/parameters/OwnOnBehalfOf"}
        - {$ref: "#/components/parameters/OwnMetadata"}
        - {$ref: "#/components/parameters/OwnCallbackURL"}
        - {$ref: "#/components/parameters/OwnCallbackEvents"}
        - {$ref: "#/components/parameters/OwnSupersedes"}
      responses:
        "202": {$ref: "#/components/responses/FrontAccepted"}
        default: {$ref: "#/components/responses/FrontAnswer"}
    post:
      operationId: proxyPost
      tags: [proxy]
      x-access: {callers: submit}
      security:
        - apiKey: []
      summary: Send a call through the proxy
      description: See [The proxy](#the-proxy).
      parameters:
        - {$ref: "#/components/parameters/OptionalIdempotencyKey"}
        - {$ref: "#/components/parameters/Prefer"}
        - {$ref: "#/components/parameters/OwnJustification"}
        - {$ref: "#/components/parameters/OwnOnBehalfOf"}
        - {$ref: "#/components/parameters/OwnMetadata"}
        - {$ref: "#/components/parameters/OwnCallbackURL"}
        - {$ref: "#/components/parameters/OwnCallbackEvents"}
        - {$ref: "#/components/parameters/OwnSupersedes"}
      requestBody:
        description: The body of the call, sent unchanged.
        content:
          "*/*": {}
      responses:
        "202": {$ref: "#/components/responses/FrontAccepted"}
        default: {$ref: "#/components/responses/FrontAnswer"}
    put:
      operationId: proxyPut
      tags: [proxy]
      x-access: {callers: submit}
      security:
        - apiKey: []
      summary: Send a call through the proxy
      description: See [The proxy](#the-proxy).
      parameters:
        - {$ref: "#/components/parameters/OptionalIdempotencyKey"}
        - {$ref: "#/components/parameters/Prefer"}
        - {$ref: "#/components/parameters/OwnJustification"}
        - {$ref: "#/components/parameters/OwnOnBehalfOf"}
        - {$ref: "#/components/parameters/OwnMetadata"}
        - {$ref: "#/components/parameters/OwnCallbackURL"}
        - {$ref: "#/components/parameters/OwnCallbackEvents"}
        - {$ref: "#/components/parameters/OwnSupersedes"}
      requestBody:
        description: The body of the call, sent unchanged.
        content:
          "*/*": {}
      responses:
        "202": {$ref: "#/components/responses/FrontAccepted"}
        default: {$ref: "#/components/responses/FrontAnswer"}
    patch:
      operationId: proxyPatch
      tags: [proxy]
      x-access: {callers: submit}
      security:
        - apiKey: []
      summary: Send a call through the proxy
      description: See [The proxy](#the-proxy).
      parameters:
        - {$ref: "#/components/parameters/OptionalIdempotencyKey"}
        - {$ref: "#/components/parameters/Prefer"}
        - {$ref: "#/components/parameters/OwnJustification"}
        - {$ref: "#/components/parameters/OwnOnBehalfOf"}
        - {$ref: "#/components/parameters/OwnMetadata"}
        - {$ref: "#/components/parameters/OwnCallbackURL"}
        - {$ref: "#/components/parameters/OwnCallbackEvents"}
        - {$ref: "#/components/parameters/OwnSupersedes"}
      requestBody:
        description: The body of the call, sent unchanged.
        content:
          "*/*": {}
      responses:
        "202": {$ref: "#/components/responses/FrontAccepted"}
        default: {$ref: "#/components/responses/FrontAnswer"}
    delete:
      operationId: proxyDelete
      tags: [proxy]
      x-access: {callers: submit}
      security:
        - apiKey: []
      summary: Send a call through the proxy
      description: See [The proxy](#the-proxy).
      parameters:
        - {$ref: "#/components/parameters/OptionalIdempotencyKey"}
        - {$ref: "#/components/parameters/Prefer"}
        - {$ref: "#/components/parameters/OwnJustification"}
        - {$ref: "#/components/parameters/OwnOnBehalfOf"}
        - {$ref: "#/components/parameters/OwnMetadata"}
        - {$ref: "#/components/parameters/OwnCallbackURL"}
        - {$ref: "#/components/parameters/OwnCallbackEvents"}
        - {$ref: "#/components/parameters/OwnSupersedes"}
      requestBody:
        description: The body of the call, sent unchanged.
        content:
          "*/*": {}
      responses:
        "202": {$ref: "#/components/responses/FrontAccepted"}
        default: {$ref: "#/components/responses/FrontAnswer"}
    options:
      operationId: proxyOptions
      tags: [proxy]
      x-access: {callers: submit}
      security:
        - apiKey: []
      summary: Send a call through the proxy
      description: See [The proxy](#the-proxy).
      parameters:
        - {$ref: "#/components/parameters/OptionalIdempotencyKey"}
        - {$ref: "#/components/parameters/Prefer"}
        - {$ref: "#/components/parameters/OwnJustification"}
        - {$ref: "#/components/parameters/OwnOnBehalfOf"}
        - {$ref: "#/components/parameters/OwnMetadata"}
        - {$ref: "#/components/parameters/OwnCallbackURL"}
        - {$ref: "#/components/parameters/OwnCallbackEvents"}
        - {$ref: "#/components/parameters/OwnSupersedes"}
      requestBody:
        description: The body of the call, sent unchanged.
        content:
          "*/*": {}
      responses:
        "202": {$ref: "#/components/responses/FrontAccepted"}
        default: {$ref: "#/components/responses/FrontAnswer"}

  /slack/interactions:
    post:
      operationId: slackInteraction
      tags: [slack]
      summary: Clicks and dialogs from Slack
      description: |
        The Slack app's interactivity request URL. Requests are authenticated by Slack's signature over the raw body.
        Returns 404 if Slack is not configured.
      security:
        - slackSignature: []
      parameters:
        - name: X-Slack-Request-Timestamp
          in: header
          required: true
          description: Unix time in seconds. It must be within five minutes of now.
          schema: {type: string}
      requestBody:
        required: true
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [payload]
              properties:
                payload: {type: string, description: "The interaction, as JSON."}
      responses:
        "200":
          description: Acknowledged. The body, if any, tells Slack what to show.
          content:
            application/json: {schema: {type: object, additionalProperties: true}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "404": {$ref: "#/components/responses/NotFound"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /slack/commands:
    post:
      operationId: slackCommand
      tags: [slack]
      summary: The Slack slash command
      description: |
        The request URL of the Slack app's /approvals command. Requests are authenticated by Slack's signature over the raw
        body. Returns 404 if Slack is not configured.
      security:
        - slackSignature: []
      parameters:
        - name: X-Slack-Request-Timestamp
          in: header
          required: true
          description: Unix time in seconds. It must be within five minutes of now.
          schema: {type: string}
      requestBody:
        required: true
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [command, user_id]
              properties:
                command: {type: string, description: "The command, with its slash."}
                text: {type: string, description: "The text after the command."}
                user_id: {type: string, description: "The Slack user who typed it."}
      responses:
        "200":
          description: Acknowledged. The body, if any, tells Slack what to show.
          content:
            application/json: {schema: {type: object, additionalProperties: true}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "404": {$ref: "#/components/responses/NotFound"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /slack/events:
    post:
      operationId: slackEvent
      tags: [slack]
      summary: Events from Slack
      description: |
        The request URL of the Slack app's event subscriptions. Requests are authenticated by Slack's signature over the raw
        body. A repeated event gets a 200 again. Returns 404 if Slack is not configured.
      security:
        - slackSignature: []
      parameters:
        - name: X-Slack-Request-Timestamp
          in: header
          required: true
          description: Unix time in seconds. It must be within five minutes of now.
          schema: {type: string}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [type]
              properties:
                type: {type: string, description: "event_callback, or url_verification, which is answered with its challenge."}
                event_id: {type: string, description: "The same in every delivery of an event."}
      responses:
        "200":
          description: Acknowledged. The body, if any, tells Slack what to show.
          content:
            application/json: {schema: {type: object, additionalProperties: true}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "404": {$ref: "#/components/responses/NotFound"}
        "413": {$ref: "#/components/responses/ContentTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /problems/{code}:
    get:
      operationId: problemPage
      tags: [service]
      summary: What a problem means, and what to do
      description: The help page that the `type` of a request's or a ticket's problem points to.
      security: []
      parameters:
        - name: code
          in: path
          required: true
          description: The code of the problem, with hyphens.
          schema: {type: string, examples: [idempotency-key-reused]}
      responses:
        "200":
          description: An HTML page, or JSON for a client that asks for application/json.
          headers:
            Vary: {schema: {type: string}}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            text/html: {}
            application/json:
              schema: {$ref: "#/components/schemas/ProblemPage"}
        "404": {$ref: "#/components/responses/NotFound"}
        "500": {$ref: "#/components/responses/Internal"}

  /.well-known/jwks.json:
    get:
      operationId: jwks
      tags: [service]
      summary: The public keys that callbacks are signed with
      description: |
        A JWK set (RFC 7517) of Ed25519 keys (RFC 8037), newest first. They verify the `v2a` and `v1a` signatures of endpoints
        that use them. A retired key stays listed while callbacks signed with it may still be delivered.
      security: []
      responses:
        "200":
          description: The keys. The set is empty if no signing key is configured.
          headers:
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/KeySet"}
        "500": {$ref: "#/components/responses/Internal"}

  /healthz:
    get:
      operationId: healthz
      tags: [service]
      summary: Liveness probe
      description: Returns 200 as long as the process serves HTTP.
      security: []
      responses:
        "200":
          description: The process is alive.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Health"}
        "500": {$ref: "#/components/responses/Internal"}

  /readyz:
    get:
      operationId: readyz
      tags: [service]
      summary: Readiness probe
      description: Returns 200 if the database is reachable, its schema is current and the server is not shutting down.
      security: []
      responses:
        "200":
          description: The server is ready.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Health"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /docs:
    get:
      operationId: docs
      tags: [service]
      summary: This document as a web page
      description: The page has no script, and loads nothing else.
      security: []
      responses:
        "200":
          description: The page.
          content:
            text/html: {}
        "500": {$ref: "#/components/responses/Internal"}

  /openapi.yaml:
    get:
      operationId: openapi
      tags: [service]
      summary: This document
      description: The contract that this build was tested against.
      security: []
      responses:
        "200":
          description: This document.
          content:
            application/yaml: {schema: {}}
        "500": {$ref: "#/components/responses/Internal"}

webhooks:
  ticketEvent:
    post:
      operationId: ticketEventWebhook
      x-codeSamples:
        - lang: curl
          source: |
            # Name your receiver in a submit.
            curl -sS "$URL/v1/tickets?fields=id,callback" \
              -H "Authorization: Bearer $KEY" \
              -H "Idempotency-Key: refund-ch_43" \
              -H "Content-Type: application/json" \
              -d '{"upstream": "billing", "method": "POST",
                   "path": "/refunds",
                   "body": {"charge": "ch_43", "amount": 4900},
                   "callback":
                     {"url": "http://127.0.0.1:9000/hook"}}'
        - lang: TypeScript
          source: |
            import { createServer } from "node:http";
            import {
              callbackHandler, nodeListener,
            } from "countersign";

            // Add this to each call:
            //   callback: { url: "http://127.0.0.1:9000/hook" }
            // The handler verifies it with CALLBACK_SECRET.
            const handle = callbackHandler(({ data }) =>
              console.log(data.ticket_id, data.took_effect));
            createServer(nodeListener(handle)).listen(9000);
        - lang: Python
          source: |
            # Add this to each call:
            #   callback={"url": "http://127.0.0.1:9000/hook"}
            # Start it with: flask run --port 9000
            from countersign import handle_callback
            from flask import Flask, request

            app = Flask(__name__)

            def on_event(event):
                data = event["data"]
                print(data["ticket_id"], data.get("took_effect"))

            @app.post("/hook")
            def hook():
                # It verifies signatures with CALLBACK_SECRET.
                return handle_callback(
                    request.get_data(), request.headers, on_event)
      summary: An event of a ticket
      description: |
        Countersign posts the outcome to the `callback.url` of your submit. Your receiver must verify each signature, and answer
        one [challenge](#callback-endpoints) before its first callback. The packages do both. To try it with the demo, run
        `countersign dev --callback http://127.0.0.1:9000/hook`, which prints `CALLBACK_SECRET`.

        The events of final states, `ticket.resolved`, `ticket.stalled` and `ticket.question_asked` are always sent. `callback.events` adds
        others. `ticket.question_asked` carries the question; answer it at `/v1/tickets/{id}/answers`.
        `ticket.checked` brings each finding that changes `took_effect`, and the others too if the caller has
        `callbacks.findings`. It has no `result`.

        Callbacks are signed according to Standard Webhooks. Verify the signature over the raw body before you parse
        it. An endpoint with `message_signature: rfc9421` also gets `Signature-Input` and `Signature`. The submit's
        W3C `traceparent` is repeated.

        Delivery is at least once and unordered. Use `webhook-id` to drop duplicates. To drop outdated events, compare
        `version` with that of earlier callbacks, and never with that of a polled ticket. It also rises across a restore.
      parameters:
        - {$ref: "#/components/parameters/WebhookID"}
        - {$ref: "#/components/parameters/WebhookTimestamp"}
        - {$ref: "#/components/parameters/WebhookSignature"}
      requestBody: {$ref: "#/components/requestBodies/TicketEvent"}
      responses:
        "2XX": {description: "Accepted. Any other response is a failed attempt, which is retried on a schedule."}
        "410": {description: "Stop. The delivery is not retried."}

  endpointVerification:
    post:
      operationId: endpointVerificationWebhook
      summary: Endpoint verification challenge
      description: See [Callback endpoints](#callback-endpoints).
      parameters:
        - {$ref: "#/components/parameters/WebhookID"}
        - {$ref: "#/components/parameters/WebhookTimestamp"}
        - {$ref: "#/components/parameters/WebhookSignature"}
        - {name: webhook-challenge, in: header, description: "32 random bytes in base64.", schema: {type: string}}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [type, timestamp, data]
              properties:
                type: {type: string, const: endpoint.verification}
                timestamp: {type: string, format: date-time}
                data:
                  type: object
                  required: [challenge, caller]
                  properties:
                    challenge: {type: string}
                    caller: {type: string, description: "The caller that this is sent to."}
      responses:
        "204":
          description: The endpoint is verified if the header matches one of its keys.
          headers:
            webhook-challenge-response: {description: "Computed from `webhook-challenge`.", required: true, schema: {type: string}}
        "200":
          description: The endpoint is also verified if the body has the event's challenge.
          content:
            application/json:
              schema:
                type: object
                required: [challenge]
                properties:
                  challenge: {type: string}

components:
  securitySchemes:
    apiKey:
      type: http
      scheme: bearer
      bearerFormat: csk_
      description: "`Authorization: Bearer csk_…`. A key belongs to one caller and is never forwarded to an upstream."
    person:
      type: http
      scheme: bearer
      bearerFormat: csp_ or JWT
      description: |
        `Authorization: Bearer` with a personal key (`csp_…`) or a JWT from a configured identity provider. A JWT must be
        signed with RS256, ES256 or EdDSA and be for the configured audience.
    slackSignature:
      type: apiKey
      in: header
      name: X-Slack-Signature
      description: Slack's `v0=` HMAC-SHA256 over version, timestamp and raw body.

  parameters:
    TicketID:
      name: id
      in: path
      required: true
      description: The ticket's id. An operation that only reads also takes it as cards shorten it.
      schema: {type: string, maxLength: 64, examples: [tkt_01jd8xk3r4f6v8w9y0z1a2b3c4]}
    EndpointID:
      name: id
      in: path
      required: true
      description: The endpoint's id.
      schema: {type: string, maxLength: 64, examples: [end_01jd8xk3r4f6v8w9y0z1a2b3c4]}
    DeliveryID:
      name: id
      in: path
      required: true
      description: The delivery's id, which is also its `webhook-id`.
      schema: {type: string, maxLength: 64, examples: [msg_01jd8xk3r4f6v8w9y0z1a2b3c4]}
    Fields:
      name: fields
      in: query
      description: |
        Limits each ticket to these fields, which are separated by commas. A field that the schema requires is then left
        out unless you name it. An unknown name is refused.

        On one ticket, you can also name `result`, which adds `result_omitted`. It needs the scope `read`, and has the
        rules of access and the effects of the result endpoint.
      schema: {type: string, maxLength: 2000, examples: ["id,state,took_effect"]}
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      required: true
      description: |
        1 to 255 printable ASCII characters, bare or as a Structured Fields string (`"8e03978e-…"`). Choose a new key for
        each call, and reuse it for retries. Keys are scoped to the caller.
      schema: {type: string, minLength: 1, maxLength: 520, examples: ['"8e03978e-40d5-43e8-bc93-6894a57f9324"']}
    Prefer:
      name: Prefer
      in: header
      description: "`wait=N` (RFC 7240) delays the response for up to N seconds, at most 60. `respond-async` is accepted and has no effect."
      schema: {type: string, examples: [wait=30]}
    OptionalIdempotencyKey:
      name: Idempotency-Key
      in: header
      description: Makes it safe to retry the request. Some rules require it.
      schema: {type: string, examples: ['"8e03978e-40d5-43e8-bc93-6894a57f9324"']}
    OwnJustification:
      name: Countersign-Justification
      in: header
      description: |
        The reason for the call, shown to approvers. Latin-1 or UTF-8, whose bytes may be percent-encoded. Always write a percent
        sign as `%25`.
      schema: {type: string, examples: ["customer asked for erasure, case 991", "R%C3%BCckfrage 100%25"]}
    OwnOnBehalfOf:
      name: Countersign-On-Behalf-Of
      in: header
      description: The configured name or e-mail address of the person the caller acts for. Encoded like the justification.
      schema: {type: string}
    OwnMetadata:
      name: Countersign-Metadata
      in: header
      description: A JSON object of strings, like `metadata` in a submit.
      schema: {type: string, examples: ['{"case":"991"}']}
    OwnCallbackURL:
      name: Countersign-Callback-Url
      in: header
      description: Where to post events, like `callback.url` in a submit.
      schema: {type: string}
    OwnCallbackEvents:
      name: Countersign-Callback-Events
      in: header
      description: Events to send in addition to the default ones, separated by commas.
      schema: {type: string, examples: ["ticket.approved, ticket.escalated"]}
    OwnSupersedes:
      name: Countersign-Supersedes
      in: header
      description: The id of the caller's earlier ticket that this one replaces.
      schema: {type: string}
    LastEventID:
      name: Last-Event-ID
      in: header
      description: Streams only. The `id` of the last event that you received. The stream resumes after it.
      schema: {type: string, maxLength: 256}
    IfNoneMatch:
      name: If-None-Match
      in: header
      description: The ETag that you already have.
      schema: {type: string, examples: ['"3"']}
    IfMatch:
      name: If-Match
      in: header
      description: The ETag the ticket must still have.
      schema: {type: string, examples: ['"3"']}
    WebhookID:
      name: webhook-id
      in: header
      required: true
      description: The same for all attempts and redeliveries of one event.
      schema: {type: string, examples: [msg_01jd8xk3r4f6v8w9y0z1a2b3c4]}
    WebhookTimestamp:
      name: webhook-timestamp
      in: header
      required: true
      description: The time of this attempt, as Unix time in seconds. Reject it if it is more than five minutes off.
      schema: {type: string, examples: ["1674087231"]}
    WebhookSignature:
      name: webhook-signature
      in: header
      required: true
      description: One or more `v1,<base64>`, separated by spaces. Each is an HMAC-SHA256 of `<id>.<timestamp>.<raw body>`. At least one must match.
      schema: {type: string}

  headers:
    VaryAccept:
      description: "`Accept`, because the URL has several representations."
      schema: {type: string}
    ListETag:
      description: An opaque tag for the tickets and versions on this page, as this client sees it.
      schema: {type: string, examples: ['"kX3v1p0Jm2s9Qe7RrT4y5w"']}
    Location:
      description: Where to poll the ticket.
      schema: {type: string, examples: [/v1/tickets/tkt_01jd8xk3r4f6v8w9y0z1a2b3c4]}
    OperationLocation:
      description: The same as an absolute URL.
      schema: {type: string}
    RetryAfter:
      description: Seconds to wait before you ask again. Present while the ticket is not done.
      schema: {type: integer, minimum: 1}
    ETag:
      description: The ticket's version, as a strong entity tag. After a finding, a ticket's tag also counts those, as in `"7.1"`.
      schema: {type: string, examples: ['"1"']}
    CacheControl:
      description: Tickets are private and must always be revalidated.
      schema: {type: string}
    Vary:
      schema: {type: string}
    PreferenceApplied:
      description: The wait that was granted.
      schema: {type: string, examples: [wait=30]}
    RateLimit:
      description: The remaining quota (draft-ietf-httpapi-ratelimit-headers). See [Limits](#limits).
      schema: {type: string}
    RateLimitPolicy:
      description: The quota (draft-ietf-httpapi-ratelimit-headers).
      schema: {type: string}

  requestBodies:
    TicketEvent:
      required: true
      content:
        application/json:
          schema: {$ref: "#/components/schemas/CallbackEvent"}
          example:
            type: ticket.succeeded
            timestamp: "2026-03-02T09:12:31.3Z"
            data:
              ticket_id: tkt_01jd8xk3r4f6v8w9y0z1a2b3c4
              caller: payroll
              state: succeeded
              done: true
              send_state: sent
              sequence: 9
              version: 9
              metadata: {case: "991"}
              links: {self: "https://countersign.example.com/v1/tickets/tkt_01jd8xk3r4f6v8w9y0z1a2b3c4"}
              error: null
              result:
                status: 204
                headers: []
                truncated: false
                size: 0
                digest: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855
                duration_ms: 84
                executed_at: "2026-03-02T09:12:31.204Z"
              result_omitted: null
              evidence:
                sequence: 9
                leaf: 5d41c1f4b8a9f2f6f4c9c3b2a190807060504030201ffeeddccbbaa998877665
                checkpoint: ""
                receipt: eyJhbGciOiJFZERTQSJ9.eyJ0aWNrZXRfaWQiOiJ0a3RfMDEifQ.c2lnbmF0dXJl

  responses:
    FrontAccepted:
      description: |
        With `Countersign-State`: the call is waiting for approval or is not done yet, and the body is the ticket, as from
        `POST /v1/tickets`. Without it: the upstream's own 202.
      headers:
        Countersign-Ticket: {schema: {type: string}, description: "The ticket of the call."}
        Countersign-Dropped-Headers: {schema: {type: string}, description: "Names of the request headers that were not sent to the upstream, separated by commas."}
        Countersign-Dropped-Response-Headers: {schema: {type: string}, description: "Names of the upstream's headers that `response_headers` did not pass."}
        Countersign-Dropped-Links: {schema: {type: string}, description: "Names of the response headers from which a URL was removed because it cannot be reached through the proxy. The ticket's result has the original."}
        Countersign-State: {schema: {$ref: "#/components/schemas/State"}, description: "The ticket's state. Only on Countersign's own responses."}
        Location: {schema: {type: string}}
        Operation-Location: {$ref: "#/components/headers/OperationLocation"}
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
        ETag: {schema: {type: string}, description: "The ticket's ETag, on Countersign's own responses."}
        Preference-Applied: {$ref: "#/components/headers/PreferenceApplied"}
        Idempotent-Replayed: {schema: {type: string, const: "true"}}
      content:
        application/json: {schema: {$ref: "#/components/schemas/Ticket"}}
        "*/*": {}
    FrontAnswer:
      description: |
        With `Countersign-Ticket` and no `Countersign-State`, this is the upstream's response. Otherwise it is a problem
        (`application/problem+json`).
      headers:
        Countersign-Ticket: {schema: {type: string}, description: "The ticket of the call."}
        Countersign-Dropped-Headers: {schema: {type: string}, description: "Names of the request headers that were not sent to the upstream, separated by commas."}
        Countersign-Dropped-Response-Headers: {schema: {type: string}, description: "Names of the upstream's headers that `response_headers` did not pass."}
        Countersign-Dropped-Links: {schema: {type: string}, description: "Names of the response headers from which a URL was removed because it cannot be reached through the proxy. The ticket's result has the original."}
        Countersign-State: {schema: {$ref: "#/components/schemas/State"}, description: "The ticket's state. Only on Countersign's own responses about a ticket."}
        Idempotent-Replayed: {schema: {type: string, const: "true"}}
      content:
        application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}
        "*/*": {}
    BadRequest:
      description: The request is malformed. Nothing was done.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          examples:
            unknownField:
              value:
                type: /problems/invalid-body
                title: The request body does not fit the schema
                status: 400
                code: invalid_body
                detail: "unknown field \"upstrem\" (did you mean \"upstream\"?)"
                instance: /v1/tickets
                request_id: 01jd8xk3r4f6v8w9y0z1a2b3c4
                errors: [{pointer: "#/upstrem", detail: "unknown field \"upstrem\" (did you mean \"upstream\"?)"}]
            noKey:
              value:
                type: /problems/idempotency-key-missing
                title: The Idempotency-Key header is missing
                status: 400
                code: idempotency_key_missing
                detail: every submit needs an Idempotency-Key of 1 to 255 characters
                instance: /v1/tickets
                request_id: 01jd8xk3r4f6v8w9y0z1a2b3c4
    Unauthenticated:
      description: No valid credentials.
      headers:
        WWW-Authenticate: {schema: {type: string, examples: ['Bearer realm="countersign"']}}
      content:
        application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}
    Forbidden:
      description: You may not do that. `allowed`, if present, lists what you may ask for.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: /problems/upstream-not-allowed
            title: This caller may not use that upstream
            status: 403
            code: upstream_not_allowed
            detail: "this caller may use: billing, crm"
            instance: /v1/tickets
            request_id: 01jd8xk3r4f6v8w9y0z1a2b3c4
            errors: [{pointer: "#/upstream", detail: "this caller has no access to an upstream of that name"}]
            allowed: [billing, crm]
    NotFound:
      description: The resource does not exist, or you may not see it.
      content:
        application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}
    Gone:
      description: |
        The ticket is past its retention period, which is 30 days by default (`state` and `took_effect` say how it ended).
        Or its data was destroyed on purpose (`shredded`).
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: /problems/gone
            title: The ticket is past its retention period
            status: 410
            code: gone
            detail: the ticket ended on 2026-03-02 and is past its retention period
            instance: /v1/tickets/tkt_01jd8xk3r4f6v8w9y0z1a2b3c4
            request_id: 01jd8xk3r4f6v8w9y0z1a2b3c4
            state: succeeded
    NotAcceptable:
      description: The requested media type is not available.
      content:
        application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}
    Conflict:
      description: The current state does not allow that, or the first submit with this key is still running.
      headers:
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
      content:
        application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}
    PreconditionFailed:
      description: The ticket is not at the version in `If-Match`.
      headers:
        ETag: {$ref: "#/components/headers/ETag"}
      content:
        application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}
    ContentTooLarge:
      description: The body is over the limit, which is 1 MiB by default.
      content:
        application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}
    UnsupportedMediaType:
      description: The body must be application/json in UTF-8, without a Content-Encoding.
      content:
        application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}
    Unprocessable:
      description: The request is well-formed but was refused. Nothing was done, and the Idempotency-Key can be reused.
      headers:
        Retry-After:
          description: With `callback_unverified`, the seconds until a submit can cause another challenge.
          schema: {type: integer, minimum: 1}
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: /problems/callback-refused
            title: The callback URL is refused
            status: 422
            code: callback_refused
            detail: the URL is not under a callback origin of this caller
            instance: /v1/tickets
            request_id: 01jd8xk3r4f6v8w9y0z1a2b3c4
            errors: [{pointer: "#/callback/url", detail: the URL is not under a callback origin of this caller}]
    TooManyRequests:
      description: A quota is exceeded.
      headers:
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
        RateLimit: {$ref: "#/components/headers/RateLimit"}
        RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
      content:
        application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}
    Internal:
      description: An internal error. Quote `request_id` when you report it.
      content:
        application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}
    Unavailable:
      description: The database is unreachable, or the service is overloaded or shutting down.
      headers:
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
      content:
        application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}

  schemas:
    State:
      type: string
      description: The state of a ticket. See [the table](#reading-a-ticket).
      enum:
        [pending, needs_info, approved, executing, succeeded, failed, outcome_unknown, denied, expired, cancelled]
    CallbackState:
      type: string
      description: |
        The delivery state of the latest final event: `none` (no callback was requested), `pending` (not due yet, or being
        retried), `delivered`, or `exhausted` (no more retries).
      enum: [none, pending, delivered, exhausted]
    CallbackEventType:
      type: string
      description: An event that can be posted to a callback.
      enum:
        - ticket.created
        - ticket.question_asked
        - ticket.answered
        - ticket.glass_broken
        - ticket.approved
        - ticket.denied
        - ticket.expired
        - ticket.cancelled
        - ticket.escalated
        - ticket.stalled
        - ticket.unstalled
        - ticket.reopened
        - ticket.tightened
        - ticket.executing
        - ticket.succeeded
        - ticket.failed
        - ticket.outcome_unknown
        - ticket.resolved
    SentEventType:
      type: string
      description: A `CallbackEventType`, or `ticket.checked`, which needs no subscription.
      enum:
        - ticket.created
        - ticket.question_asked
        - ticket.answered
        - ticket.glass_broken
        - ticket.approved
        - ticket.denied
        - ticket.expired
        - ticket.cancelled
        - ticket.escalated
        - ticket.stalled
        - ticket.unstalled
        - ticket.reopened
        - ticket.tightened
        - ticket.executing
        - ticket.succeeded
        - ticket.failed
        - ticket.outcome_unknown
        - ticket.resolved
        - ticket.checked
    EventType:
      type: string
      description: What happened.
      enum:
        - ticket.created
        - ticket.notified
        - ticket.viewed
        - ticket.decided
        - ticket.glass_broken
        - ticket.stage_completed
        - ticket.approved
        - ticket.denied
        - ticket.question_asked
        - ticket.answered
        - ticket.reminded
        - ticket.escalated
        - ticket.stalled
        - ticket.unstalled
        - ticket.expired
        - ticket.cancelled
        - ticket.cancel_requested
        - ticket.claimed
        - ticket.claim_released
        - ticket.released
        - ticket.reopened
        - ticket.tightened
        - ticket.executing
        - ticket.succeeded
        - ticket.failed
        - ticket.outcome_unknown
        - ticket.resolved
        - ticket.refused
        - ticket.callback_delivered
        - ticket.callback_failed
        - ticket.callback_exhausted
        - ticket.redelivery_requested
        - ticket.shredded

    SubmitRequest:
      type: object
      additionalProperties: false
      required: [upstream, method, path]
      properties:
        upstream:
          type: string
          maxLength: 200
          description: The name of a configured upstream.
          examples: [billing]
        method:
          type: string
          maxLength: 20
          description: The method, in any case. The upstream's configuration says which are allowed.
          examples: [DELETE]
        path:
          type: string
          maxLength: 4096
          description: |
            The escaped path below the upstream's base URL, starting with `/`. It is never normalized. A path with dot
            segments, encoded slashes, backslashes, `//` or a query is refused.
          examples: [/customers/42]
        query:
          type: object
          description: The call's query parameters. They are escaped and sorted by name. Repeated values keep their order.
          additionalProperties:
            oneOf:
              - {type: string}
              - {type: array, items: {type: string}}
          examples: [{force: "true", tag: [a, b]}]
        headers:
          type: object
          description: |
            The call's headers. The upstream's configuration must allow each. Countersign adds the credentials; you cannot
            set them here.
          additionalProperties: {type: string}
          examples: [{Accept: application/json}]
        body:
          anyOf: [{}, {type: "null"}] # a list of types would make TypeScript clients reject an interface
          description: |
            The body of the call, as any JSON value. Its bytes are sent unchanged. Sets `Content-Type: application/json` unless
            `headers` has one. If that Content-Type is not JSON, a string is sent as text, without quotes.
            Excludes `body_base64`; `null` means no body.
        body_base64:
          type: string
          contentEncoding: base64
          description: The body of the call as any bytes, in standard base64 with padding. Excludes `body`.
        justification:
          type: string
          maxLength: 4096
          description: The reason for the call, shown to approvers. At most 4,096 characters.
        on_behalf_of:
          type: string
          minLength: 1
          maxLength: 320
          description: |
            The configured name or e-mail address of the person the caller acts for. That person cannot approve this call.
            Under `requesters: slack`, it can be the address or member ID of any colleague in Slack. An unknown person is refused,
            and so is an empty value. Leave the field out if the call is for no one.
        callback:
          $ref: "#/components/schemas/CallbackRequest"
        not_before:
          type: string
          format: date-time
          description: |
            The earliest time to send the call (RFC 3339). It must be in the future, at most 30 days ahead. A call that is
            approved earlier waits until then, and one that is approved later is sent at once.
            Approvers see this time. The offset is required. A space for the `T` and an
            offset without a colon are accepted.
          examples: ["2026-03-02T22:00:00Z"]
        supersedes:
          type: string
          maxLength: 64
          description: The id of the caller's earlier ticket that this one replaces. It is cancelled even if the new call is denied.
          examples: [tkt_01jd8xk3r4f6v8w9y0z1a2b3c4]
        metadata:
          type: object
          description: Your own data, returned with the ticket. At most 32 keys of 64 bytes, with values of 512 bytes.
          maxProperties: 32
          additionalProperties: {type: string}
    CallbackRequest:
      type: object
      description: Where to post events. The URL must be under a callback origin configured for the caller.
      additionalProperties: false
      required: [url]
      properties:
        url: {type: string, maxLength: 2048, examples: ["https://hooks.example.com/countersign"]}
        events:
          type: array
          maxItems: 20
          description: Events to send in addition to the default ones.
          items: {$ref: "#/components/schemas/CallbackEventType"}
    CancelRequest:
      type: object
      additionalProperties: false
      properties:
        reason: {type: string, maxLength: 1000, description: "The reason. At most 1,000 characters."}

    HaltRequest:
      type: object
      additionalProperties: false
      required: [reason]
      properties:
        reason: {type: string, minLength: 1, maxLength: 1000, description: "The reason. At most 1,000 characters."}

    KillSwitch:
      type: object
      required: [halted]
      properties:
        halted: {type: boolean, description: "Whether an operator has halted all calls."}

    LoginLink:
      type: object
      required: [url, expires_at]
      properties:
        url: {type: string, description: "Open it in a browser. Anyone who has it can log in as the person."}
        expires_at: {$ref: "#/components/schemas/Time"}

    DecisionRequest:
      type: object
      additionalProperties: false
      required: [verdict, digest]
      properties:
        verdict: {type: string, enum: [approve, deny, break_glass]}
        digest: {type: string, maxLength: 64, description: "The `digest` of the ticket that the person reviewed."}
        stage:
          type: integer
          minimum: 1
          description: The stage to decide on, counted from 1. Defaults to the current stage.
        comment: {type: string, maxLength: 1000, description: "The reason. At most 1,000 characters. Some rules require it."}
        grant:
          $ref: "#/components/schemas/GrantTerms"
    GrantTerms:
      type: object
      description: |
        Makes an approval cover similar calls too, within the ticket's `grant_offer`. A standing approval is created only
        if every approver does so. It gets the lowest values that they chose.
      additionalProperties: false
      required: [duration_seconds, calls]
      properties:
        duration_seconds: {type: integer, format: int64, minimum: 1, description: "Counted from the last approval."}
        calls: {type: integer, minimum: 1, description: "The number of further calls."}
    GrantOffer:
      type: object
      description: The most that an approver may approve in advance.
      required: [max_duration_seconds, max_calls, same]
      properties:
        max_duration_seconds: {type: integer, format: int64}
        max_calls: {type: integer}
        same: {type: array, items: {$ref: "#/components/schemas/PinnedValue"}}
    PinnedValue:
      type: object
      description: A field that similar calls must have in common.
      required: [field]
      properties:
        field: {type: string, examples: [body.customer]}
        value: {type: string, description: "JSON text. Absent if the current policy does not pin this field, or the call's data was destroyed."}
        at_most: {type: boolean, description: "If true, the field may hold any number from 0 to that of the approved call. A covered ticket has no `value` for it."}
    Grant:
      type: object
      description: |
        A standing approval. A ticket that it covers shows it with `use`. Otherwise it has `state` and `used`.
      required: [id, caller, rule, upstream, same, approvers, max_calls, expires_at]
      properties:
        id: {type: string, description: "The ticket on which it was approved."}
        caller: {type: string}
        rule: {type: string}
        upstream: {type: string}
        same: {type: array, items: {$ref: "#/components/schemas/PinnedValue"}}
        approvers: {type: array, items: {type: string}}
        names: {type: object, additionalProperties: {type: string}, description: "As on a ticket."}
        max_calls: {type: integer}
        expires_at: {$ref: "#/components/schemas/Time"}
        use: {type: integer, minimum: 1, description: "This ticket's number among the calls that it covered."}
        state: {type: string, description: "`active`, `exhausted`, `expired`, `revoked` or `invalid`."}
        used: {type: integer, description: "The number of calls that it has covered."}
        revoked_by: {type: string}
        reason: {type: string, description: "Why it was revoked, or why it is invalid."}
    GrantList:
      type: object
      required: [items, next_page_token]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Grant"}}
        next_page_token: {type: string, description: "Empty at the end."}
    RunRequest:
      type: object
      additionalProperties: false
      required: [name]
      properties:
        name: {type: string, description: "The name of one of the caller's runs."}
        command: {type: array, items: {type: string}, description: "The command line, which approvers see. Leave secrets out."}
        files: {type: array, items: {$ref: "#/components/schemas/RunFile"}, description: "Files that the approval is bound to."}
        show: {type: string, description: "A text for the approvers, such as a plan."}
        justification: {type: string, maxLength: 4096}
        on_behalf_of: {type: string, minLength: 1, maxLength: 320, description: "As in a submit. The run's calls inherit it."}
        metadata: {type: object, additionalProperties: {type: string}}
        callback:
          $ref: "#/components/schemas/CallbackRequest"
    RunFile:
      type: object
      additionalProperties: false
      required: [name, sha256]
      properties:
        name: {type: string, minLength: 1}
        sha256: {type: string, pattern: "^[0-9a-fA-F]{64}$"}
    RunStartRequest:
      type: object
      additionalProperties: false
      description: The command and the files as they are now. They must be those of the request.
      properties:
        command: {type: array, items: {type: string}}
        files: {type: array, items: {$ref: "#/components/schemas/RunFile"}}
    RunFinishRequest:
      type: object
      additionalProperties: false
      required: [exit_status]
      properties:
        exit_status: {type: integer, minimum: 0, maximum: 255}
    StartedRun:
      type: object
      required: [key, heartbeat_seconds, ticket]
      properties:
        key: {type: string, description: "The run's key. Only its hash is stored."}
        heartbeat_seconds: {type: integer, description: "How often to send a heartbeat."}
        ticket: {$ref: "#/components/schemas/Ticket"}
    Run:
      type: object
      required: [name, covers, max_duration_seconds, max_calls, calls, ends_at, ended, exit_status]
      properties:
        name: {type: string}
        covers:
          type: array
          description: The rules whose calls need no further approval. Empty if the run only gates the start of a command.
          items: {$ref: "#/components/schemas/RunCover"}
        max_duration_seconds: {type: integer, format: int64}
        max_calls: {type: integer}
        calls: {type: integer, description: "The number of calls that the run has covered."}
        ends_at: {$ref: "#/components/schemas/NullableTime"}
        ended:
          type: string
          description: Empty until the run ends. Then `exited`, `lost`, `stopped`, `time_limit`, `call_limit` or `invalid`.
        stopped_by: {type: string}
        reason: {type: string, description: "Why it was stopped, or is invalid."}
        exit_status: {type: [integer, "null"], description: "As the caller reported it."}
    RunCover:
      type: object
      required: [rule, upstreams, calls]
      properties:
        rule: {type: string}
        upstreams: {type: array, items: {type: string}}
        calls: {type: string, description: "The calls that the rule matches, in words."}
    InRun:
      type: object
      required: [id, name, use]
      properties:
        id: {type: string, description: "The run's ticket."}
        name: {type: string}
        use: {type: integer, description: "The number of this call, from 1."}
    RunList:
      type: object
      required: [items, next_page_token]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/TicketSummary"}}
        next_page_token: {type: string, description: "Empty at the end."}
    QuestionRequest:
      type: object
      additionalProperties: false
      required: [question]
      properties:
        question: {type: string, minLength: 1, maxLength: 1500, description: "At most 1,500 characters."}
    AnswerRequest:
      type: object
      additionalProperties: false
      required: [answer]
      properties:
        answer: {type: string, minLength: 1, maxLength: 4096, description: "At most 4,096 characters."}
        question:
          type: integer
          minimum: 1
          description: The `number` of the question that this answers. If another is open, the answer gets 409 `stale`. Defaults to the open question.
    ResolveRequest:
      type: object
      additionalProperties: false
      required: [outcome, reason]
      properties:
        outcome: {type: string, enum: [succeeded, failed]}
        reason: {type: string, minLength: 1, maxLength: 1000, description: "How the operator verified the outcome. At most 1,000 characters."}
        correct:
          type: boolean
          description: |
            Confirms a finding on a call that is not in doubt, or that has a finding. Without it, those get 409. If the newest
            finding has the same outcome, only `report` can change anything.
        report:
          type: object
          maxProperties: 10
          additionalProperties: {type: string, minLength: 1, maxLength: 200}
          description: Values for the names that the ticket's report reads from the response. They replace earlier values.
          examples: [{id: po_93on}]
    Report:
      type: object
      additionalProperties: {type: [string, boolean, "null"]}
      description: |
        The values of the rule's `report`, by name; absent if it has none. A number is an exact decimal string. A value from
        the response is null until the ticket is `done`. A finding can set it later.
    ShredRequest:
      type: object
      additionalProperties: false
      required: [reason]
      properties:
        reason: {type: string, minLength: 1, maxLength: 1000, description: "The reason, for the audit log. At most 1,000 characters."}
    ExplainRequest:
      type: object
      description: A call, as in a submit. A submit's other fields are accepted too, so its body can be sent unchanged.
      additionalProperties: false
      required: [upstream, method, path]
      properties:
        caller: {type: string, maxLength: 200, description: "The caller that would make the call. Required for people. A caller defaults to itself."}
        upstream: {type: string, maxLength: 200, description: "As in a submit.", examples: [billing]}
        method: {type: string, maxLength: 20, examples: [DELETE]}
        path: {type: string, maxLength: 4096, examples: [/customers/42]}
        query:
          type: object
          additionalProperties:
            oneOf:
              - {type: string}
              - {type: array, items: {type: string}}
        headers: {type: object, additionalProperties: {type: string}}
        body:
          anyOf: [{}, {type: "null"}] # a list of types would make TypeScript clients reject an interface
          description: Any JSON value, as in a submit.
        body_base64: {type: string, contentEncoding: base64}
        on_behalf_of: {type: string, minLength: 1, maxLength: 320}
        justification: {type: string, maxLength: 4096, description: "Validated, but has no effect."}
        metadata: {type: object, additionalProperties: {type: string}, description: "Validated, but has no effect."}
        callback:
          description: Validated, except for whether the endpoint is verified. No challenge is sent.
          $ref: "#/components/schemas/CallbackRequest"
        not_before: {type: string, format: date-time, description: "Validated and taken into account as in a submit."}
        supersedes: {type: string, maxLength: 64, description: "Its format is validated, but it has no effect."}
    Explanation:
      type: object
      required: [caller, rule, action, reason, problem, steps, stages]
      properties:
        caller: {type: string}
        rule: {type: string, description: "The rule that matches; empty when none does."}
        action:
          type: string
          enum: [approve, allow, deny]
          description: The rule's action, or `deny` if no rule matches.
        reason: {type: string, description: "The reason for a `deny`. With `approve`, the rules that were added for another reading of the call."}
        problem: {type: string, description: "Why a submit would be refused although a rule matches, such as that no one could approve it. Otherwise empty."}
        runs: {type: array, items: {type: string}, description: "The caller's runs in which the call would need no further approval."}
        summary:
          description: What the call does, in the words of its rule. Absent if the rule has no summary.
          allOf: [{$ref: "#/components/schemas/CallSummary"}]
        steps:
          type: array
          description: The rules in order, up to the first that matches.
          items: {$ref: "#/components/schemas/ExplanationStep"}
        stages:
          type: array
          description: The stages that the rule requires.
          items: {$ref: "#/components/schemas/ExplanationStage"}
        grant_offer:
          $ref: "#/components/schemas/GrantOffer"
    ExplanationStep:
      type: object
      required: [rule, matched, why]
      properties:
        rule: {type: string}
        matched: {type: boolean}
        why: {type: string}
    ExplanationStage:
      type: object
      required: [name, need, people, problem]
      properties:
        name: {type: string}
        need:
          type: array
          description: The approver sets, all of which must be met.
          items: {$ref: "#/components/schemas/ApproverSet"}
        people:
          type: array
          description: The people in the sets, and their current delegates.
          items: {$ref: "#/components/schemas/Eligibility"}
        escalate:
          type: array
          description: The escalations to come, in order.
          items: {$ref: "#/components/schemas/Escalation"}
        problem: {type: string, description: "Why no one could complete this stage, or empty."}
    Escalation:
      type: object
      required: [after_seconds, mode]
      properties:
        after_seconds: {type: integer, format: int64, minimum: 0, description: "The delay after the start of the stage."}
        mode: {type: string, enum: [add, replace]}
        to: {type: array, items: {type: string}, description: "The people and groups who are asked."}
        need:
          type: array
          description: The approver sets that replace the stage's from then on.
          items: {$ref: "#/components/schemas/ApproverSet"}
    ApproverSet:
      type: object
      required: [from, approvals]
      properties:
        from: {type: array, items: {type: string}, description: "People and groups."}
        approvals: {type: integer, minimum: 1}
    Eligibility:
      type: object
      required: [person, can]
      properties:
        person: {type: string}
        can: {type: boolean, description: "Whether they could approve now."}
        for: {type: string, description: "The absent person for whom they would decide."}
        sets: {type: array, items: {type: string}, description: "The names through which they belong to the stage."}
        code: {type: string, description: "The `code` with which their decision would be refused."}
        reason: {type: string, description: "Why they cannot approve."}

    Time:
      type: string
      format: date-time
      description: RFC 3339 in UTC with milliseconds.
      examples: ["2026-03-02T09:00:00.000Z"]
    NullableTime:
      type: [string, "null"]
      format: date-time
      description: RFC 3339 in UTC with milliseconds, or null if it has not happened.
      examples: ["2026-03-02T09:00:00.000Z"]
    Links:
      type: object
      description: Absolute URLs.
      required: [self, result, events, cancel]
      properties:
        self: {type: string}
        result: {type: string}
        events: {type: string}
        cancel: {type: string}
    Callback:
      type: object
      required: [url, events, state]
      properties:
        url: {type: [string, "null"], description: "Null if no callback was requested."}
        events:
          type: array
          items: {$ref: "#/components/schemas/CallbackEventType"}
        state: {$ref: "#/components/schemas/CallbackState"}
    TicketError:
      type: object
      description: Why a ticket ended without success, as a problem object (RFC 9457).
      required: [type, title, code, detail]
      properties:
        type: {type: string, examples: [/problems/denied]}
        title: {type: string}
        code:
          type: string
          description: Such as `denied`, `denied_by_policy`, `expired`, `approval_stale`, `approval_withdrawn`, `policy_tightened`, `duplicate_call`, `cancelled`, `superseded`. More may come.
        detail: {type: string}
    StageProgress:
      type: object
      description: The progress of approvals, counted with the current group memberships.
      required: [name, index, of, needed, have, round]
      properties:
        name: {type: string}
        index: {type: integer, minimum: 1, description: "The current stage, from 1."}
        of: {type: integer, minimum: 1, description: "How many stages there are."}
        needed: {type: integer, minimum: 0, description: "Approvals the stage needs."}
        have: {type: integer, minimum: 0, description: "Approvals it has."}
        round: {type: integer, minimum: 0, description: "0 for an original stage. For a stage that a stricter policy added, the number of that amendment."}
    Stall:
      type: object
      description: Why no one can currently complete the ticket.
      required: [reason, since]
      properties:
        reason: {type: string}
        since: {$ref: "#/components/schemas/Time"}
    Notification:
      type: object
      description: |
        Whether the approvers have been notified in Slack. It can change without a change to the ticket's version.
      required: [status, detail]
      properties:
        status:
          type: string
          enum: [none, queued, sent, delayed, failed]
          description: |
            `none`: the ticket is not waiting for anyone, or Slack is not configured. `queued`: a message is about to be
            sent. `sent`: at least one message is in Slack. `delayed`: no message has arrived after a minute, or Slack is
            not accepting messages; it is sent as soon as possible. `failed`: Slack rejected the message at every
            destination. The ticket can always be decided through this API.
        detail: {type: string, description: "The reason, or how many messages were sent. May be empty."}
    GlassBroken:
      type: object
      description: The approval that bypassed the stages.
      required: [person, comment, at]
      properties:
        person: {type: string}
        comment: {type: string}
        at: {$ref: "#/components/schemas/Time"}
        own_call: {type: boolean, description: "True if the person is a requester of the call. Otherwise it is absent."}
    Question:
      type: object
      description: An approver's question.
      required: [person, text, asked_at]
      properties:
        number: {type: integer, minimum: 1, description: "Counts the ticket's questions from 1. Tickets and callbacks have it; event lists do not."}
        person: {type: string}
        text: {type: string}
        asked_at: {$ref: "#/components/schemas/Time"}
        answer: {type: string}
    Decision:
      type: object
      description: One verdict of one person on one stage.
      required: [person, verdict, stage, comment, via, at]
      properties:
        person: {type: string}
        for: {type: string, description: "The absent person for whom they decided."}
        verdict: {type: string, enum: [approve, deny, break_glass]}
        stage: {type: integer, minimum: 1, description: "Counted from 1."}
        groups:
          type: array
          description: The groups through which the person could decide.
          items: {type: string}
        comment: {type: string}
        via: {type: string, description: "Where the decision was made, such as `slack` or `api`."}
        grant:
          $ref: "#/components/schemas/GrantTerms"
        at: {$ref: "#/components/schemas/Time"}
        counts:
          type: boolean
          description: Whether the decision counts. On a ticket that is `done`, it never changes. Event lists do not have it.
        lapsed_at:
          description: When this approval stopped counting. Absent while it counts.
          $ref: "#/components/schemas/Time"
    CallSummary:
      type: object
      description: Its texts quote the call and are not escaped. Redacted values read `[redacted]`.
      required: [title, fields, error]
      properties:
        title: {type: string, description: "Empty if `error` is set."}
        fields:
          type: array
          items: {$ref: "#/components/schemas/SummaryField"}
        error: {type: string, description: "Why the summary could not be evaluated. Otherwise empty."}
    SummaryField:
      type: object
      required: [label, value]
      properties:
        label: {type: string}
        value: {type: string}
    TicketSummary:
      type: object
      required:
        - id
        - state
        - done
        - send_state
        - may_have_been_made
        - reason
        - query
        - requesters
        - approvers
        - version
        - caller
        - on_behalf_of
        - upstream
        - method
        - path
        - raw_query
        - justification
        - metadata
        - callback
        - rule
        - digest
        - fingerprint
        - error
        - created_at
        - updated_at
        - expires_at
        - approved_at
        - execute_by
        - execution_started_at
        - finished_at
        - cancel_requested_at
        - not_before
        - supersedes
        - superseded_by
        - stalled
        - links
      properties:
        id: {type: string, pattern: "^tkt_[0-9a-hjkmnp-tv-z]{26}$", description: "Sorts by time; otherwise opaque."}
        state: {$ref: "#/components/schemas/State"}
        done: {type: boolean, description: "Whether the state is final."}
        send_state:
          type: string
          enum: [not_sent, sent, unknown]
          description: |
            Whether the call reached the upstream. `not_sent` on a ticket that is `done` is a promise: the call was not sent
            and never will be, so it is safe to submit it again. `sent`: the upstream responded, or an operator found that
            the call succeeded. `unknown`: the call may have been sent. For a run, it says whether the command was started.
            To decide whether to submit again, read `took_effect` instead.
        may_have_been_made:
          type: boolean
          description: |
            True if you must check the upstream before you submit the call again. Either `send_state` is `unknown`, other than
            because of attempts that are still going on, or the call has failed and may have taken effect, as after a 502.
            Once the ticket is `done`, read `took_effect` instead.
        took_effect:
          type: [string, "null"]
          enum: ["yes", "no", "unknown", null]
          description: |
            Whether the call took effect; null until the ticket is `done`. Submit the call again only after `no`. `yes` can
            mean only that the upstream accepted the call. A `finding` can change each value later.
        report: {$ref: "#/components/schemas/Report"}
        finding:
          description: The newest of what operators recorded with `resolve`, or a late response that contradicts them. It can change without a new `version`.
          allOf: [{$ref: "#/components/schemas/Finding"}]
        reason:
          type: string
          description: Why the ticket ended, in the words of the person or caller who ended it, or else as in `error`. Empty if there is no reason.
        query: {type: string, description: "The query without `?`, with `[redacted]` for each hidden value."}
        requesters:
          type: array
          description: The people who counted as requesters at the submit. These are the caller's owners, and the person it acts for.
          items: {type: string}
        approvers:
          type: array
          description: The people whose approval counts, also under a standing approval or a run.
          items: {type: string}
        version: {type: integer, format: int64, minimum: 1, description: "Increases with every event."}
        caller: {type: string, description: "The caller that submitted it."}
        on_behalf_of: {type: string, description: "The person the caller acts for; empty when none was named."}
        result_truncated: {type: boolean, description: "True if the call succeeded, but its stored response is incomplete. Otherwise absent."}
        requester_proved: {type: boolean, description: "Whether a token, a form or the person's own key proves that person. Absent if the caller only stated it."}
        names:
          type: object
          additionalProperties: {type: string}
          description: Names to show for the people on this ticket who are stored under a Slack account, such as `slack:U0123ABCD`.
        upstream: {type: string}
        method: {type: string}
        path: {type: string}
        raw_query: {type: string, description: "The query exactly as it is sent, without `?`."}
        justification: {type: string}
        metadata: {type: object, additionalProperties: {type: string}, description: "Your own data, as you submitted it."}
        callback: {$ref: "#/components/schemas/Callback"}
        rule: {type: string, description: "The matching rule, or empty if none matched."}
        summary:
          description: What the call does, in the words of its rule. Absent if the rule has no summary, or the ticket was shredded.
          allOf: [{$ref: "#/components/schemas/CallSummary"}]
        run:
          description: Set if the ticket approves a whole command. Its `method` is then `RUN`, and its `upstream` is empty.
          allOf: [{$ref: "#/components/schemas/Run"}]
        waiting: {$ref: "#/components/schemas/CallWait"}
        in_run:
          description: Set if a run covers this call.
          allOf: [{$ref: "#/components/schemas/InRun"}]
        digest: {type: string, description: "An HMAC-SHA256, in hex, over everything that an approval is bound to. Each ticket has its own key."}
        fingerprint: {type: string, description: "The short form of the digest that approvers see."}
        error:
          description: Null unless the ticket ended without success.
          oneOf:
            - {$ref: "#/components/schemas/TicketError"}
            - {type: "null"}
        created_at: {$ref: "#/components/schemas/Time"}
        updated_at: {$ref: "#/components/schemas/Time"}
        expires_at: {$ref: "#/components/schemas/Time", description: "The ticket expires if it is not decided by then."}
        approved_at: {$ref: "#/components/schemas/NullableTime"}
        execute_by: {$ref: "#/components/schemas/NullableTime"}
        execution_started_at: {$ref: "#/components/schemas/NullableTime"}
        finished_at: {$ref: "#/components/schemas/NullableTime"}
        cancel_requested_at: {$ref: "#/components/schemas/NullableTime"}
        not_before: {$ref: "#/components/schemas/NullableTime"}
        supersedes: {type: [string, "null"], description: "The ticket that this one replaced."}
        superseded_by: {type: [string, "null"], description: "The ticket that replaced this one."}
        stalled:
          description: Set while too few approvers remain, or the configuration lacks the ticket's caller or requester.
          oneOf:
            - {$ref: "#/components/schemas/Stall"}
            - {type: "null"}
        links: {$ref: "#/components/schemas/Links"}
    Ticket:
      description: |
        One privileged call and its state. A caller needs eight fields:
        * `id` and your own `metadata` identify the ticket.
        * `state` and `done` say how far it is. Until it is done, answer any `question`.
        * `took_effect` says how it ended, `reason` says why, and `result` is the upstream's response.

        Five fields describe the ending: `took_effect`, `state`, `error`, `send_state` and `may_have_been_made`.
        **Trust only** `took_effect`. The others tell how the ticket got there. A `failed` call may have taken effect, and an
        operator can find that a `succeeded` one did not.
      x-essential: [id, took_effect, done, state, reason, result, question, metadata]
      allOf:
        - {$ref: "#/components/schemas/TicketSummary"}
        - type: object
          required: [stage, waiting_for, question, decisions, break_glass, notification, evidence, may_have_been_made, on_hold]
          properties:
            stage:
              description: Null if the rule requires no approval, or a standing approval covers the call.
              oneOf:
                - {$ref: "#/components/schemas/StageProgress"}
                - {type: "null"}
            waiting_for:
              type: array
              description: The names of the people who can still decide on the current stage.
              items: {type: string}
            question:
              description: The open question, in `needs_info`; otherwise the latest one, with its answer.
              oneOf:
                - {$ref: "#/components/schemas/Question"}
                - {type: "null"}
            decisions:
              type: array
              items: {$ref: "#/components/schemas/Decision"}
            break_glass:
              description: Set if the current approval bypassed the stages.
              oneOf:
                - {$ref: "#/components/schemas/GlassBroken"}
                - {type: "null"}
            notification: {$ref: "#/components/schemas/Notification"}
            evidence: {$ref: "#/components/schemas/Evidence"}
            call: {$ref: "#/components/schemas/ShownCall"}
            warnings:
              type: array
              items: {type: string}
              description: The warnings of a waiting ticket's card, the changes from a request that it replaces, and where to see its preview. A caller gets only those about changed rules. They change without a new `version`.
            minor_warnings:
              type: array
              items: {type: string}
              description: Those of `warnings` that are not grave.
            remarks:
              type: array
              items: {type: string}
              description: The decisions, questions and answers on an open ticket, as sentences. They come with `warnings`.
            upstream_key: {type: string, description: "The idempotency key that the upstream gets instead of the ticket's ID, under a rule with `unique`. Operators also get the key of a finished call that has its own."}
            reads: {type: boolean, description: "Set with `result_truncated` if the call is known to change nothing."}
            grant: {$ref: "#/components/schemas/Grant"}
            grant_offer: {$ref: "#/components/schemas/GrantOffer"}
            may_have_been_made: {type: boolean, description: "As in the summary."}
            duplicate: {$ref: "#/components/schemas/Duplicate"}
            waiting: {$ref: "#/components/schemas/CallWait"}
            result:
              description: The upstream's response, or null. A ticket has it only if `fields` names it.
              oneOf:
                - {$ref: "#/components/schemas/Result"}
                - {type: "null"}
            result_omitted:
              type: [string, "null"]
              description: |
                Comes with `result`, and says why that is null although the upstream responded. `too_large`: it has over
                256 KiB, so read it at `links.result`. `erased`: it was shredded, or is past its retention. `forbidden`: you
                may not read it. `unavailable`: a submit could not read it, so poll the ticket.
            your_vote:
              type: object
              description: |
                How each verdict of yours would fare now, by verdict. Only a person gets it, and only if `fields` names it.
                Nothing is recorded.
              additionalProperties:
                type: object
                required: [needs_comment]
                properties:
                  needs_comment: {type: boolean, description: Whether the verdict needs a comment.}
                  consequence: {type: string, description: What an approval leads to.}
                  status: {type: integer, description: "The status of the refusal, if the verdict would not count."}
                  code: {type: string, description: The code of that refusal.}
                  detail: {type: string, description: The reason for that refusal.}
            on_hold:
              type: string
              enum: ["", halted, log_held, log_unseen]
              description: |
                Why an `approved` call is not being sent. A hold applies to all upstreams. `halted`: an operator stopped all
                calls. `log_held`: the audit log contradicts a published checkpoint, and an operator must investigate.
                `log_unseen`: the database restarted, and the process that signs the log has not checked it yet, which takes
                seconds. Otherwise empty.
    Finding:
      type: object
      required: [outcome, reason, person, at]
      properties:
        outcome:
          type: string
          enum: [succeeded, failed]
          description: "`succeeded` if the call took effect, and `failed` if it did not."
        reason: {type: string, description: "How the operator knows, or what the late response was."}
        person: {type: string, description: "The operator, or `Countersign` for a late response."}
        at: {$ref: "#/components/schemas/Time"}
    Duplicate:
      type: object
      description: |
        Another ticket that reserves the same values under a rule with `unique`. A refused submit has it, and has its `status` in
        the header `Countersign-Duplicate`. A ticket has it if a correction or a late response has made the two collide. It can then
        change without a new `version`, and a caller gets it only once the ticket is done.
      required: [kind, status]
      properties:
        kind: {type: string, description: "The rule's `kind`.", examples: [payout]}
        status: {type: string, description: "`waiting` until the other ticket is done, and then `in_doubt` or `took_effect`."}
        ticket: {type: string, description: "The other ticket's ID, if you may read it."}
    CallWait:
      type: object
      description: Why an approved call waits for its first or its next attempt. It can change without a new `version`.
      required: [reason, detail, next_attempt_at, until]
      properties:
        reason:
          type: string
          description: |
            `queued`, `scheduled`, `on_repeat`, `retry`, `rate_limited`, `order`, `rate`, `concurrency`, `caller_limit`, `breaker`,
            `upstream_unreachable`, `credential_unavailable`, `credential_rejected`, `tools_unlisted`, `approvers_unconfirmed`,
            `configuration`, `memory`, or the value of `on_hold`. New reasons can appear.
        detail: {type: string, description: "The reason in words, with what any earlier attempts have brought."}
        next_attempt_at: {$ref: "#/components/schemas/NullableTime"}
        until: {$ref: "#/components/schemas/Time"}
    Evidence:
      type: object
      description: |
        Store this to be able to prove later that the audit log was altered. See docs/audit.md.
      required: [sequence, leaf, checkpoint]
      properties:
        sequence: {type: integer, format: int64, description: "The sequence number of the ticket's latest event."}
        leaf: {type: string, description: "That event's hash in the log, in hex."}
        checkpoint:
          type: string
          description: |
            The log's latest signed checkpoint (C2SP tlog-checkpoint). It may be a few seconds older than the event. Empty
            before the first checkpoint.
        receipt:
          type: string
          description: The signed receipt (a compact JWS), in callbacks about a call that was sent. See `/v1/tickets/{id}/receipt`.
    Receipt:
      type: object
      required: [receipt, proof]
      properties:
        receipt:
          type: string
          description: A compact JWS (RFC 7515), signed with EdDSA. Its `cert` header certifies the signing key with the log's key.
        proof:
          description: Null until a checkpoint covers the event, which takes seconds.
          oneOf:
            - {$ref: "#/components/schemas/ReceiptProof"}
            - {type: "null"}
    ReceiptProof:
      type: object
      description: The inclusion proof from the event to the root of the log (RFC 6962).
      required: [leaf_index, hashes, checkpoint]
      properties:
        leaf_index: {type: integer, format: int64}
        hashes:
          type: array
          description: In base64.
          items: {type: string}
        checkpoint: {type: string, description: "The signed checkpoint whose root the hashes lead to."}
    ShownCall:
      type: object
      description: |
        The rest of the call as it will be sent, with `[redacted]` for the parts that its rule hides. Only people get this
        field. If `complete` is false, part of the call cannot be shown; do not approve based on it.
        Under a `sensitive` rule, each response with a body is first recorded as `body.read`.
      required: [query, headers, body, body_bytes, complete]
      properties:
        query: {type: string}
        headers:
          type: array
          items: {$ref: "#/components/schemas/Header"}
        body: {type: string}
        body_base64: {type: string, description: "The body, if it is not text."}
        body_bytes: {type: integer, description: "The size of the body as it will be sent."}
        complete: {type: boolean}
    TicketList:
      type: object
      required: [items, next_page_token]
      properties:
        items:
          type: array
          items: {$ref: "#/components/schemas/TicketSummary"}
        next_page_token: {type: string, description: "Empty at the end."}
        searched_back_to:
          type: string
          format: date-time
          description: Present if the page ended before the history did. Older tickets were not examined; continue with `next_page_token`.

    DeliveryState:
      type: string
      enum: [pending, delivered, exhausted]
    CallbackEndpoint:
      type: object
      required: [id, caller, origin, state, verification, disabled, health, settings, created_at, links]
      properties:
        id: {type: string}
        caller: {type: string}
        origin: {type: string, description: "scheme://host:port, with the port written out."}
        state:
          type: string
          description: |
            Callbacks are sent only to an `active` endpoint. `unconfigured`: it was removed from the configuration.
            `disabled`: it must be enabled first. `unverified`: it has not passed verification. `held`: it asked for a
            pause. `resting`: its circuit breaker is open after repeated failures.
          enum: [active, unconfigured, disabled, unverified, held, resting]
        verification: {$ref: "#/components/schemas/EndpointVerification"}
        disabled:
          oneOf:
            - {$ref: "#/components/schemas/EndpointDisabled"}
            - {type: "null"}
        health: {$ref: "#/components/schemas/EndpointHealth"}
        settings:
          description: The endpoint's settings, or null if it was removed from the configuration.
          oneOf:
            - {$ref: "#/components/schemas/EndpointSettings"}
            - {type: "null"}
        held: {type: integer, description: "Only in the response to enable: the number of deliveries that were waiting."}
        created_at: {$ref: "#/components/schemas/Time"}
        links: {$ref: "#/components/schemas/EndpointLinks"}
    KeySet:
      type: object
      required: [keys]
      properties:
        keys:
          type: array
          items:
            type: object
            required: [kty, crv, x, kid, alg, use]
            properties:
              kty: {type: string, const: OKP}
              crv: {type: string, const: Ed25519}
              x: {type: string, description: "The public key, 32 bytes in base64url without padding."}
              kid: {type: string, description: "Its thumbprint (RFC 7638)."}
              alg: {type: string, const: EdDSA}
              use: {type: string, const: sig}
    EndpointVerification:
      type: object
      required: [state, verified_at, how, tries, next_at, error, url]
      properties:
        state: {type: string, enum: [unverified, verified, waived]}
        verified_at: {$ref: "#/components/schemas/NullableTime"}
        how: {type: string, enum: ["", challenge, cloudevents]}
        tries: {type: integer, description: "The number of failed verification attempts."}
        next_at: {$ref: "#/components/schemas/NullableTime"}
        error: {type: string, description: "The error of the last attempt, or empty."}
        url: {type: string, description: "Where the challenge is sent, or empty if that is not known yet."}
    EndpointDisabled:
      type: object
      required: [at, by, reason]
      properties:
        at: {$ref: "#/components/schemas/Time"}
        by: {type: string, description: "Who disabled it. `Countersign` if the service did."}
        reason: {type: string}
    EndpointHealth:
      type: object
      required: [failures, failing_since, succeeded_at, failed_at, held_until, resting_until]
      properties:
        failures: {type: integer, description: "Failed attempts in a row."}
        failing_since: {$ref: "#/components/schemas/NullableTime"}
        succeeded_at: {$ref: "#/components/schemas/NullableTime"}
        failed_at: {$ref: "#/components/schemas/NullableTime"}
        held_until: {description: "The end of the pause that the endpoint asked for, or null.", $ref: "#/components/schemas/NullableTime"}
        resting_until: {description: "When the open circuit breaker allows the next attempt, or null.", $ref: "#/components/schemas/NullableTime"}
    EndpointSettings:
      type: object
      required: [payload, signature, message_signature, concurrency, rate_per_minute, timeout_ms, schedule_s, disable_after_s]
      properties:
        payload: {type: string, enum: [auto, full, thin]}
        signature: {type: string, enum: [hmac, ed25519]}
        message_signature: {type: string, enum: [none, rfc9421]}
        concurrency: {type: integer}
        rate_per_minute: {type: number, format: double, description: "0 means no limit. If the configuration sets none, this is the rate that the endpoint asked for at verification."}
        timeout_ms: {type: integer, format: int64}
        schedule_s:
          type: array
          description: The delay before each attempt, in seconds. Empty for the default schedule.
          items: {type: number, format: double}
        disable_after_s: {type: integer, format: int64}
    EndpointLinks:
      type: object
      required: [self, stats, deliveries]
      properties:
        self: {type: string}
        stats: {type: string}
        deliveries: {type: string}
    CallbackEndpointList:
      type: object
      required: [items, next_page_token]
      properties:
        items:
          type: array
          items: {$ref: "#/components/schemas/CallbackEndpoint"}
        next_page_token: {type: string, description: "Empty at the end."}
    DisableRequest:
      type: object
      additionalProperties: false
      required: [reason]
      properties:
        reason: {type: string, minLength: 1, maxLength: 500, description: "At most 500 characters."}
    TestEndpointRequest:
      type: object
      additionalProperties: false
      properties:
        url: {type: string, maxLength: 2048, description: "A URL under the endpoint's origin. Defaults to the verification URL, then to the URL of the newest delivery. If neither exists, the response is 422."}
    EndpointTest:
      type: object
      required: [delivered, status, error, class, duration_ms, timing, response]
      properties:
        delivered: {type: boolean}
        status: {type: integer, description: "0 if there was no response."}
        error: {type: string}
        class: {type: string, description: "The kind of failure, such as dns, tls, timeout or http_status. Empty on success."}
        duration_ms: {type: integer, format: int64}
        timing: {$ref: "#/components/schemas/AttemptTiming"}
        response: {type: string, description: "The start of the response body. Only for verified endpoints."}
    RecoverRequest:
      type: object
      additionalProperties: false
      required: [since]
      properties:
        since: {type: string, format: date-time}
        until: {type: string, format: date-time, description: "Defaults to now."}
        states:
          type: array
          description: Defaults to `exhausted`.
          maxItems: 3
          items: {$ref: "#/components/schemas/DeliveryState"}
    Recovery:
      type: object
      required: [id, endpoint, state, since, until, states, total, redelivered, refused, reason, created_at, finished_at, links]
      properties:
        id: {type: string}
        endpoint: {type: string}
        state:
          type: string
          description: "`stopped` means that it ended early; `reason` says why."
          enum: [running, done, stopped]
        since: {$ref: "#/components/schemas/Time"}
        until: {$ref: "#/components/schemas/Time"}
        states:
          type: array
          items: {$ref: "#/components/schemas/DeliveryState"}
        total: {type: integer, description: "The number of matching deliveries when the recovery was requested."}
        redelivered: {type: integer, description: "How many have been rescheduled so far."}
        refused: {type: integer, description: "How many were skipped because they reached their limit of attempts."}
        reason: {type: string, description: "Empty unless it is stopped."}
        created_at: {$ref: "#/components/schemas/Time"}
        finished_at: {$ref: "#/components/schemas/NullableTime"}
        links:
          type: object
          required: [self, endpoint]
          properties:
            self: {type: string}
            endpoint: {type: string}
    EndpointStats:
      type: object
      required: [since, pending, due, sending, oldest_due, delivered, exhausted, attempts, failed, p50_ms, p99_ms]
      properties:
        since: {$ref: "#/components/schemas/Time"}
        pending: {type: integer, description: "The number of pending deliveries."}
        due: {type: integer, description: "How many of those are already due."}
        sending: {type: integer}
        oldest_due: {$ref: "#/components/schemas/NullableTime"}
        delivered: {type: integer, description: "How many deliveries created after `since` were delivered."}
        exhausted: {type: integer}
        attempts: {type: integer}
        failed: {type: integer, description: "Attempts that did not end with 2xx."}
        p50_ms: {type: number, format: double}
        p99_ms: {type: number, format: double}
    Delivery:
      type: object
      required: [id, ticket_id, sequence, type, caller, endpoint_id, url, state, attempts, trigger, next_attempt_at, sending, created_at, links]
      properties:
        id: {type: string, description: "The delivery's `webhook-id`."}
        ticket_id: {type: string}
        sequence: {type: integer, format: int64, description: "The event's sequence number in its ticket."}
        type: {type: string, description: "The event's type."}
        caller: {type: string}
        endpoint_id: {type: string}
        url: {type: string, description: "People see only the origin."}
        state: {$ref: "#/components/schemas/DeliveryState"}
        attempts: {type: integer}
        trigger: {type: string, enum: [auto, manual], description: "What triggers the next attempt: the schedule or a request."}
        next_attempt_at: {$ref: "#/components/schemas/NullableTime"}
        sending: {type: boolean}
        created_at: {$ref: "#/components/schemas/Time"}
        links: {$ref: "#/components/schemas/DeliveryLinks"}
    DeliveryLinks:
      type: object
      required: [self, redeliver, ticket, endpoint]
      properties:
        self: {type: string}
        redeliver: {type: string}
        ticket: {type: string}
        endpoint: {type: string}
    DeliveryList:
      type: object
      required: [items, next_page_token]
      properties:
        items:
          type: array
          items: {$ref: "#/components/schemas/Delivery"}
        next_page_token: {type: string, description: "Empty at the end."}
    DeliveryDetails:
      allOf:
        - {$ref: "#/components/schemas/Delivery"}
        - type: object
          required: [attempt_log]
          properties:
            attempt_log:
              type: array
              items: {$ref: "#/components/schemas/LoggedAttempt"}
    LoggedAttempt:
      type: object
      required: [number, at, trigger, status, error, class, duration_ms, timing, next_at, response]
      properties:
        number: {type: integer}
        at: {$ref: "#/components/schemas/Time"}
        trigger: {type: string, enum: [auto, manual]}
        status: {type: integer, description: "0 if there was no response."}
        error: {type: string, description: "A fixed description of the failure, including why there is no further attempt. Empty on success."}
        class: {type: string, description: "The kind of failure, such as dns, tls, timeout or http_status. Empty on success."}
        address: {type: string, description: "The address that was connected to. Only for operators and auditors."}
        duration_ms: {type: integer, format: int64}
        timing: {$ref: "#/components/schemas/AttemptTiming"}
        next_at: {$ref: "#/components/schemas/NullableTime"}
        response: {type: string, description: "The start of the response body, with invalid UTF-8 replaced. Only for verified endpoints."}
    AttemptTiming:
      type: object
      description: How long each phase took; 0 for one that did not happen.
      required: [dns_ms, connect_ms, tls_ms, first_byte_ms]
      properties:
        dns_ms: {type: integer, format: int64}
        connect_ms: {type: integer, format: int64}
        tls_ms: {type: integer, format: int64}
        first_byte_ms: {type: integer, format: int64}
    BulkRequest:
      type: object
      additionalProperties: false
      properties:
        ids:
          type: array
          description: The deliveries to resend. Excludes all other fields.
          maxItems: 200
          items: {type: string, maxLength: 64}
        endpoint: {type: string, maxLength: 64, description: "Resend the matching deliveries of this endpoint."}
        ticket: {type: string, maxLength: 64, description: "Resend the matching deliveries of this ticket."}
        since: {type: string, format: date-time, description: "From this time on; required with `endpoint`."}
        until: {type: string, format: date-time}
        states:
          type: array
          description: Defaults to `exhausted`.
          maxItems: 3
          items: {$ref: "#/components/schemas/DeliveryState"}
    Redelivered:
      type: object
      required: [count, complete, problems]
      properties:
        count: {type: integer, description: "How many deliveries were rescheduled."}
        complete: {type: boolean, description: "False if there may be more. Repeat the request."}
        problems:
          type: array
          items: {$ref: "#/components/schemas/RedeliveryProblem"}
    RedeliveryProblem:
      type: object
      required: [id, code, detail]
      properties:
        id: {type: string}
        code: {type: string}
        detail: {type: string}

    Header:
      type: object
      required: [name, value]
      properties:
        name: {type: string}
        value: {type: string}
    Result:
      type: object
      description: |
        The upstream's response. A JSON body is in `body` as JSON, other text is in `body` as a string, and binary data is
        in `body_base64`. An empty body is in neither. JSON nested deeper than 60 levels is treated as text, because many
        libraries would refuse the whole document.
      required: [status, headers, truncated, size, digest, duration_ms, executed_at]
      properties:
        status: {type: integer}
        headers:
          type: array
          items: {$ref: "#/components/schemas/Header"}
        body:
          type: [object, array, string, number, boolean, "null"]
          additionalProperties: true
          items: {}
          description: The body as JSON, or as a string.
        body_base64: {type: string, contentEncoding: base64}
        truncated: {type: boolean, description: "Whether the body was cut at the upstream's limit."}
        size: {type: integer, format: int64, description: "Bytes of the body as received."}
        digest: {type: string, description: "SHA-256 in hex of the body as received, without the tokens that its preset blanks."}
        duration_ms: {type: integer, format: int64}
        executed_at: {$ref: "#/components/schemas/Time"}

    EventList:
      type: object
      required: [items, next_after, has_more]
      properties:
        items:
          type: array
          items: {$ref: "#/components/schemas/Event"}
        next_after: {type: integer, format: int64, minimum: 0, description: "Pass it as `after` to continue."}
        has_more: {type: boolean, description: "Whether more events are available now."}
    EventPage:
      type: object
      required: [items, next_after, has_more]
      properties:
        items:
          type: array
          items: {$ref: "#/components/schemas/Event"}
        next_after: {type: string, description: "Pass it as `after` to continue."}
        has_more: {type: boolean, description: "Whether to ask again at once. There may be more events even if `items` is empty."}
    AuditEventList:
      type: object
      required: [items]
      properties:
        items:
          type: array
          items: {$ref: "#/components/schemas/AuditEvent"}
        next_page_token: {type: string, description: "Pass it as `page_token` for the next page. Absent at the end."}
        next_cursor: {type: string, description: "Only in response to `cursor`. Pass it as the next `cursor`. At the end of the log, it does not change."}
    AuditEvent:
      type: object
      required: [at, stream, sequence, type, actor, data]
      properties:
        at: {$ref: "#/components/schemas/Time"}
        stream: {type: string, description: "A ticket's id, or one of the service's own streams, such as `config`."}
        sequence: {type: integer, format: int64, minimum: 0, description: "The event's number in its stream, from 1 and without gaps. 0 for events that predate numbering."}
        type: {type: string, description: "An `EventType` of a ticket, or the type of a service event."}
        actor: {$ref: "#/components/schemas/Actor"}
        state: {type: string, description: "The state of the ticket afterwards."}
        caller: {type: string, description: "The caller that owns the ticket or callback endpoint."}
        upstream: {type: string, description: "The upstream of the ticket's call."}
        method: {type: string}
        path: {type: string}
        query: {type: string, description: "The call's query, with `[redacted]` for each hidden value."}
        justification: {type: string}
        ticket_id: {type: string, description: "The ticket that the event is about. A read of its result is in a service stream, and has it too."}
        rule: {type: string, description: "The rule of the ticket."}
        requesters: {type: array, items: {type: string}, description: "As in the ticket."}
        report:
          $ref: "#/components/schemas/Report"
          description: The ticket's report as it was at this event.
        names:
          type: object
          additionalProperties: {type: string}
          description: The name to show for each person in this event, where it differs from the stored one.
        data:
          type: object
          additionalProperties: true
          description: The details of the event. For events of a ticket they are an `EventData`.
        hash: {type: string, description: "The hash, in hex, by which the stream's next event refers to this one."}
    Event:
      type: object
      required: [ticket_id, sequence, type, at, state, done, actor, data]
      properties:
        ticket_id: {type: string}
        sequence: {type: integer, format: int64, minimum: 1, description: "The ticket's version after the event."}
        type: {$ref: "#/components/schemas/EventType"}
        subtype: {type: string, description: "The event's name in the audit log if `type` has no value for it: `ticket.grant_used`, `ticket.grant_ended`, `ticket.previewed`, `ticket.delegated`, `ticket.reassigned`, `ticket.approval_lapsed`, `ticket.approval_restored`, `ticket.checked` or `ticket.reported`. `type` is then `ticket.notified`."}
        at: {$ref: "#/components/schemas/Time"}
        state: {$ref: "#/components/schemas/State"}
        done: {type: boolean}
        actor: {$ref: "#/components/schemas/Actor"}
        data: {$ref: "#/components/schemas/EventData"}
    Actor:
      type: object
      description: Who caused the event.
      required: [kind, name]
      properties:
        kind:
          type: string
          enum: [caller, person, stranger, policy, timer, worker]
        name: {type: string, description: "The name of the caller, person or rule. Empty for the service's own actions."}
        via: {type: string}
    EventData:
      type: object
      description: The details of the event. The fields depend on its type.
      properties:
        decision:
          $ref: "#/components/schemas/Decision"
        progress:
          $ref: "#/components/schemas/Progress"
        question:
          $ref: "#/components/schemas/Question"
        stage: {type: integer, minimum: 1, description: "Counted from 1."}
        round: {type: integer, minimum: 1, description: "How often a stricter policy has added stages, this time included."}
        asked: {type: array, items: {type: string}, description: "The people whom an escalation notifies, or the new delegates."}
        used_by: {type: string, description: "The ticket that used this ticket's standing approval."}
        superseded_by: {type: string, description: "The ticket that replaced this one."}
        number: {type: integer, minimum: 1, description: "The number of the reminder or escalation tier, or the position of an approval in the ticket's `decisions`."}
        execute_by:
          $ref: "#/components/schemas/Time"
        digest: {type: string}
        result:
          $ref: "#/components/schemas/ResultSummary"
        error:
          $ref: "#/components/schemas/TicketError"
        refusal:
          $ref: "#/components/schemas/Refusal"
        delivery:
          $ref: "#/components/schemas/DeliveryAttempt"
        reason: {type: string}
        outcome: {type: string, enum: [succeeded, failed], description: "In `ticket.checked`: what the finding says."}
        report:
          $ref: "#/components/schemas/Report"
          description: Only the values that this event has brought, from a response or with a finding.
    Progress:
      type: object
      description: The stage's tally after the event.
      required: [needed, have, denials, denials_needed]
      properties:
        needed: {type: integer}
        have: {type: integer}
        denials: {type: integer}
        denials_needed: {type: integer}
    ResultSummary:
      type: object
      required: [status, size, digest, truncated, duration_ms, executed_at]
      properties:
        status: {type: integer}
        size: {type: integer, format: int64}
        digest: {type: string, description: "An HMAC-SHA256 of the result's digest, with the ticket's own key."}
        truncated: {type: boolean}
        duration_ms: {type: integer, format: int64}
        executed_at: {$ref: "#/components/schemas/Time"}
    Refusal:
      type: object
      description: An action that was refused, and the reason.
      required: [tried, code, message]
      properties:
        tried: {type: string}
        code: {type: string}
        message: {type: string}
    DeliveryAttempt:
      type: object
      description: One attempt to post an event to the callback.
      required: [sequence, number, duration_ms]
      properties:
        sequence: {type: integer, format: int64, description: "The sequence number of the event that was posted."}
        number: {type: integer, description: "The number of the attempt."}
        status: {type: integer, description: "The receiver's status, if it responded."}
        duration_ms: {type: integer, format: int64}
        error: {type: string}
        next_at:
          $ref: "#/components/schemas/Time"

    CallbackEvent:
      type: object
      description: The body of a callback.
      required: [type, timestamp, data]
      properties:
        type: {$ref: "#/components/schemas/SentEventType"}
        timestamp: {type: string, format: date-time}
        data:
          type: object
          required: [ticket_id, caller, state, done, sequence, version, metadata, links, error, result, result_omitted, evidence]
          properties:
            ticket_id: {type: string}
            caller:
              type: string
              description: |
                The caller that this is sent to. If you verify `v1a` signatures, compare it with your own name: the same
                keys sign the callbacks of all callers.
            upstream: {type: string, description: "As in the ticket. A callback that a release before 0.12.0 prepared lacks it, and the next four fields."}
            method: {type: string}
            path: {type: string}
            rule: {type: string}
            form: {type: string, description: "The name of the form that made the call, or empty."}
            state: {$ref: "#/components/schemas/State"}
            done: {type: boolean}
            send_state: {type: string, enum: [not_sent, sent, unknown], description: "As in the ticket. A callback that a release before 0.5.0 prepared lacks it."}
            sequence: {type: integer, format: int64}
            version: {type: integer, format: int64}
            metadata: {type: object, additionalProperties: {type: string}}
            links: {type: object, additionalProperties: {type: string}}
            error:
              oneOf:
                - type: object
                  required: [code, detail]
                  properties:
                    code: {type: string}
                    detail: {type: string}
                - {type: "null"}
            question: {$ref: "#/components/schemas/Question"}
            reason:
              type: string
              description: In a final event, as in the ticket. Otherwise, why the ticket was escalated, stalled, reopened or tightened.
            query: {type: string, description: "As in the ticket. Only a final event of a call with a query has it."}
            requesters: {type: array, items: {type: string}, description: "As in the ticket. Only a final event has it."}
            approvers: {type: array, items: {type: string}, description: "As in the ticket. Only a final event has it."}
            requester_emails: {type: object, additionalProperties: {type: string}, description: "The address of each requester who has one. It lacks a name that has passed to another person. Only a final event has it."}
            superseded_by:
              type: string
              description: The ticket that replaced this cancelled one.
            may_have_been_made:
              type: boolean
              description: Present and true in a final event whose `send_state` is `unknown`, or whose failed call may have taken effect.
            finding:
              $ref: "#/components/schemas/Finding"
              description: In `ticket.checked`, and in `ticket.resolved` if an operator resolved the outcome.
            report:
              $ref: "#/components/schemas/Report"
              description: As in the ticket. Only an event with `done` has it.
            took_effect:
              type: string
              enum: ["yes", "no", "unknown"]
              description: As in the ticket. Only an event with `done` has it, unless a release before 0.10.0 prepared it.
            result:
              oneOf:
                - {$ref: "#/components/schemas/Result"}
                - {type: "null"}
            exit_status: {type: integer, description: "The exit status that the caller reported for a run."}
            result_omitted:
              type: [string, "null"]
              description: Why the result was left out, such as `too_large`. Read it at the result link.
            evidence: {$ref: "#/components/schemas/Evidence"}

    Health:
      type: object
      required: [status]
      properties:
        status: {type: string, examples: [ok]}
        version: {type: string}
        audit_log:
          type: string
          enum: [ok, stopped, held]
          description: |
            Only at `/readyz`. `stopped`: an event cannot be added to the audit log, or a checkpoint cannot be published,
            and an operator must investigate. `held`: the log contradicts a published checkpoint, and no upstream is called
            until an operator releases the hold.
        calls:
          type: string
          enum: [made, halted, log_held, log_unseen]
          description: Only at `/readyz`. Whether upstreams are being called, or why not. See a ticket's `on_hold`.

    ProblemCode:
      type: string
      description: The machine-readable error code. See [the table](#errors).
      enum:
        - bad_request
        - malformed_json
        - invalid_body
        - invalid_parameter
        - invalid_header
        - idempotency_key_missing
        - idempotency_key_invalid
        - bad_page_token
        - unauthenticated
        - upstream_not_allowed
        - upstream_method_not_allowed
        - scope_missing
        - not_a_caller
        - not_a_person
        - not_requester
        - not_operator
        - caller_not_open
        - self_approval
        - not_approver
        - away
        - not_found
        - gone
        - method_not_allowed
        - not_acceptable
        - idempotency_in_progress
        - already_final
        - endpoint_disabled
        - no_result
        - denied
        - cancelled
        - binding_violation
        - call_failed
        - upstream_unreachable
        - answer_truncated
        - outcome_unknown
        - conflict
        - expired
        - already_decided
        - not_needed
        - needed_later
        - assurance_required
        - stale
        - digest_mismatch
        - shredded
        - precondition_failed
        - body_too_large
        - unsupported_media_type
        - validation_failed
        - call_invalid
        - callback_refused
        - callback_unverified
        - comment_required
        - plan_unsatisfiable
        - duplicate_call
        - idempotency_key_reused
        - quota_exceeded
        - internal
        - overloaded
        - not_sent
        - unavailable
        - not_ready
    Problem:
      type: object
      description: A problem document (RFC 9457).
      required: [type, title, status, code, detail, instance, request_id]
      properties:
        type:
          type: string
          description: |
            `/problems/` and the code with hyphens; for quotas and reduced capacity the types registered with IANA.
          examples: [/problems/idempotency-key-reused]
        title: {type: string, description: "The same for every problem of a type."}
        status: {type: integer}
        code: {$ref: "#/components/schemas/ProblemCode"}
        detail: {type: string, description: "The details of this occurrence."}
        instance: {type: string, description: "The requested path."}
        request_id: {type: string, description: "Also in `X-Request-Id`; quote it when you ask for help."}
        errors:
          type: array
          description: The location of each problem in the request.
          items: {$ref: "#/components/schemas/ProblemItem"}
        allowed:
          type: array
          description: What would have been allowed.
          items: {type: string}
        state:
          $ref: "#/components/schemas/State"
        took_effect: {type: string, enum: ["yes", "no", "unknown"], description: "With `gone`, as in the ticket."}
        duplicate: {$ref: "#/components/schemas/Duplicate"}
        violated-policies:
          type: array
          description: The quotas that were exceeded.
          items: {type: string}
    ProblemPage:
      type: object
      required: [type, code, title, meaning, advice]
      properties:
        type: {type: string}
        code: {type: string}
        title: {type: string}
        status: {type: integer, description: "The HTTP status. Absent for problems that only tickets have."}
        meaning: {type: string}
        advice: {type: string, description: "What to do."}
    ProblemItem:
      type: object
      required: [detail]
      properties:
        pointer: {type: string, description: "A JSON pointer into the request body", examples: ["#/callback/url"]}
        parameter: {type: string, description: "The name of a query parameter."}
        header: {type: string, description: "The name of a header."}
        detail: {type: string}
