server: {listen: "0.0.0.0:8443", drain: 30}
slack:
  bot_token: xoxb-this-must-never-be-printed
  signing_secrets: [env:SLACK_SIGNING_SECRET, env:UNSET]
  team_ids: [acme]
  app_id: A0123ABCD
callers:
  - name: payroll-bot
    key_sha256: csk_abcdefgh_this-is-the-key-itself-and-must-not-be-printed
    owners: [anna]
    upstreams: [biling]
    callbacks: {origins: ["https://payroll.example.com/hooks"], secret: hunter2, events: all}
  - name: cleanup
    key_sha256: 9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08
    owners: [ana, bo]
    upstreams: [billing]
    callbacks: {origins: ["http://cleanup.example.com"], secret: env:CALLBACK_SECRET}
people:
  - {name: ana, slack: U02ANA, email: ana@example.com}
  - {name: bo, slack: U02ANA}
  - {name: chen, slack: "@chen"}
  - name: security
  - {name: dee, email: [dee@example.com, ANA@example.com], away: {until: tomorrow, delegate: eli}}
  - {name: eli, login: {issuer: "https://login.example.com", subject: U02ELI}, away: {until: 2026-12-24, delegate: eli}}
  - {name: fay, key_sha256: csp_abcdefgh_this-is-the-key-itself-and-must-not-be-printed}
logins:
  - {issuer: "http://login.example.com", audience: countersign, emails: true}
operators: [oncall, bob]
groups:
  - {name: security, members: [ana, bo, chen]}
  - {name: oncall, members: [chen], slack_usergroup: "@oncall"}
  - {name: nobody, members: []}
  - {name: night, members: [chen], hours: {timezone: Berlin, from: "22:00", to: 6am, days: [mon, funday]}}
upstreams:
  - name: billing
    base_url: https://admin:hunter2@billing.internal/v1
    credentials: {header: Transfer-Encoding, value: env:BILLING_TOKEN, vlaue: hunter2}
    timeout: 2h
    timeout: 30s
    idempotent: maybe
  - name: files
    base_url: ftp://files.internal
    methods: [GET, FETCH]
rules:
  - name: everything
    match: {upstream: billing}
    action: alow
  - name: read-only
    match: {upstream: billing, methods: [GET, HEAD]}
    action: allow
  - name: read-customer
    match: {upstream: billing, methods: [GET], path: "/customers/{id}"}
    action: deny
  - name: delete-customer
    match: {upstream: billing, methods: [DELETE], path: customers, when: 'query.hard == "true"'}
    stages:
      - name: peer
        need: [{from: [ana], apporvals: 1}]
  - name: pay
    match: {upstream: billing, methods: [POST], path: /payments}
    expires_in: 1h
    stages:
      - name: first
        need: [{from: [ana, bo], approvals: 3}]
        notify: {channel: "#approvals"}
      - name: second
        need: [{from: [chen], approvals: 0}]
        escalate:
          - {after: 30m, to: [oncal]}
          - {after: 20m, to: [ana], mode: instead}
          - {after: 2h, to: [bo]}
  - name: refund
    match: {upstream: billing, methods: [PUT], path: "/refunds/{id}"}
    stages:
      - name: owners
        need: [{from: [ana, bo], approvals: 2}]
        notify: {channel: "#approvals"}
  - name: close
    match: {upstream: billing, methods: [POST], path: "/accounts/{id}", when: 'vars.ib == "1" && body.amount'}
    distinct: never
    on_stale: reopen
    break_glass: {from: [bob]}
    stages:
      - name: one
        need: [{from: [ana, bo], approvals: 1}]
        comment: allways
        denials: 3
        remind: {every: 1h, at_most: 30m}
        escalate:
          - {after: 30m, to: [chen], need: [{from: [chen], approvals: 2}]}
          - {after: 1h, need: [{from: [chen], approvals: 2}], mode: replace, off_hours: sometimes}
        notify: {channel: "#approvals"}
  - name: reopen
    match: {upstream: billing, methods: [POST], path: "/reopen/{id}"}
    break_glass: {from: [ana, bo]}
    stages:
      - name: one
        need: [{from: [chen], approvals: 1}]
        notify: {channel: "#approvals"}
