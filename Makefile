# Everything a contributor needs. `make` alone lists the targets.
SHELL := /bin/bash
.DEFAULT_GOAL := help

GOLANGCI := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0
PKGS     ?= ./...
PREFIX   ?= $(if $(filter 0,$(shell id -u)),/usr/local,$(HOME)/.local)
VERSION  ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)

.PHONY: help
help: ## List the targets
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 16

.PHONY: dev
dev: ## Try everything on this machine: database, Slack emulator, demo upstream and receiver
	@scripts/ensure-postgres
	@echo "Compiling Countersign. The first time, this takes a few minutes."
	@go build -o bin/countersign ./cmd/countersign # go run would call every Ctrl-C a failure
	@bin/countersign dev $(ARGS)

# The long tests: random campaigns, model checking, builds of the program, browser tours, and drills that wait on real timeouts.
# `make test` skips these and `make test-long` runs them, so each test runs in exactly one of the two.
# Name a new one TestE2E… instead of listing it here.
LONG_TESTS := TestCampaign TestEveryLifeKeepsTheInvariants TestAcceptedPlanIsNeverStuck TestReplacementThatHasNotFiredStrandsNobody \
	TestNoInterleavingBreaksAPromise TestNoInterleavingApprovesWhatAListDidNotShow TestReadingTheCallChangesNothingElse TestEveryMutantIsCaught \
	TestTenThousandReplaysDoNothing TestAsMuchAsFitsOn400PagesCanBeApproved TestEventsGetTheirPlacesHoweverMuchTheServiceHasNoted \
	TestUpDownAndUpAgainGivesTheSameSchema TestTheWayBackIsRefusedForWhatTheSchemaBeforeCannotHold TestCallbacksBesideReceiversThatHang \
	TestAnOrdinaryBuildHoldsNoCrashPoint TestABuildForFaultInjectionDiesWhereItIsTold TestThereIsAProgramForEverySystemOfTheReleases \
	TestAStandbyThatLacksWhatWasPublishedMakesNoCallsWhenItIsPromoted TestRestoreStopsCallsWhenTheHoldCannotBeRecorded \
	TestRestoreOnAuroraDoesNotRepeatACall TestFreshStartsOverButNeverUnderARunningDev TestTheServiceDoesNotOutliveItsEmbeddedDatabase \
	TestAfterAnOutageOnlyWhatIsStillTrueIsSaid TestAStormOfTooManyRequestsLosesAndDoublesNothing \
	TestAWaitOutlastsAConnectionThatHasDied TestAnHTTP2ConnectionThatHasDiedIsNotKept TestBrowser TestBrowserConsole
LONG := ^(TestE2E.*|$(subst $() ,|,$(strip $(LONG_TESTS))))$$

.PHONY: test
test: ## Run the test suite, without the long tests
	@scripts/ensure-postgres
	@scripts/ensure-chromium
	@scripts/ensure-tools
	@scripts/ensure-promtool
	@go run ./db/dbtest/testcluster -- go test -vet=off -timeout 15m -skip '$(LONG)' $(PKGS) # make lint vets

.PHONY: test-long
test-long: ## Run the long tests, the crash-point tests and the smoke test
	@scripts/ensure-postgres
	@scripts/ensure-chromium
	@scripts/ensure-tools pgbouncer
	@scripts/ensure-sdks
	@go run ./db/dbtest/testcluster -- go test -vet=off -timeout 15m -run '$(LONG)' $(PKGS)
	@$(MAKE) --no-print-directory crashpoints smoke

.PHONY: test-servers
test-servers: ## Run the AWS SDK against seaweedfs, and kubectl against kube-apiserver; needs micromamba
	@scripts/ensure-postgres
	@scripts/ensure-sdks
	@scripts/ensure-servers
	go run ./db/dbtest/testcluster -- go test -vet=off -tags servers -timeout 15m -count 1 -v -run 'Server$$' ./internal/sdktest

.PHONY: test-conformance
test-conformance: ## Run the official MCP conformance suite; needs Node.js 22 or micromamba
	@scripts/ensure-postgres
	@scripts/ensure-sdks
	@scripts/ensure-conformance
	PATH="$(CURDIR)/bin/node/bin:$$PATH" go run ./db/dbtest/testcluster -- go test -vet=off -tags conformance -timeout 15m -count 1 -v -run TestConformance ./internal/sdktest

.PHONY: race
race: ## Run the test suite under the race detector
	@scripts/ensure-postgres
	go run ./db/dbtest/testcluster -- go test -race -timeout 20m $(PKGS)

.PHONY: smoke
smoke: ## Drive a real dev instance through its public API, without a person
	@scripts/ensure-postgres
	go run ./cmd/smoke

