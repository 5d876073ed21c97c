# `make` lists the targets. test/README.md has their options, and the commands for rarer checks.
SHELL := /bin/bash
.DEFAULT_GOAL := help

# The linter runs for minutes, so it keeps its inlining.
GOLANGCI := -gcflags=all= github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0
GOTESTSUM := gotest.tools/gotestsum@v1.13.0
PKGS     ?= ./...
PREFIX   ?= $(if $(filter 0,$(shell id -u)),/usr/local,$(HOME)/.local)
VERSION  ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)

# The demo and the checks compile without inlining and debug information, which is a third quicker. They share these
# flags, so that each package is compiled once. The parts of the standard library that tests use most keep their inlining.
QUICK_FLAGS := '-gcflags=all=-l -dwarf=false' $(foreach part,runtime internal crypto,-gcflags=$(part)/...=-dwarf=false) -ldflags=-w
# A make that a recipe starts inherits the flags, so they are removed first.
RELEASE_FLAGS := $(strip $(filter-out -trimpath,$(subst $(QUICK_FLAGS),,$(shell go env GOFLAGS))) -trimpath)
export GOFLAGS := $(RELEASE_FLAGS) $(QUICK_FLAGS)
install release bench bench-drift bench-packages overload: export GOFLAGS := $(RELEASE_FLAGS)
# Only the race detector needs cgo.
export CGO_ENABLED := 0

# go test with one Postgres for all packages. make lint runs vet.
GO_TEST := go run ./db/dbtest/testcluster -- go test -vet=off
# go test reports packages in the order of their names, and gotestsum as they end. -v and -json need go test's own output.
GO_TEST_LIVE = $(if $(filter -v -json,$(ARGS)),$(GO_TEST),go run ./db/dbtest/testcluster -- go run $(GOTESTSUM) --format standard-quiet --hide-summary skipped -- -vet=off)
# A test that is slow, or needs more than Go and Postgres, is named TestE2E….
LONG := ^TestE2E
# These long tests repeat a check in volume, or for other systems and versions of Postgres. make release-check runs them.
HEAVY := BrowserEveryPageFitsEveryWidth AlertsMatchTheLogsOfRandomUpstreams \
	TamperingWithEveryColumnBehindAView AnyTicketRendersWithinTheLimitsAndSlackTakesIt CallOf400PagesCanBeApproved \
	BacklogOf500AfterAnOutage TenThousandReplaysDoNothing BatchOf500TakesOnePost LargeWorkspace ViewingTheCallChangesNothingElse \
	ProgramTypeChecksForEveryReleasedSystem ProductionPage RecoveryPageUndoesAnUpgrade CheckedBackupRestoresElsewhere
HEAVY_PATTERN := $(LONG)($(subst $() ,|,$(HEAVY)))$$
LONG_light := -skip '$(HEAVY_PATTERN)'
LONG_heavy := -run '$(HEAVY_PATTERN)'
# The package screens starts a whole service for each test, and takes longer than all others together. It is a part of its own.
LONG_screens := $(LONG_light)
PACKAGES_light := | grep -v /screens$$
PACKAGES_screens := | grep /screens$$
# The packages that take longest start first, so that none of them runs alone at the end.
LONGEST_FIRST := sed -E 's,^countersign/(cmd/countersign/internal/(cli|screens)|db|jobs|jobs/notify|test/(sdktest|smoke))$$, &,' | LC_ALL=C sort
# Go links every test binary again in each run, unless -o keeps it. Packages with tests therefore need different names.
KEEP_BINARIES := -o bin/tests/ -ldflags '-s -w'
TESTED = $$(go list -e -f '{{if or .TestGoFiles .XTestGoFiles .Error}}{{.ImportPath}}{{end}}' $(PKGS))

.PHONY: help postgres dev test test-long test-race test-postgres-14 test-seeds test-contract test-install test-deploy test-upgrade-page test-servers test-examples test-packages bench-packages \
	test-screens test-conformance test-openapi smoke recording lint lint-tagged lint-contract lint-examples check-generated generate reference schema compat \
	races faults histories simulate crashpoints crash interfaces few-crashes tamper bench bench-drift overload install release release-check publish

