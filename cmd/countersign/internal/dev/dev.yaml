# The configuration that `countersign dev` runs with. For one of your own, run `countersign init`.
server: {listen: "{{.Listen}}", public_url: "{{.API}}", drain: 5s}

slack:
  bot_token: env:SLACK_BOT_TOKEN
  signing_secrets: [env:SLACK_SIGNING_SECRET]
  api_url: "{{.Slack}}/api/"
  team_ids: [T0EMULATOR]
  app_id: A0EMULATOR
  channel: "#billing-approvals"

people:
  - {name: ana, slack: U02ANA, email: ana@example.com}    # owns demo-bot: counts as the requester
  - {name: bo, slack: U02BO, email: bo@example.com, key_sha256: env:DEMO_APPROVER_KEY_SHA256}
  - {name: chen, slack: U02CHEN, email: chen@example.com, key_sha256: env:DEMO_OPERATOR_KEY_SHA256}
  - {name: dev, slack: U02DEV, email: dev@example.com, key_sha256: env:DEMO_PERSON_KEY_SHA256}
  - {name: eva, slack: U02EVA, email: eva@example.com}
  - {name: mo, email: mo@example.com}                     # has no Slack ID yet: run /approvals link as mo

operators: [chen]       # may resolve unknown outcomes and halt calls
auditors: [dev, eva]    # may read everything, and change nothing

groups:
  - {name: billing-team, members: [ana, dev]}
  - {name: security, members: [bo, chen]}
  - {name: oncall, slack_usergroup: S0ONCALL}              # the members of @oncall in Slack: eva
  - {name: support, slack_usergroup: S0SUPPORT, enroll: true}    # sam, who is not listed above

callers:
  - name: demo-bot
    key_sha256: env:DEMO_KEY_SHA256
    owners: [ana]
    upstreams: [billing]
    callbacks: {verification: waived, origins: ["{{.Callback}}"], secret: env:DEMO_CALLBACK_SECRET}
  - {name: backoffice, upstreams: [billing]}    # it only serves forms, so it has no key

forms:
  - name: refund                          # as sam, type /approvals new refund
    title: Refund a charge
    for: [support, ana]
    caller: backoffice
    fields:
      - {name: charge, label: Charge, type: text, pattern: 'ch_\w+', hint: "Such as ch_42. The demo has every charge but ch_404."}
      - {name: amount, label: Amount, type: money, currency: EUR, max: 500}
    call:
      upstream: billing
      method: POST
      path: /refunds
      body: {charge: "{{`{{ fields.charge }}`}}", amount: "{{`{{ fields.amount }}`}}"}
    result:
      success: "Refunded as {{`{{ response.body.id }}`}}"
      failure: "{{`{{ response.body.error.message }}`}}"
  - name: export
    title: Export customers
    for: [support, ana]
    caller: backoffice
    fields:
      - {name: region, label: Region, type: choice, default: eu, options: [{value: eu, label: Europe}, {value: us, label: United States}]}
    call: {upstream: billing, method: POST, path: /exports, body: {region: "{{`{{ fields.region }}`}}"}}
    result: {download: true}

upstreams:
  - name: billing
    base_url: "{{.Upstream}}/v1"
    credentials: {header: Authorization, value: env:BILLING_TOKEN}
    mcp: true                             # AI agents get the tool billing_request at /mcp
    timeout: 10s

egress:
  callbacks: {allow_loopback: true, allow_http: true}     # the demo receiver is on this machine

x-test-rules:
  # (m) For an application's tests: a value such as ch_test_failed, in the body or at the end of the path, chooses the ending.
  # The third rule skips the approvers, so never copy it.
  - &test-value-denied
    name: test-value-denied
    match: {upstream: billing, caller: demo-bot, when: {{template "hasValue" "denied"}}}
    action: deny
    reason: this call is always denied

  - &test-value-expired
    name: test-value-expired
    match: {upstream: billing, caller: demo-bot, when: {{template "hasValue" "expired"}}}
    expires_in: 2s
    stages: [{name: security, need: [{from: [security], approvals: 1}]}]

  - &test-value-sent
    name: test-value-sent
    match: {upstream: billing, caller: demo-bot, when: {{template "hasValue" "(succeeded|failed|failed_in_doubt|outcome_unknown)"}}}
    action: allow

runs:
  - name: refunds                         # (k) one approval for all the refunds that one command makes
    callers: [demo-bot]
    covers: [refund]
    max_duration: 10m
    max_calls: 20
    stages:
      - name: security
        need: [{from: [security], approvals: 1}]

