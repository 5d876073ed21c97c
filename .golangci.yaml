# The linters, and the architecture as import rules (see CONTRIBUTING.md). golangci-lint v2.15.
version: "2"
linters:
  default: standard        # errcheck govet ineffassign staticcheck unused
  enable: [bodyclose, contextcheck, depguard, errorlint, exhaustive, forbidigo, gochecksumtype, gocritic, gosec,
           misspell, nilerr, noctx, nolintlint, paralleltest, revive, rowserrcheck, sloglint, sqlclosecheck,
           testpackage, thelper, tparallel, unconvert, unparam, usetesting, wastedassign]
  settings:
    depguard:
      rules:               # strict: only what is allowed; a pkg is a prefix unless it ends in $
        approvals-is-pure:
          {list-mode: strict, files: ["**/approvals/*.go", "**/approvals/register/*.go", "**/approvals/outcome/*.go", "!$test"],
            allow: [$gostd, countersign/approvals/register, countersign/approvals/outcome, countersign/approvals/extid, countersign/approvals/httpmethod], deny: [
            {pkg: net/http, desc: the domain knows nothing of transport}, {pkg: log/slog, desc: it returns and does not log},
            {pkg: database/sql, desc: the domain knows nothing of storage}]}
        audit-is-pure:
          {list-mode: strict, files: ["**/audit/*.go", "!$test"],
            allow: [$gostd, countersign/approvals, countersign/approvals/outcome, countersign/approvals/story, countersign/internal/concurrency/parallel, golang.org/x/mod, github.com/transparency-dev/formats], deny: [
            {pkg: net/http, desc: verifying needs no network}, {pkg: database/sql, desc: verifying needs no database}]}
        client-is-light: {list-mode: strict, files: ["**/client/*.go", "!$test"], allow: [$gostd, countersign/audit]}
        health-is-pure:
          {list-mode: strict, files: ["**/internal/health/*.go", "!$test"], allow: [$gostd]}
        tink-in-envelope: {files: ["!**/internal/envelope/*.go"], deny: [{pkg: github.com/tink-crypto, desc: only envelope}]}
        telemetry-alone:
          {files: ["!**/cmd/countersign/internal/telemetry/*.go"], deny: [
            {pkg: github.com/prometheus, desc: only telemetry}, {pkg: go.opentelemetry.io, desc: only telemetry; others are configured with functions}]}
        model-is-pure:
          {list-mode: strict, files: ["**/test/model/*.go", "!$test"], allow: [$gostd, countersign/approvals]}
        leaves-look-down:
          {files: ["**/policy/*.go", "**/policy/**/*.go", "**/internal/egress/*.go", "**/slack/*.go", "**/slack/**/*.go", "**/internal/identity/*.go", "!$test"], deny: [
            {pkg: countersign/db, desc: below db}, {pkg: countersign/jobs, desc: below jobs}, {pkg: countersign/api, desc: below api}]}
        db-looks-down:
          {files: ["**/db/*.go", "**/db/internal/**/*.go", "!$test"], deny: [
            {pkg: countersign/api, desc: below api}, {pkg: countersign/jobs, desc: below jobs; use Outbox},
            {pkg: countersign/slack, desc: no call out near a transaction}, {pkg: countersign/internal/slack, desc: likewise}, {pkg: countersign/internal/egress, desc: likewise},
            {pkg: countersign/jobs/upstream, desc: likewise}, {pkg: countersign/internal/outbound, desc: likewise}, {pkg: countersign/internal/mcp/mcpclient, desc: likewise}]}
        execute-below-jobs: {files: ["**/jobs/execute/*.go"], deny: [{pkg: countersign/api, desc: below api}, {pkg: countersign/jobs$, desc: below jobs}]}
        jobs-beside-api: {files: ["**/jobs/*.go", "!$test"], deny: [{pkg: countersign/api, desc: siblings}]}
        api-beside-jobs: {files: ["**/api/*.go", "**/api/internal/**/*.go", "**/api/gate/*.go", "!$test"], deny: [
            {pkg: countersign/jobs, desc: siblings}, {pkg: countersign/internal/egress, desc: handlers never call out},
            {pkg: countersign/jobs/execute, desc: likewise}, {pkg: countersign/jobs/upstream, desc: likewise}, {pkg: countersign/internal/mcp/mcpclient, desc: likewise}]}
        slack-is-one-interface:
          {files: ["**/api/*.go", "**/api/internal/**/*.go", "**/api/console/*.go", "**/api/actions/*.go", "**/api/actions/**/*.go", "**/api/gate/*.go",
            "**/internal/call/**/*.go", "**/internal/text/**/*.go", "**/internal/web/**/*.go", "**/jobs/mail/*.go", "**/jobs/mail_worker.go", "!$test"], deny: [
            {pkg: countersign/slack, desc: use api/actions and internal/call/describe}, {pkg: countersign/internal/slack/webapi, desc: likewise},
            {pkg: countersign/internal/slack/inbound, desc: likewise}, {pkg: countersign/internal/slack/render, desc: likewise}]}
        renderer-decides-nothing:
          {files: ["**/internal/slack/render/*.go", "**/internal/call/describe/*.go", "**/internal/call/checks/*.go", "**/internal/call/briefing/*.go", "!$test"], deny: [
            {pkg: countersign/db, desc: screens get their facts passed in}, {pkg: countersign/api/actions$, desc: below actions}]}
        racing-tests-never-settle:
          {files: ["**/*crash*_test.go", "**/*race*_test.go", "**/*halt*_test.go", "**/*kill_switch*_test.go", "**/*hold*_test.go", "**/*repeat*_test.go"], deny: [
            {pkg: countersign/test/settle, desc: this test must race; wait for the one effect that it needs}]}
        beside-each-other:
          {files: ["**/api/slack/*.go", "**/jobs/notify/*.go", "**/jobs/directory/*.go", "!$test"], deny: [
            {pkg: countersign/api, desc: siblings}, {pkg: countersign/jobs$, desc: siblings}, {pkg: countersign/internal/egress, desc: cmd hands in the ways out}]}
        console-beside-api:
          {files: ["**/api/console/*.go", "!$test"], deny: [
            {pkg: countersign/api, desc: siblings}, {pkg: countersign/jobs$, desc: siblings}, {pkg: countersign/internal/egress, desc: cmd hands in the ways out},
            {pkg: countersign/api/slack, desc: siblings}, {pkg: countersign/jobs/notify, desc: siblings}]}
        interact-beside-notify: {files: ["**/api/slack/*.go", "!$test"], deny: [{pkg: countersign/jobs/notify, desc: siblings}]}
        notify-beside-interact: {files: ["**/jobs/notify/*.go", "!$test"], deny: [{pkg: countersign/api/slack, desc: siblings}]}
        cel-in-policy: {files: ["!**/policy/cel/*.go"], deny: [{pkg: cel.dev/cel-go, desc: only policy/cel}]}
        slack-go-in-slack:
          {files: ["!**/slack/*.go", "!**/slack/**/*.go"], deny: [{pkg: github.com/slack-go/slack, desc: only slack and render}]}
        river-in-jobs: {files: ["!**/jobs/*.go", "!**/jobs/riverx/*.go", "!**/riversql/*_test.go"], deny: [{pkg: riverqueue.com/riverui, desc: only jobs}, {pkg: github.com/riverqueue/river, desc: only jobs}]}
        oidc-in-identity: {files: ["!**/internal/identity/*.go"], deny: [{pkg: github.com/coreos/go-oidc, desc: only identity}]}
        echo-in-api: {files: ["!**/api/*.go", "!**/api/internal/**/*.go"], deny: [{pkg: github.com/labstack/echo, desc: only api}]}
    forbidigo:
      analyze-types: true
      forbid:
        - {pattern: ^time\.(Now|Since|Until|After|Sleep)$, msg: take the time as an argument or use the injected clock}
        - {pattern: ^http\.(Client|Transport|DefaultClient|DefaultTransport|Get|Post|Head|PostForm)$, msg: calls go through egress}
        - {pattern: ^approvals\.Call\.(Query|Headers|Body)$, msg: it can hold a hidden value; show display.Mask instead}
        - {pattern: ^approvals\.Ticket\.ForApprovers$, msg: it can hold a hidden value; use Config.ForApprovers}
        - {pattern: ^approvals\.Ticket\.Tally$, msg: "a screen counts no votes; use story.Of"}
    nolintlint: {require-explanation: true, require-specific: true}
    sloglint: {attr-only: true, context: scope, static-msg: true, key-naming-case: snake}
  exclusions:
    rules:
      - {path: ^(egress|client)/|_test\.go$, linters: [forbidigo], text: calls go through egress}
      - {path: ^(approvals|audit|model|approvals/story)/|_test\.go$, linters: [forbidigo], text: counts no votes}
      # Only the code that shows calls to people is kept from their plain values. The form that changes a call needs them.
      - {path-except: ^(console|notify|interact|internal/(actions|slack|outbound/mailer|web/ticketlist|call/(amounts|describe)|text/ruletext))/, linters: [forbidigo], text: hidden value}
      - {path: ^api/console/change_submit\.go$|_test\.go$, linters: [forbidigo], text: hidden value}
      # gosec's taint analysis (G70x) reports an unchanged line in some runs and not in others. Tests have no untrusted input.
      - {path: _test\.go$, linters: [gosec], text: "^G70\\d"}
      - {path: _test\.go$, linters: [gosec], text: "^G101"} # tests make up their credentials
      - {path: _test\.go$|^db/dbtest/, linters: [staticcheck], text: Countersign no longer calls this method} # released methods keep their tests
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
