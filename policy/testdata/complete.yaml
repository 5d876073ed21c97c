# A configuration that uses every field. Most fields are optional.
# docs/reference/configuration.md explains them.
revision: 4f2a9c1                             # the commit that it came from; also env: or file:

server:
  listen: 0.0.0.0:8443
  public_url: https://countersign.example.com
  tls: {cert: env:CLIENT_CERTIFICATE, key: env:CLIENT_KEY}   # usually file:, which is reloaded
  data_dir: /var/lib/countersign
  trusted_proxies: [10.1.4.0/24]
  drain: 30s
  keep_tickets: 30d                           # how long finished tickets stay readable
  max_body: 1MiB

database:
  url: env:DATABASE_URL
  read_url: env:READ_DATABASE_URL             # a standby, for lists and searches
  max_connections: 32                         # per process

encryption:
  keyset: env:COUNTERSIGN_KEYSET              # results and callbacks are kept encrypted

audit:
  event_key: env:COUNTERSIGN_EVENT_KEY        # every event is signed
  checkpoint_key: env:COUNTERSIGN_CHECKPOINT_KEY
  log_key: countersign.example.com/1+8e2a5c1d+AY5uJ2nSk0QGn0yS4l1F8Jv3a6KZf0mT7b9cWq2xNn1P
  event_keys: [worker-2.example.com+f00b6c7e+AUMv5xqkXr8bOe0v5o7lQYc4T1sWm2gJ6dZpHn9aKf3R]
  publish:
    file: /var/log/countersign/checkpoints.txt
    url: https://witness.example.com/countersign
    channel: "#audit"
    every: 1h

operations:
  listen: 10.0.0.5:9090                       # /metrics and /debug/pprof/
  token: env:OPERATIONS_TOKEN

signing:
  keys: [env:COUNTERSIGN_SIGNING_KEY]         # newest first, while one is rotated

smtp:
  address: smtp.example.com:587
  from: "Countersign <countersign@example.com>"
  tls: starttls
  helo: countersign.example.com
  ca: env:PRIVATE_CA
  username: countersign
  password: env:HOOKS_TOKEN
  fallback_after: 5m

slack:
  bot_token: env:SLACK_BOT_TOKEN
  signing_secrets: [env:SLACK_SIGNING_SECRET]
  api_url: https://slack.com/api/
  team_ids: [T0123ABCD]
  enterprise_ids: [E0123ABCD]
  app_id: A0123ABCD
  channel: "#approvals"                       # for stages that name none
  alert_channel: "#gate-alerts"               # hears of incidents
  fallback_channel: "#security-alerts"        # when a card cannot be posted where it belongs
  mode: socket                                # needs no inbound connection
  app_token: env:SLACK_APP_TOKEN
  client_id: "1234567890.1234567890123"       # with the next two: the bot token expires
  client_secret: env:SLACK_CLIENT_SECRET
  refresh_token: env:SLACK_REFRESH_TOKEN
  match_email: true                           # read the reference first
  email_domains: [example.com]
  allow_external: false
  tell_requesters: outcomes
  response_hosts: [hooks.slack-gov.com]

egress:
  callbacks:
    allow_loopback: false
    allow_http: false
    allow_prefixes: [10.20.0.0/16]
    allow_ports: [9443]
    proxy: http://egress.internal:3128

# Who people are.
logins:
  - issuer: "https://login.example.com"
    audience: countersign
    email: true
    client_id: countersign-console                  # people log in to the console there
    client_secret: env:CONSOLE_CLIENT_SECRET
    roles: {claim: groups, scope: groups, operators: [platform-oncall], auditors: [audit]}    # from the token's groups
    ca: env:PRIVATE_CA
    proxy: http://egress.internal:3128
    proxy_authorization: env:PROXY_AUTHORIZATION
  - {issuer: "https://id.vendor.example/", audience: "api://countersign"}

delegates: {ana: bo, U03NIA: ana}             # who stands in after /approvals away

people:
  - name: ana
    slack: U02ANA
    email: ana@example.com
  - name: bo
    slack: [U02BO, W07BO]                     # cards name the first; all of them are bo
    email: [bo@example.com, bo@old.example.com]
    key_sha256: env:BO_KEY_SHA256             # a personal API key; keys for several
    login: {issuer: "https://login.example.com", subject: 7d4c1f0e}
    away: {until: 2026-12-07, delegate: chen} # until the start of that day in UTC
  - {name: chen, slack: U02CHEN, email: chen@example.com}
  - {name: dee, email: dee@example.com}       # decides over the API, found by e-mail
  - name: eli
    slack: U02ELI
    login:
      - {issuer: "https://login.example.com", subject: 19aa52c3}
      - {issuer: "https://id.vendor.example/", subject: eli}
    away: {until: "2026-11-30T08:00:00+01:00"}
  - name: fay
    slack: U02FAY
    keys: [{name: laptop, sha256: env:FAY_KEY_SHA256, expires: 2027-06-30}]
  - name: gus
    slack: U02GUS
    manager: fay
    actors: [{issuer: "https://login.example.com", id: "77"}]    # his id in the tokens of the CI