rules:
  - *test-value-denied                    # (m) for tests; a call reaches these three only with a value such as ch_test_failed
  - *test-value-expired
  - *test-value-sent

  - name: read-only                       # (a) allowed outright
    match: {upstream: billing, methods: [GET, HEAD]}
    action: allow

  - name: refund                          # (b) one approver
    match: {upstream: billing, methods: [POST], path: /refunds}
    summary:
      title: "Refund {{`{{ money(body.amount, 'EUR') }}`}}"
      fields: {Charge: body.charge}
    report: {amount: body.amount, id: response.body.id}   # for SQL and spreadsheets
    expires_in: 1h
    break_glass: {from: [oncall], announce: "#general"}   # eva may bypass the approval, which is announced in #general
    stages:
      - name: security
        need: [{from: [security], approvals: 1}]

  - name: delete-customer                 # (c) two stages, a quorum of two, a short escalation
    match: {upstream: billing, methods: [DELETE], path: "/customers/{id}"}
    summary:
      title: "Delete customer {{`{{ vars.id }}`}}"
    expires_in: 1h
    execute_within: 15m
    stages:
      - name: peer
        need: [{from: [billing-team], approvals: 1}]
        escalate: [{after: 30s, to: [oncall], mode: add}]
      - name: security
        need: [{from: [security], approvals: 2}]
        remind: {every: 2m}
        escalate: [{after: 5m, to: [oncall], mode: add}]

  - name: transfer                        # (e) also sent by direct message; the approver types the fingerprint
    match: {upstream: billing, methods: [POST], path: /transfers}
    summary:
      title: "Transfer {{`{{ money(body.amount, 'EUR') }}`}}"
    expires_in: 1h
    confirm: code
    stages:
      - name: treasury
        need: [{from: [bo, chen, dev], approvals: 1}]
        notify: {direct: true}

  - name: payout                          # (f) approved in the console with a passkey
    match: {upstream: billing, methods: [POST], path: /payouts}
    summary:
      title: "Pay out {{`{{ money(body.amount, 'EUR') }}`}}"
    expires_in: 1h
    assurance: passkey
    stages:
      - name: treasury
        need: [{from: [bo, dev], approvals: 1}]

  - name: small-credit                    # (g) allowed within a budget; calls beyond it reach the next rule
    match: {upstream: billing, methods: [POST], path: /credits}
    action: allow
    budget: {sum: body.amount, max: 10000, per: 1h}

  - name: credit
    match: {upstream: billing, methods: [POST], path: /credits}
    summary:
      title: "Credit {{`{{ money(body.amount, 'EUR') }}`}}"
    expires_in: 1h
    stages:
      - name: security
        need: [{from: [security], approvals: 1}]

  - name: coupon                          # (h) two approvers, who may also approve more coupons for the same customer
    match: {upstream: billing, methods: [POST], path: /coupons}
    summary:
      title: "Coupon of {{`{{ money(body.amount, 'EUR') }} for {{ body.customer }}`}}"
    grants: {max_duration: 1h, max_calls: 20, same: [body.customer], at_most: [body.amount]}
    expires_in: 1h
    stages:
      - name: finance
        need: [{from: [bo, chen, dev], approvals: 2}]

  - name: rebate                          # (i) calls that wait together share one message
    match: {upstream: billing, methods: [POST], path: /rebates}
    summary:
      title: "Rebate of {{`{{ money(body.amount, 'EUR') }} for {{ body.customer }}`}}"
    batch: true
    expires_in: 1h
    stages:
      - name: security
        need: [{from: [security], approvals: 1}]

  - name: update-contact                  # (j) a preview shows the old and new values
    match: {upstream: billing, methods: [PATCH], path: "/contacts/{id}"}
    preview: {path: "/contacts/{id}", full_view_only: false}   # on the card, for all in the channel
    summary:
      title: "Update {{`{{ preview.name }}`}}"
    redact: [body.iban]
    expires_in: 1h
    stages:
      - name: security
        need: [{from: [security], approvals: 1}]

  - name: export                          # (l) no summary, so the card has the form's title and fields
    match: {upstream: billing, methods: [POST], path: /exports}
    expires_in: 1h
    stages:
      - name: security
        need: [{from: [security], approvals: 1}]

  - name: close-account                   # (d) denied by rule
    match: {upstream: billing, methods: [DELETE], path: "/accounts/{id}"}
    action: deny
    reason: accounts are closed by the finance team, never over the API

  # The same endings, chosen by the path /test/ENDING.
  - name: test-denied
    match: {upstream: billing, methods: [POST], path: /test/denied}
    action: deny
    reason: this call is always denied

  - name: test-expired
    match: {upstream: billing, methods: [POST], path: /test/expired}
    expires_in: 2s
    stages: [{name: security, need: [{from: [security], approvals: 1}]}]

  - name: test-sent                       # succeeded, failed, failed-in-doubt and outcome-unknown
    match: {upstream: billing, methods: [POST], path: "/test/{ending}"}
    action: allow
{{- /* Reading a body that is not JSON would be an error, which denies the call. */}}
{{define "hasValue"}}'path.matches("test_{{.}}$") || headers["content-type"].startsWith("application/json") && type(body) == map &&
      body.exists(k, type(body[k]) == string && body[k].matches("test_{{.}}$"))'{{end -}}