.PHONY: compat
compat: ## Check compatibility with the last release; ONLY selects parts (api openapi cli config views metrics data)
	@scripts/ensure-postgres
	go run ./internal/testtools/compat $(ONLY)

.PHONY: contract
contract: ## Lint openapi.yaml, generate a TypeScript client from it and compile that
	@scripts/ensure-node
	cd scripts/contract && npm ci && npm run lint && npm run generate && npm run compile

.PHONY: crash
crash: ## Kill, stop and cut off the real program under load, CYCLES times (default 100), and look for what was lost or doubled
	@scripts/ensure-postgres
	@go build -o bin/crash ./internal/testtools/crash # go run would call every Ctrl-C a failure
	@bin/crash -cycles $(or $(CYCLES),100) -seed $(or $(SEED),0) $(ARGS)

.PHONY: overload
overload: ## Submit ten times what the real program can keep up, then take its database's connections and disk away
	@scripts/ensure-postgres
	@go build -o bin/crash ./internal/testtools/crash
	@bin/crash -measure overload $(ARGS)

.PHONY: replicas
replicas: ## Measure 1, 2 and 4 processes on one database, and what happens when one or the leader is killed
	@scripts/ensure-postgres
	@go build -o bin/crash ./internal/testtools/crash
	@bin/crash -measure replicas $(ARGS)

.PHONY: soak
soak: ## Keep the real program at 50 tickets a second for T (default 30m); its memory must not grow, and no promise break
	@scripts/ensure-postgres
	@go build -o bin/crash ./internal/testtools/crash
	@bin/crash -measure soak -for $(or $(T),30m) $(ARGS)

.PHONY: upgrade
upgrade: ## Migrate and replace two replicas under load, FROM a git revision (default: the last one before the newest migration)
	@scripts/ensure-postgres
	@go build -o bin/crash ./internal/testtools/crash
	@bin/crash -measure upgrade -from '$(FROM)' $(ARGS)

.PHONY: crashpoints
crashpoints: ## Kill a worker at every named point, N times each (default 1), and look at what is left of one ticket
	@scripts/ensure-postgres
	go run ./db/dbtest/testcluster -- go test -timeout 10m -tags faultinject -run Crash -v -count $(or $(N),1) ./jobs/ ./notify/

.PHONY: races
races: ## Let two approvers decide at once, N times (default 10000), on a real Postgres
	@scripts/ensure-postgres
	RACES=$(or $(N),10000) go run ./db/dbtest/testcluster -- go test -timeout 60m -count 1 -v -run TestTwoApproversAtOnce ./db

.PHONY: faults
faults: ## Cut the connection wherever a method of the store commits, before it is done and after, and have the caller try again
	@scripts/ensure-postgres
	FAULTS=all go run ./db/dbtest/testcluster -- go test -timeout 20m -count 1 -v -run TestEveryWriteMay ./db

.PHONY: histories
histories: ## Record N histories of clients at one ticket (default 10000), some of whom are cut off; all must be linearizable
	@scripts/ensure-postgres
	HISTORIES=$(or $(N),10000) go run ./db/dbtest/testcluster -- go test -timeout 180m -count 1 -v -run TestHistories ./db

.PHONY: mutation
mutation: ONLY ?= ./approvals ./policy $(addprefix ./policy/internal/,cel urlpath yamlfile) ./audit ./egress ./identity ./envelope ./slack/verify.go
mutation: ## Change the security packages in N ways each (default 30), SEED says which; print those that no test notices, and the score
	$(if $(findstring egress,$(ONLY)),scripts/loopback-only) go run ./cmd/mutation -n $(or $(N),30) -seed $(or $(SEED),1) $(ONLY)

.PHONY: forgeries
forgeries: ## Send N replayed and mutated Slack requests (default 100000); none may have a second effect
	@scripts/ensure-postgres
	FORGERIES=$(or $(N),100000) go run ./db/dbtest/testcluster -- go test -timeout 120m -count 1 -v -run TestForgeries ./interact

.PHONY: tamper
tamper: ## Tamper with logs in every way, each N times (default 1000); all must be found, and said what and where
	@scripts/ensure-postgres
	TAMPER=$(or $(N),1000) go test -timeout 600m -count 1 -v -run TestTampering ./audit
	TAMPER=1 go test -timeout 60m -count 1 -v -run 'TestTampering|TestASuperuserIsFoundOut' ./db

.PHONY: evidence
evidence: ## Verify a log of N events (default 1000000) and say what it costs
	EVIDENCE=$(or $(N),1000000) go test -timeout 120m -count 1 -v -run TestManyEvents ./audit