help:
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 18

postgres:
	@scripts/ensure-postgres

DEV_BINARY ?= bin/countersign
dev: postgres ## Run the service with a database, a Slack emulator and a demo API
	@echo "Compiling Countersign. The first time, this takes a minute or two."
	@GOGC=400 go build -o $(DEV_BINARY) ./cmd/countersign # go run reports Ctrl-C as a failure
	@$(DEV_BINARY) dev $(ARGS)

# Many tests wait for timers or Postgres, so more of them run at once than there are processors.
# GOGC trades memory for time. Go's test cache does not notice another server in TEST_DATABASE_URL, so that turns it off.
test: postgres ## Run the tests; needs only Go and Postgres
	@echo "Compiling the tests and starting Postgres. The first time, this takes several minutes."
	@GOGC=400 RAPID_SEED=1 $(GO_TEST_LIVE) $(KEEP_BINARIES) $(if $(TEST_DATABASE_URL),-count 1) \
		-p $$(($$(getconf _NPROCESSORS_ONLN) + 1)) -timeout 15m -skip '$(LONG)' $(ARGS) $(TESTED)

test-long: postgres ## Run the slow tests, and those with a browser or Node.js; ONLY=light, heavy or screens runs a part
	@scripts/ensure-chromium
	@scripts/ensure-promtool
	@scripts/ensure-tools pgbouncer nginx git python3
	@scripts/ensure-postgres-versions
	@scripts/ensure-sdks
	@GOGC=400 RAPID_SEED=1 $(GO_TEST) $(KEEP_BINARIES) -count 1 -parallel 4 -timeout 70m -run '$(LONG)' $(LONG_$(ONLY)) $(ARGS) \
		$$(echo "$(TESTED)" $(PACKAGES_$(ONLY)) | $(LONGEST_FIRST))

# The packages that send, store and serve calls.
RACE_PKGS := ./api ./api/gate ./api/mcp ./api/proxy ./db ./internal/concurrency/... ./internal/egress \
	./jobs ./jobs/execute ./jobs/riverx ./jobs/upstream/...

test-race: postgres ## Run the race detector; needs a C compiler
	@CGO_ENABLED=1 GOGC=400 RAPID_SEED=1 $(GO_TEST) -race -parallel 4 -timeout 20m -skip '$(LONG)' $(ARGS) $(RACE_PKGS)

# pgx is no longer tested against Postgres 14. These packages have the SQL, the connections and the commands.
SQL_PKGS := ./db/... ./audit ./jobs ./jobs/ledger ./jobs/riverx ./cmd/countersign/internal/cli

test-postgres-14: ## Run the tests of the store on the oldest supported Postgres; needs micromamba
	@programs=$$(scripts/ensure-postgres-versions 14) && if [[ -n $$programs ]]; then \
		EMBEDDED_PG_BIN=$$programs TEST_DATABASE_URL= $(MAKE) --no-print-directory test PKGS='$(SQL_PKGS)' ARGS='-count 1 $(ARGS)'; fi

test-seeds: postgres ## Run the property tests with a new seed, or with SEED
	@seed=$(or $(SEED),$$((RANDOM * 32768 + RANDOM + 1))); echo "SEED=$$seed"; \
	SEED=$$seed RAPID_SEED=$$seed $(GO_TEST) -count 1 -timeout 40m $(ARGS) \
		$$(grep -rlE --include='*_test.go' 'pgregory.net/rapid|Getenv\("SEED"\)' . | xargs -n 1 dirname | sort -u)

test-contract: ## Lint openapi.yaml, and try the clients that are generated from it; needs Node.js
	@scripts/check-contract

test-install: ## Build a release for this system, and try each way to install it; needs root on Debian
	@$(MAKE) --no-print-directory release ONLY=host
	@scripts/check-install

