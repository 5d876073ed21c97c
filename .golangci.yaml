# The linters, and the architecture as import rules (see CONTRIBUTING.md).
version: "2"
linters:
  default: standard        # errcheck govet ineffassign staticcheck unused
  enable: [bodyclose, contextcheck, depguard, errorlint, exhaustive, forbidigo, gochecksumtype, gocritic, gosec,
           misspell, nilerr, noctx, nolintlint, paralleltest, revive, rowserrcheck, sloglint, sqlclosecheck,
           testpackage, thelper, tparallel, unconvert, unparam, usetesting, wastedassign]
  settings:
    depguard:
      # In a strict rule, only what is allowed may be imported. A pkg is a prefix unless it ends in $.
      rules:
        # The floors, from the bottom up. docs/contributing/architecture.md shows them. A lax rule denies this module, and
        # allows the floors below.
        floor-migrations: {list-mode: strict, files: ["${config-path}/migrations/**", "!$test"], allow: [$gostd]}
        floor-client: {list-mode: strict, files: ["${config-path}/client/**", "!$test"], allow: [$gostd]}
        floor-approvals: {list-mode: strict, files: ["${config-path}/approvals/**", "!$test"], allow: [$gostd, countersign/approvals]}
        floor-internal:
          list-mode: lax
          files: ["${config-path}/internal/**", "!$test"]
          allow: [countersign/internal, countersign/approvals, countersign/client, countersign/migrations]
          deny: &above [{pkg: countersign/, desc: a folder imports only the floors below it}]
        floor-slack:
          list-mode: lax
          files: ["${config-path}/slack/**", "!$test"]
          allow: [countersign/slack, countersign/internal]
          deny: *above
        floor-audit:
          list-mode: strict
          files: ["${config-path}/audit/**", "!$test"]
          allow: [$gostd, countersign/approvals, countersign/internal/concurrency/parallel, golang.org/x/mod, github.com/transparency-dev/formats]
        floor-policy:
          list-mode: lax
          files: ["${config-path}/policy/**", "!$test"]
          allow: [countersign/policy, countersign/audit, countersign/internal, countersign/approvals, countersign/client, countersign/migrations]
          deny: *above
        floor-db:
          list-mode: lax
          files: ["${config-path}/db/**", "!$test"]
          allow: [countersign/db, countersign/policy, countersign/audit, countersign/internal, countersign/approvals, countersign/client, countersign/migrations]
          deny: *above
        floor-jobs:
          list-mode: lax
          files: ["${config-path}/jobs/**", "!$test"]
          allow: [countersign/jobs, countersign/db, countersign/policy, countersign/audit, countersign/internal, countersign/approvals, countersign/client, countersign/migrations]
          deny: *above
        floor-api:
          list-mode: lax
          files: ["${config-path}/api/**", "!$test"]
          allow: [countersign/api, countersign/db, countersign/policy, countersign/audit, countersign/internal, countersign/approvals, countersign/client, countersign/migrations]
          deny: *above
        floor-cmd: {files: ["${config-path}/cmd/**", "!$test"], deny: [{pkg: countersign/test, desc: the program has no test code}]}

        # Who may call out.
        domain-is-pure: # In a strict rule, $gostd would override these.
          files: ["${config-path}/approvals/**", "${config-path}/audit/**", "!$test"]
          deny:
            - {pkg: net/http, desc: deciding and verifying need no network}
            - {pkg: database/sql, desc: deciding and verifying need no database}
        domain-never-logs: {files: ["${config-path}/approvals/**", "!$test"], deny: [{pkg: log/slog, desc: return an error instead}]}
        db-never-calls-out:
          files: ["${config-path}/db/**", "!$test"]
          deny:
            - {pkg: countersign/internal/egress, desc: no call out near a transaction}
            - {pkg: countersign/internal/slack, desc: no call out near a transaction}
            - {pkg: countersign/internal/pagerduty, desc: no call out near a transaction}
            - {pkg: countersign/internal/mcp/mcpclient, desc: no call out near a transaction}
        api-never-calls-out:
          files: ["${config-path}/api/**", "!$test"]
          deny:
            - {pkg: countersign/internal/egress, desc: handlers never call out}
            - {pkg: countersign/internal/mcp/mcpclient, desc: handlers never call out}
        slack-workers-get-their-client:
          files: ["${config-path}/jobs/notify/**", "${config-path}/jobs/directory/**", "!$test"]
          deny: [{pkg: countersign/internal/egress, desc: cmd passes the client in}]

        # Rules within a floor.
        console-beside-slack: {files: ["${config-path}/api/console/**", "!$test"], deny: [{pkg: countersign/api/slack, desc: share code in api/actions}]}
        slack-is-one-interface:
          files: ["${config-path}/api/**", "!${config-path}/api/slack/**", "${config-path}/internal/call/**", "${config-path}/internal/text/**", "${config-path}/jobs/mail/**", "${config-path}/jobs/mail_worker.go", "!$test"]
          deny:
            - {pkg: countersign/internal/slack/webapi, desc: use api/actions and internal/call/describe}
            - {pkg: countersign/internal/slack/inbound, desc: use api/actions and internal/call/describe}
            - {pkg: countersign/internal/slack/render, desc: use api/actions and internal/call/describe}
        health-is-pure: {list-mode: strict, files: ["${config-path}/internal/health/**", "!$test"], allow: [$gostd]}
        model-is-pure: {list-mode: strict, files: ["${config-path}/test/model/**", "!$test"], allow: [$gostd, countersign/approvals]}
        racing-tests-never-settle:
          files: ["**/*crash*_test.go", "**/*race*_test.go", "**/*halt*_test.go", "**/*kill_switch*_test.go", "**/*hold*_test.go", "**/*repeat*_test.go"]
          deny: [{pkg: countersign/test/settle, desc: this test must race; wait for the one effect that it needs}]

        # Each large library has one home.
        cel-in-policy: {files: ["!${config-path}/policy/cel/**"], deny: [{pkg: cel.dev/cel-go, desc: only policy/cel}]}
        echo-in-api:
          files: ["!${config-path}/api/*.go", "!${config-path}/api/exchange/**", "!${config-path}/api/mcp/**", "!${config-path}/api/proxy/**", "!${config-path}/api/stream/**"]
          deny: [{pkg: github.com/labstack/echo, desc: only the REST server with its proxy and MCP}]
        oidc-in-identity: {files: ["!${config-path}/internal/identity/**"], deny: [{pkg: github.com/coreos/go-oidc, desc: only internal/identity}]}
        river-in-jobs:
          files: ["!${config-path}/jobs/*.go", "!${config-path}/jobs/riverx/**", "!${config-path}/db/riversql/*_test.go"]
          deny: [{pkg: riverqueue.com/riverui, desc: only jobs}, {pkg: github.com/riverqueue/river, desc: only jobs}]
        slack-go-in-slack:
          files: ["!${config-path}/internal/slack/**", "!${config-path}/slack/**"]
          deny: [{pkg: github.com/slack-go/slack, desc: only internal/slack and the emulator}]
        telemetry-alone:
          files: ["!${config-path}/cmd/countersign/internal/telemetry/**"]
          deny: [{pkg: github.com/prometheus, desc: only telemetry}, {pkg: go.opentelemetry.io, desc: only telemetry; others are configured with functions}]
        tink-in-envelope: {files: ["!${config-path}/internal/envelope/**"], deny: [{pkg: github.com/tink-crypto, desc: only internal/envelope}]}
    forbidigo:
      analyze-types: true
      forbid:
        - {pattern: ^time\.(Now|Since|Until|After|Sleep)$, msg: take the time as an argument or use the injected clock}
        - {pattern: ^http\.(Client|Transport|DefaultClient|DefaultTransport|Get|Post|Head|PostForm)$, msg: calls go through egress}
        - {pattern: ^approvals\.Call\.(Query|Headers|Body)$, msg: it can hold a hidden value; show display.Mask instead}
        - {pattern: ^approvals\.Ticket\.ForApprovers$, msg: it can hold a hidden value; use Config.ForApprovers}
        - {pattern: ^approvals\.Ticket\.Tally$, msg: "a screen counts no votes; use story.Of"}
        - {pattern: ^tickets\.(Commit|Tx|Change|Hook|SubmitWith|AddHooks|AddPlanChoosers|New)$, pkg: ^countersign/db/tickets$, msg: only db writes tickets; use Store.Advance}
    nolintlint: {require-explanation: true, require-specific: true}
    sloglint: {attr-only: true, context: scope, static-msg: true, key-naming-case: snake}
  exclusions:
    rules:
      - {path: ^(internal/egress|client)/|_test\.go$, linters: [forbidigo], text: calls go through egress}
      - {path: ^(approvals|audit|test/model)/|_test\.go$, linters: [forbidigo], text: counts no votes}
      - {path: ^db/, linters: [forbidigo], text: only db writes tickets}
      # Only the code that shows calls to people is kept from their plain values. The form that changes a call needs them.
      - {path-except: ^(api/(actions|console|slack|ticketlist)|db/reader|internal/(slack|call/(amounts|briefing|checks|describe))|jobs/(mail|notify)|policy/ruletext)/, linters: [forbidigo], text: hidden value}
      - {path: ^api/console/change_submit\.go$|_test\.go$, linters: [forbidigo], text: hidden value}
      # gosec's taint analysis (G70x) reports an unchanged line in some runs and not in others. Tests have no untrusted input.
      - {path: _test\.go$, linters: [gosec], text: "^G70\\d"}
      - {path: _test\.go$, linters: [gosec], text: "^G101"} # tests make up their credentials
      - {linters: [nolintlint], text: is unused for linter "gosec"}
      # Test programs are not part of the product. They use the real clock and plain HTTP clients.
      - {path: ^test/(bench|compat|crash|harness|simulation|smoke)/, linters: [forbidigo, gosec, errcheck, noctx, contextcheck]}
      - {path: ^test/jobstest/, linters: [revive], text: "^exported"} # test helpers that two packages share
      - {path: ^test/jobstest/, linters: [forbidigo], text: calls go through egress}
      - {path: ^cmd/countersign/internal/dev/demo_servers\.go$, linters: [forbidigo], text: calls go through egress}
      # These packages are tested from the inside, as package main would be.
      - {path: ^cmd/countersign/internal/, linters: [testpackage]}
formatters:
  enable: [gofumpt, gci]
  settings: {gci: {sections: [standard, default, localmodule]}, gofumpt: {module-path: countersign}}
issues: {uniq-by-line: false, max-same-issues: 0, max-issues-per-linter: 0}
