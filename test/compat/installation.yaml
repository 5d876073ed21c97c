# The config of the installation that is upgraded. Both builds run with it. It is a Go template.
server: {listen: "{{.Listen}}", public_url: "http://{{.Listen}}"}
operations: {listen: "{{.Operations}}"}
encryption: {keyset: env:COUNTERSIGN_KEYSET}
audit: {event_key: env:COUNTERSIGN_EVENT_KEY, checkpoint_key: env:COUNTERSIGN_CHECKPOINT_KEY}
slack:
  bot_token: env:SLACK_BOT_TOKEN
  signing_secrets: [env:SLACK_SIGNING_SECRET]
  api_url: "{{.Slack}}"
  team_ids: [T0EMULATOR]
  app_id: A0EMULATOR
  channel: C01BILLING
people:
  - {name: ana, slack: U02ANA}
  - {name: bo, slack: U02BO, key_sha256: "{{.PersonKeyHash}}"}
  - {name: chen, slack: U02CHEN}
{{- if .Lapses}}
  - {name: dev, slack: U02DEV}
  - {name: eve, email: eve@example.com{{if .Reorganized}}, away: {until: 2999-01-01, delegate: bo}{{end}}}
{{- end}}
{{- if .Lapses}}
operators: [bo]
{{- end}}
groups:
{{- if .Lapses}}
  - {name: reviewers, members: [chen, eve{{if not .Reorganized}}, dev{{end}}]}
{{- end}}
  - {name: security, members: [ana, bo, chen]}
callers:
  - name: payroll-bot
    key_sha256: env:PAYROLL_KEY_SHA256
    owners: [ana]
    upstreams: [billing{{if .Features}}, sdk{{end}}]
    callbacks:
      verification: waived
{{- if .Unique}}
      findings: true
{{- end}}
{{- if .Defaults}}
      default: {url: "{{.Receiver}}/hooks/default"}
{{- end}}
      secret: env:PAYROLL_CALLBACK_SECRET
      origins:
        - origin: "{{.Receiver}}"
          schedule: [0s, 5s, 5s, 5s, 5s, 10s, 10s, 10s, 10s, 30s, 30s, 30s]
egress:
  callbacks: {allow_loopback: true, allow_http: true}
upstreams:
  - name: billing
    base_url: "{{.Upstream}}"
    credentials: {header: Authorization, value: env:BILLING_TOKEN}
  - name: unused # never called; its certificate has a metric
    base_url: "https://{{.Listen}}"
    certificate: {certificate: env:CLIENT_CERTIFICATE, key: env:CLIENT_KEY}
{{- if .Features}}
  - name: sdk
{{- if .Runs}}
    late_approval: send
{{- end}}
    base_url: "{{.Upstream}}"
    credentials: {header: Authorization, value: env:BILLING_TOKEN}
    preset: generic
    hold: 1s
    mcp: true
{{- end}}
{{- if .Runs}}
runs:
  - name: deploy
    callers: [payroll-bot]
    covers: [deployment]
    max_duration: 30m
    max_calls: 10
    stages: [{name: security, need: [{from: [security], approvals: 1}]}]
{{- end}}
rules:
{{- if .Defaults}}
  - {name: refund-once, match: {upstream: billing, methods: [POST], path: /refunds}, continue: true, unique: {kind: refund, by: [body.note], for: 400d, copies: ask}}
  - {name: small-refund, match: {methods: [POST], path: /refunds}, action: allow, budget: {calls: 10, per: 24h}}
{{- end}}
{{- if .Unique}}
  - {name: once, match: {upstream: billing, methods: [POST], path: /payouts}, continue: true, unique: {kind: payout, by: [body.supplier, body.invoice], for: 400d}}
  - {name: small-payout, match: {methods: [POST], path: /payouts, when: "body.amount <= 100"}, action: allow, budget: {calls: 1000, per: 24h}}
  - {name: payout, match: {methods: [POST], path: /payouts}, batch: true, stages: [{name: security, need: [{from: [security], approvals: 1}]}]}
{{- end}}
{{- if .Lapses}}
  - name: lapse
    match: {methods: [POST], path: "/calls/{name}", when: 'vars.name.startsWith("lapsed-")'}
    redact: [query.tag]
    stages: [{name: review, need: [{from: [reviewers], approvals: 2}]}]
{{- end}}
{{- if .Runs}}
  - name: deployment
    match: {methods: [POST], path: /deploy}
    stages: [{name: security, need: [{from: [security], approvals: 1}]}]
  - name: on-repeat
    match: {methods: [POST], path: /calls/on-repeat}
    late_approval: on_repeat
    stages: [{name: security, need: [{from: [security], approvals: 1}]}]
{{- end}}
{{- if .Features}}
  - {name: access, match: {methods: [GET], path: /access}, action: allow, record: access}
  - {name: budget, match: {methods: [POST], path: /budget}, action: allow, budget: {sum: body.amount, max: 3000, per: 24h}}
  - name: grant
    match: {methods: [POST], path: /grant}
    grants: {max_duration: 1h, max_calls: 10, same: [body.note]}
    stages: [{name: security, need: [{from: [security], approvals: 1}]}]
  - name: batch
    match: {methods: [POST], path: /batch}
    batch: true
    stages: [{name: security, need: [{from: [security], approvals: 1}]}]
  - name: preview
    match: {methods: [PUT], path: /preview}
    preview: {path: /previewed}
    stages: [{name: security, need: [{from: [security], approvals: 1}]}]
{{- end}}
  - {name: read, match: {methods: [GET]}, action: allow}
  - {name: never, match: {methods: [PATCH]}, action: deny, reason: records are immutable}
  - name: one-approval
    match: {methods: [POST], when: "body.amount > 100"}
    stages: [{name: security, need: [{from: [security], approvals: 1}]}]
  - name: two-approvals
    match: {methods: [PUT]}
    stages: [{name: security, need: [{from: [security], approvals: 2}]}]