test-deploy: postgres ## Run the package under systemd in QEMU, or with ONLY=chart the chart on a kubelet; needs root on Debian
	@scripts/test-deploy $(or $(ONLY),package) $(ARGS)

test-upgrade-page: postgres ## Run the commands of UPGRADING.md in a folder of the release FROM=0.2.0
	@scripts/ensure-tools
	@scripts/ensure-postgres-versions
	UPGRADE_FROM=$(or $(FROM),0.2.0) $(GO_TEST) -timeout 20m -count 1 -v -run 'TestE2EProductionPage|TestE2ERecoveryPageUndoesAnUpgrade' ./cmd/countersign/internal/cli

test-servers: ## Run real clients against real servers; needs Linux and micromamba
	@scripts/test-servers $(ARGS)

test-examples: lint-examples ## Run each example against the gate; needs Linux and micromamba
	@scripts/test-examples

test-packages: ## Check the packages for TypeScript and Python, install them, and run them against the gate; needs Linux, Node.js and micromamba
	@scripts/test-packages -run TestPackage $(ARGS)

test-conformance: postgres ## Run the official MCP conformance suite
	@scripts/ensure-sdks
	$(GO_TEST) -tags conformance -timeout 15m -count 1 -v -run TestConformance ./test/sdktest

test-openapi: ## Make tools and rules from seven vendors' OpenAPI documents
	@scripts/test-openapi

smoke: postgres ## Take tickets through the built binary
	go test -vet=off -count 1 -v ./test/smoke

recording: postgres ## Record docs/demo.gif from the demo, in a real browser
	@scripts/ensure-chromium
	RECORDING=$(CURDIR)/docs/demo.gif go test -vet=off -count 1 -v -run TestRecording ./test/smoke

lint: ## Run the linters
	go run $(GOLANGCI) run $(PKGS)

# The files that lint does not see.
lint-tagged:
	go vet -tags faultinject,servers,conformance ./jobs/... ./test/sdktest
	go run $(GOLANGCI) run --build-tags deploy,examples,packages ./test/deploytest ./test/sdktest

lint-contract:
	cd scripts/contract/go && go run $(GOLANGCI) run --no-config .

lint-examples:
	cd examples/temporal && go run $(GOLANGCI) run --no-config .

check-generated: generate
	@unformatted=$$(git ls-files '*.go' | xargs gofmt -l); test -z "$$unformatted" || { echo "Run gofmt on: $$unformatted"; exit 1; }
	git diff --exit-code -- '*.gen.go'
	go mod tidy -diff

generate: ## Generate the API code from openapi.yaml
	go generate .

reference: postgres ## Generate the reference pages on commands, error codes and presets, and the configuration's JSON Schema
	UPDATE_REFERENCE=1 $(GO_TEST) -count 1 -run TestReferencePage ./api ./cmd/countersign/internal/cli ./internal/call/preset ./policy

schema: postgres ## Generate db/schema.sql from the migrations
	@scripts/ensure-postgres-versions
	UPDATE_REFERENCE=1 $(GO_TEST) -count 1 -run TestE2ESchemaFileIsCurrent ./db

compat: postgres ## Open the data of every release, and compare with the last one; ONLY=last is quicker; needs the git history
	go run ./test/compat $(ONLY)

races: postgres ## Have two approvers decide at once, N=10000 times
	RACES=$(or $(N),10000) $(GO_TEST) -timeout 60m -count 1 -v -run TestTwoApproversAtOnce ./db

faults: postgres ## Cut the database connection at every commit of the store
	FAULTS=all $(GO_TEST) -timeout 20m -count 1 -v -run EveryWriteMayFail ./db

histories: postgres ## Check that N=10000 concurrent histories are linearizable
	HISTORIES=$(or $(N),10000) $(GO_TEST) -timeout 180m -count 1 -v -run TestE2EHistories ./db

test-screens: postgres ## Check that all screens agree in N=150 random histories
	GOGC=400 ACCOUNTS=$(or $(N),150) $(GO_TEST) -timeout 180m -count 1 -run TestE2EScreensAgreeWithTheRecord ./cmd/countersign/internal/screens

