# The config of the installation that is upgraded. Both builds run with it. compat fills in the $NAMES.
server: {listen: "$LISTEN", public_url: "http://$LISTEN"}
operations: {listen: "$OPERATIONS"}
encryption: {keyset: env:COUNTERSIGN_KEYSET}
audit: {event_key: env:COUNTERSIGN_EVENT_KEY, checkpoint_key: env:COUNTERSIGN_CHECKPOINT_KEY}
slack:
  bot_token: env:SLACK_BOT_TOKEN
  signing_secrets: [env:SLACK_SIGNING_SECRET]
  api_url: "$SLACK"
  team_ids: [T0EMULATOR]
  app_id: A0EMULATOR
  channel: C01BILLING
people:
  - {name: ana, slack: U02ANA}
  - {name: bo, slack: U02BO}
  - {name: chen, slack: U02CHEN}
groups:
  - {name: security, members: [ana, bo, chen]}
callers:
  - name: payroll-bot
    key_sha256: env:PAYROLL_KEY_SHA256
    owners: [ana]
    upstreams: [billing]
    callbacks:
      verification: waived
      secret: env:PAYROLL_CALLBACK_SECRET
      origins:
        - origin: "$RECEIVER"
          schedule: [0s, 5s, 5s, 5s, 5s, 10s, 10s, 10s, 10s, 30s, 30s, 30s]
egress:
  callbacks: {allow_loopback: true, allow_http: true}
upstreams:
  - name: billing
    base_url: "$UPSTREAM"
    credentials: {header: Authorization, value: env:BILLING_TOKEN}
  - name: unused # never called; its certificate has a metric
    base_url: "https://$LISTEN"
    certificate: {certificate: env:CLIENT_CERTIFICATE, key: env:CLIENT_KEY}
rules:
  - {name: read, match: {methods: [GET]}, action: allow}
  - {name: never, match: {methods: [PATCH]}, action: deny, reason: records are immutable}
  - name: one-approval
    match: {methods: [POST], when: "body.amount > 100"}
    stages: [{name: security, need: [{from: [security], approvals: 1}]}]
  - name: two-approvals
    match: {methods: [PUT]}
    stages: [{name: security, need: [{from: [security], approvals: 2}]}]