pagerduty:
  token: env:UPSTREAM_SECRET
  api_url: https://api.eu.pagerduty.com
  proxy: http://proxy.internal:3128

groups:
  - name: billing-team
    members: [ana, dee, fay]
    hours:
      timezone: Europe/Berlin
      days: [mon, tue, wed, thu, fri]
      from: "09:00"
      to: "17:30"
      holidays: ["2026-12-25", "2027-01-01"]
  - name: security
    members: [ana, bo, chen]
  - name: oncall
    members: [eli, gus]
  - name: incident-crew
    slack_usergroup: S0INCIDENT               # members are read from Slack
    enroll: true                              # they need not be listed under people
  - name: primary
    pagerduty: {schedule: P123ABC}            # the people who are on call now

operators: [oncall, ana]                      # may resolve unknown outcomes
auditors: [gus]                               # may read everything, and change nothing

# Callers and upstreams.
callers:
  - name: payroll-bot
    key_sha256: env:PAYROLL_KEY_SHA256
    owners: [ana]                             # they count as the bot, and so cannot approve
    upstreams: [billing]
    callbacks:
      origins: ["https://payroll.example.com"]
      secret: env:PAYROLL_CALLBACK_SECRET
  - name: cleanup-job
    keys:                                     # several: one is rotated, one is for reading only
      - {name: ci-2026, sha256: 60303ae22b998861bce3b28f33eec1be758a213c86c93c076dbe9f558c11c752, expires: "2027-01-01T00:00:00Z"}
      - name: dashboard
        sha256: env:DASHBOARD_KEY_SHA256
        scopes: [read, callbacks]
        networks: [10.20.0.0/16]
      - name: probe
        sha256: env:PROBE_KEY_SHA256
        scopes: [submit, read]
        upstreams: [billing]
        methods: [GET]
    upstreams: [billing]
    limits: {submit: 100/m, read: 1000/m, open: 500, submitting: 32, executing: 16, waiting: 1000}
    callbacks:
      verification: required
      alert: "#jobs-alerts"
      findings: true
      default: {url: "https://hooks.example.com/countersign", events: [ticket.approved], payload: auto}
      origins:
        - https://jobs.example.com:8443
        - origin: https://hooks.example.com
          verify: /countersign/verify
          verification: waived                # for this one
          payload: thin
          signature: ed25519                  # in addition to the HMAC
          message_signature: rfc9421          # and over the whole request
          schedule: [0s, 5s, 5m, 2h]
          concurrency: 4
          rate: 120/m
          timeout: 15s
          headers: {header: X-Auth, value: env:HOOKS_TOKEN}
          ca: env:PRIVATE_CA
          certificate: {certificate: env:CLIENT_CERTIFICATE, key: env:CLIENT_KEY}
          disable_after: 5d
      secrets:                                # while one is rotated
        - env:NEW_CALLBACK_SECRET
        - {secret: env:PAYROLL_CALLBACK_SECRET, until: 2026-12-01}
  - name: deploy
    login:                                    # tokens of the CI, no key
      issuer: "https://login.example.com"
      claims: {repository: acme/pay, ref: refs/heads/main}
      requester: actor_id                     # the claim that says who started the job
    requesters: slack
    upstreams: [billing, issues]
  - name: ana-laptop
    person: ana                               # its calls are her own, and stop when she is inactive
    key_sha256: 7f3c9a1e5b2d48f6a0c4e8b1d7395f2a6c0e4b8d1f5a9c3e7b2d6f0a4c8e1b53
    upstreams: [billing]
  - {name: backoffice, upstreams: [billing]}  # it only serves forms, so it needs no key