# The run goes on for up to a minute after DURATION, until the gate has finished its work.
simulate: postgres ## Check the three promises in a simulation of DURATION=90s, from a new seed or SEED; UPGRADE=1 starts with the last release
	@scripts/ensure-postgres-versions
	@seed=$(or $(SEED),$$((RANDOM * 32768 + RANDOM + 1))); echo "SEED=$$seed"; \
	SEED=$$seed DURATION=$(or $(DURATION),90s) UPGRADE=$(UPGRADE) $(GO_TEST) -count 1 -timeout 0 -v -run TestSimulation ./test/simulation

crashpoints: postgres ## Kill a worker at each crash point, N=1 times
	$(GO_TEST) -timeout 10m -tags faultinject -run Crash -v -count $(or $(N),1) ./jobs/ ./jobs/notify/

# go run reports Ctrl-C as a failure, so the tool is built first.
CRASH := go build -o bin/crash ./test/crash && bin/crash

crash: postgres ## Inject faults under load, CYCLES=100 times
	@$(CRASH) -cycles $(or $(CYCLES),100) -seed $(or $(SEED),0) $(ARGS)

# .ci/run runs these two beside each other.
interfaces:
	@scripts/steps test-contract 'compat ONLY=last'

few-crashes:
	@scripts/steps crashpoints 'crash CYCLES=5 ARGS="-faults kill"' 'crash CYCLES=1 ARGS="-faults failover -tickets 12"'

tamper: postgres ## Check that changes to the audit log are detected, N=1000 times
	TAMPER=$(or $(N),1000) go test -vet=off -timeout 600m -count 1 -v -run TestE2ETampering ./audit
	TAMPER=1 go test -vet=off -timeout 60m -count 1 -v -run TestE2ETampering ./db

bench: postgres ## Compare speed with the last release
	go run ./test/bench $(ARGS)

# Each release may lose a tenth against the last. A fixed baseline keeps those losses from adding up.
bench-drift: postgres ## Compare the rates of allowed calls and whole tickets with 0.5.0
	go run ./test/bench -against 0.5.0 -only allowed,whole -turns 48 $(ARGS)

bench-packages: ## Compare a call of each package with the same requests by fetch or httpx
	@scripts/test-packages -run '^$$' -bench Packages -benchtime 1x

overload: postgres ## Check that a flood from one caller does not hurt another
	@$(CRASH) -measure overload $(ARGS)

install: ## Build the binary and install it in PREFIX/bin
	go build -ldflags "-s -w -X main.version=$(VERSION)" -o bin/countersign ./cmd/countersign
	mkdir -p "$(DESTDIR)$(PREFIX)/bin"
	install -m 755 bin/countersign "$(DESTDIR)$(PREFIX)/bin/countersign"
	@case ":$$PATH:" in *":$(PREFIX)/bin:"*) ;; *) echo "Add $(PREFIX)/bin to your PATH." ;; esac

release: ## Build archives, Debian packages, images and SBOMs in out/release
	@VERSION=$(VERSION) scripts/release $(ONLY)

release-check: ## Run the slower checks that a release needs besides .ci/run; needs root on Debian, and micromamba
	@scripts/steps --keep-going \
		'test-long ONLY=heavy' \
		'test-long ONLY=screens' \
		compat \
		test-upgrade-page \
		test-install \
		test-deploy \
		test-examples \
		'test-servers ARGS=short' \
		test-screens \
		'simulate DURATION=3m' \
		'simulate DURATION=3m' \
		'simulate DURATION=3m UPGRADE=1' \
		'tamper N=1' \
		bench \
		bench-drift \
		'crash CYCLES=25 ARGS="-faults kill"' \
		'crash CYCLES=3 ARGS="-faults failover -tickets 12"'

publish: ## Write a copy for go install, as MODULE at VERSION
	go run ./test/publish -module '$(MODULE)' -version '$(VERSION)'

bin/cyclonedx-gomod:
	GOBIN="$(CURDIR)/bin" go install github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0
