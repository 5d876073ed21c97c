# The configuration of the Grid scenario, written with anchors, a merge key and a folded
# condition. The smoke test fills in the template and saves it with CRLF line ends.
server: {listen: "{{.Listen}}", public_url: "http://{{.Listen}}"}
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}

slack:
  bot_token: env:SLACK_BOT_TOKEN
  signing_secrets: [env:SLACK_SIGNING_SECRET]
  api_url: "{{.Slack}}/api/"
  team_ids: [T0EMULATOR]
  app_id: A0EMULATOR
  channel: "#billing-approvals"

people:
  - {name: ana, slack: U02ANA}
  - {name: bo, slack: U02BO}
  - {name: chen, slack: U02CHEN}

groups:
  - name: security
    members: &security [bo, chen]
operators: *security

callers:
  - name: bot
    key_sha256: "{{.KeyHash}}"
    owners: [ana]
    upstreams: [billing]
    callbacks: {origins: ["{{.Receiver}}"], secret: env:CALLBACK_SECRET, verification: waived}

egress:
  callbacks: {allow_loopback: true, allow_http: true}

upstreams:
  - name: billing
    base_url: "{{.Upstream}}/v1"
    credentials: {header: Authorization, prefix: "Bearer ", value: env:BILLING_TOKEN}

rules:
  - name: read-refunds
    match: &refunds {upstream: billing, methods: [GET], path: /refunds}
    action: allow

  - name: large-refund
    match:
      <<: *refunds
      methods: [POST]
      when: >
        body.amount > 1000 &&
        body.currency == "EUR"
    stages:
      - name: security
        need: [{from: [security], approvals: 1}]