forms:
  - name: credit
    title: Credit a customer
    for: [ana, oncall]
    caller: backoffice
    fields:
      - {name: customer, label: Customer, type: text, pattern: '\d+', hint: The number on the invoice.}
      - {name: amount, label: Amount, type: money, currency: EUR, min: 1, max: 500, unit: major, decimals: 2, default: 10}
      - {name: reason, label: Reason, type: choice, options: [outage, {value: goodwill, label: A gesture of goodwill}]}
      - {name: details, label: Details, type: text, multiline: true, optional: true}
      - {name: months, label: Months, type: integer, optional: true}
      - {name: start, label: First day, type: date, optional: true}
      - {name: notify, label: Tell the customer, type: boolean}
    call:
      upstream: billing
      method: POST
      path: "/customers/{{ fields.customer }}/credits"
      query: {notify: "{{ fields.notify }}"}
      body:
        amount: "{{ fields.amount }}"
        months: "{{ fields.months }}"
        start: "{{ fields.start }}"
        note: "{{ fields.reason }}, asked for by {{ requester.name }}"
        details: "{{ fields.details }}"
    result: {success: "Credited as {{ response.body.id }}", failure: "{{ response.body.error }}", download: true}
  - name: reindex
    title: Rebuild the invoices
    for: [oncall]
    caller: backoffice
    call: {upstream: billing, method: POST, path: /invoices/rebuild, form: {by: "{{ requester.name }}"}}

upstreams:
  - name: billing
    base_url: https://billing.internal/v1
    credentials:
      - {header: X-Tenant, value: env:BILLING_TENANT}
      - header: Authorization
        prefix: "Bearer "
        value: exec:/bin/sh /etc/countersign/token --for billing
        env: [BILLING_TENANT]
        cache: 1m
    set_headers: {X-Api-Version: "2022-06-28"}   # fixed headers that are not secret
    methods: [GET, HEAD, POST, DELETE]
    timeout: 30s
    idle_timeout: 5m                          # replaces timeout for a watch or an event stream
    hold: 45s                                 # how long a request waits for its approval
    late_approval: on_repeat                  # send an approved call only while a request waits
    idempotent: false
    retry_on: [429]                           # an approved call waits, and is sent again
    receipt: true                             # send a signed receipt with each call
    max_body: 8MiB                            # replaces server.max_body at the proxy
    max_response: 1MiB
    success: [2xx, 404]
    success_when: 'response.body.ok == true'
    request_headers: [accept, content-type]
    response_headers: [content-type, etag]
    preset: generic                           # for an SDK at the proxy; the next four override parts of it
    key_from: [bearer, x-api-key]
    error_format: problem
    ignore_headers: [preset, x-attempt]
    paths: [pipe]
    hosts: [billing.countersign.example.com]
    concurrency: 20
    rate: 600/m
    breaker: {failures: 5, within: 1m, for: 30s}
    ca: env:PRIVATE_CA
    certificate: {certificate: env:CLIENT_CERTIFICATE, key: env:CLIENT_KEY}
    proxy: http://egress.internal:3128
    proxy_authorization: env:PROXY_AUTHORIZATION

  - name: issues                              # an MCP server, served at /mcp/issues
    protocol: mcp
    base_url: https://issues.internal/mcp

  # Each way to sign in to an upstream.
  - name: crm
    base_url: https://crm.internal
    mcp: {openapi: crm.openapi.json, operations: [getContact], ignore_servers: true}   # or true, for the one tool crm_request
    auth:
      oauth2:
        token_url: https://login.internal/oauth/token
        client_id: countersign
        client_secret: env:UPSTREAM_SECRET
        client_auth: body
        scopes: [contacts.read, contacts.write]
        params: {audience: "https://crm.internal"}
  - name: objects
    base_url: https://objects.internal
    auth:
      aws:
        region: eu-west-1
        service: s3
        access_key_id: AKIAEXAMPLE
        secret_access_key: env:UPSTREAM_SECRET
        session_token: env:UPSTREAM_SECRET
        role: arn:aws:iam::123456789012:role/objects
        external_id: countersign
        sts_url: https://sts.internal
  - name: queues
    base_url: https://queues.internal
    auth:
      aws: {region: eu-west-1, service: sqs, role: "arn:aws:iam::123456789012:role/queues", web_identity_token: env:UPSTREAM_SECRET}
  - name: tables
    base_url: https://tables.internal
    preset: aws
    auth:
      aws: {region: eu-west-1, service: dynamodb, metadata_url: "http://127.0.0.1:9911", container_path: /v1/credentials, container_token: env:UPSTREAM_SECRET}
  - name: directory
    base_url: https://directory.internal
    auth:
      gcp: {key: env:UPSTREAM_SECRET, subject: admin@example.com}
  - name: code
    base_url: https://code.internal/api/v3
    auth:
      github_app:
        app_id: 1234
        installation_id: 5678
        private_key: env:UPSTREAM_SECRET
        repositories: [website]
        permissions: {contents: write}
        api_url: https://code.internal/api/v3
  - name: tracker
    base_url: https://tracker.internal
    auth:
      basic: {username: countersign, password: env:UPSTREAM_SECRET}
  - name: maps
    base_url: https://maps.internal
    auth:
      query: {name: api_key, value: env:UPSTREAM_SECRET}