.PHONY: joins
joins: ## Join N generated addresses (default 100000000) and have each read by two parsers; none may differ
	JOINS=$(or $(N),100000000) go test -timeout 600m -count 1 -v -run TestJoinsAre ./egress

.PHONY: callbacks
callbacks: ## Measure callbacks to 200 healthy receivers, alone and beside HUNG (default 50) that hang, N turns (default 3)
	@scripts/ensure-postgres
	CALLBACKS=$(or $(N),3) HUNG=$(or $(HUNG),50) go run ./db/dbtest/testcluster -- go test -timeout 60m -count 1 -v -run TestCallbacksBeside ./jobs

.PHONY: screenshots
screenshots: ## Look at the pages with headless Chromium, and keep what is seen in out/screenshots
	@scripts/ensure-postgres
	@scripts/ensure-chromium
	SCREENSHOTS=$(CURDIR)/out/screenshots go run ./db/dbtest/testcluster -- go test -count 1 -v -run Browser ./cmd/countersign/internal/cli ./slack/emulator

.PHONY: sequences
sequences: ## Compare N random lives of tickets (default 1000000) with the brute-force model; for the night
	SEQUENCES=$(or $(N),1000000) go test -timeout 600m -count 1 -v -run TestCampaign ./approvals

.PHONY: model
model: ## Explore every interleaving of workers, sweeper, timers and people, and catch every seeded bug
	MODEL=full go test -timeout 30m -count 1 -v ./model

.PHONY: bench
bench: ## Compare with the release by turns, and measure against pgbench; fails if this tree is too much slower
	@scripts/ensure-postgres
	go run ./internal/testtools/bench $(ARGS)

.PHONY: bench-large
bench-large: ## Measure submits, reads and timers with so many TICKETS in the database (default 1000000,10000000, which takes 70 GB and half an hour)
	@scripts/ensure-postgres
	go run ./internal/testtools/bench -only large -tickets $(or $(TICKETS),1000000,10000000) $(ARGS)

.PHONY: profile
profile: ## Measure likewise, and keep CPU profiles of the service in out/profiles for go tool pprof
	@scripts/ensure-postgres
	go run ./internal/testtools/bench -profile out/profiles $(ARGS)

.PHONY: fuzz
fuzz: ## Run every fuzz target for T each (default 30s)
	@scripts/fuzz $(or $(T),30s)

.PHONY: lint
lint: ## Run the linters
	go run $(GOLANGCI) run $(PKGS)

.PHONY: generate
generate: ## Generate api/openapi.gen.go from openapi.yaml
	go generate .

.PHONY: verify
verify: generate ## Fail when generated files or go.mod are not current
	go mod tidy -diff
	git diff --exit-code -- api/openapi.gen.go

.PHONY: build
build: ## Build a stripped binary into bin/
	CGO_ENABLED=0 go build -trimpath -ldflags "-s -w -X main.version=$(VERSION)" -o bin/countersign ./cmd/countersign

.PHONY: install
install: build ## Install the binary into PREFIX/bin (default: /usr/local for root, else ~/.local)
	mkdir -p "$(DESTDIR)$(PREFIX)/bin"
	install -m 755 bin/countersign "$(DESTDIR)$(PREFIX)/bin/countersign"
	@case ":$$PATH:" in *":$(PREFIX)/bin:"*) ;; *) echo "Add $(PREFIX)/bin to your PATH." ;; esac

.PHONY: publish
publish: ## Write out/publish, a copy tagged VERSION whose module path is MODULE, for go install and go get
	go run ./internal/testtools/publish -module '$(MODULE)' -version '$(VERSION)'

.PHONY: check-install
check-install: ## Install by make, go install and .deb, and run a ticket through each; ONLY selects (make go deb)
	@scripts/ensure-postgres
	@scripts/ensure-tools
	@scripts/check-install $(ONLY)

.PHONY: cross
cross: ## Build for every system that there are releases for
	@for t in linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64; do \
		echo "build $$t"; CGO_ENABLED=0 GOOS=$${t%/*} GOARCH=$${t#*/} go build -trimpath -o /dev/null ./cmd/countersign || exit 1; done

.PHONY: sbom
sbom: bin/cyclonedx-gomod ## Write out/sbom.json, what the binary is made of (CycloneDX)
	@mkdir -p out
	bin/cyclonedx-gomod app -json -output out/sbom.json -main cmd/countersign .

bin/cyclonedx-gomod:
	GOBIN="$(CURDIR)/bin" go install github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0

.PHONY: release
release: ## Build the archives, Debian packages, SBOMs and checksums of a release into out/release and check them; nothing is published
	@VERSION=$(VERSION) scripts/release