# The first rule that matches decides. A call that matches none is denied.
rules:
  - name: card-numbers                        # adds to the rule that decides
    match: {upstream: billing, path: /cards}
    continue: true
    redact: [body.number]

  - name: one-payout-per-invoice
    match: {upstream: billing, methods: [POST], path: /payouts}
    continue: true
    unique: {kind: payout, by: [body.invoice], for: 400d, copies: refuse}
    stages: [{name: payout, need: [{from: [security], approvals: 1}]}]
    expires_in: 48h
    execute_within: 1h

  - name: read-only
    match: {upstream: billing, methods: [GET, HEAD]}
    action: allow
    record: ticket                            # access: a signed record, without a ticket or a stored response

  - name: read-issues
    match: {upstream: issues, tool: [get_issue, "search_*"]}
    action: allow

  - name: small-credits                       # calls beyond a budget go on to the next rule
    match: {upstream: billing, methods: [POST], path: /credits}
    action: allow
    budget: {sum: body.amount, max: 5000, per: 24h}

  - name: few-reminders
    match: {upstream: billing, methods: [POST], path: /reminders}
    action: allow
    budget: {calls: 20, per: 1h}

  - name: no-accounts-by-jobs
    match: {caller: cleanup-job, path: "/accounts/{rest...}"}
    action: deny
    reason: accounts are closed by the finance team, never by jobs

  - name: hard-delete
    match:
      upstream: billing
      methods: [DELETE]
      path: "/customers/{id}"
      callers: [payroll-bot, cleanup-job]
      when: 'query.hard == "true"'
    redact: [body.ssn, headers.x-token]
    summary:                                  # what approvers read first
      title: "Erase customer {{ vars.id }}"
      fields: {Reason: body.reason}
    preview: {path: "/customers/{id}", if_match: false, full_view_only: true}
    expires_in: 3d
    execute_within: 15m
    distinct: stage                           # one person may approve both stages
    late_approval: send                       # overrides the upstream's
    on_stale: end                             # a stale approval ends the ticket
    success: [2xx, 404, 410]                  # already deleted counts as success
    success_when: 'response.status != 200 || response.body.deleted == true'
    report: {customer: vars.id}               # copied into the audit record
    idempotency_key: required
    justification: {pattern: 'CHG-[0-9]+', link: "https://tickets.example.com/{match}"}
    sensitive: true                           # callbacks never carry the result
    grants: {max_duration: 1h, max_calls: 50, same: [vars.id, body.reason], at_most: [body.refund], may_differ: [method]}
    confirm: code                             # compare the fingerprint, and type its last four digits
    assurance: passkey                        # and sign with a passkey, on the ticket's page
    break_glass: {from: [oncall], announce: "#security-alerts", own_calls: true}
    stages:
      - name: peer
        need:
          - {from: [billing-team], approvals: 1}
        comment: both
        remind: {every: 30m, backoff: 2, at_most: 4h}
        escalate:
          - {after: 2h, to: [fay, dee], mode: add}
          - {after: 1d, to: [oncall], mode: replace, off_hours: true}
        notify: {channel: "#billing-approvals", fallback: "#approvals", direct: true, email: true}
      - name: security
        need:
          - {from: [security], approvals: 2}
          - {from: [billing-team, oncall, incident-crew], approvals: 1}
        denials: 2
        comment: deny
        escalate:
          - after: 1h
            mode: replace
            need:
              - {from: [security, oncall], approvals: 3}

  - name: delete-customer
    match: {upstream: billing, methods: [DELETE], path: "/customers/{id}"}
    batch: true                               # one Slack message for the waiting calls of a caller
    stages:
      - name: security
        need: [{from: [security], approvals: 1}]

  - name: describe-tables
    match: {upstream: tables, operation: ["dynamodb:Describe*", dynamodb:ListTables], reads: true}
    action: allow

runs:
  - name: cleanup                             # one approval for a whole command
    callers: [payroll-bot]
    covers: [delete-customer]                 # rules whose calls need no further approval during the run
    max_duration: 30m
    max_calls: 200
    expires_in: 4h
    execute_within: 10m                       # the time to start after the approval
    distinct: ticket
    on_stale: end
    confirm: modal
    assurance: none
    redact: [body.show]
    stages:
      - name: security
        need: [{from: [security], approvals: 2}]
