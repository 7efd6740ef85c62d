# Every job a developer, a member, an operator or CI runs, one target each.
SHELL      := /bin/bash
GO         ?= go
BIN        := bin/concordat
STATICCHECK_VERSION := v0.8.2
GOVULNCHECK_VERSION := v1.11.0
FUZZTIME   ?= 10s
BASE       ?= origin/main
SIZE       ?= small
PLATFORMS  := linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64
# The JavaScript engine: rewritten, masked or plain. Only the command line sets it, since shells
# often have a variable of this name.
export ENGINE = rewritten
# Tests refuse nodes with another engine (tests/fixture/engine).
export TEST_ENGINE = $(ENGINE)
ENGINE_FLAGS = GO=$(GO) js-apps/runtime/engineflags
FLOOD      ?= 15s
# Folders of the stage e2e that run at once. Much of their time is waiting.
E2E_JOBS   ?= 3
STATICCHECK := .cache/staticcheck/staticcheck
SKIPPED    := .cache/skipped
GOTEST     := GO=$(GO) tests/run/gotest
# This leaves out the tests with the build tag integration, which need tools, root or much time.
UNTAGGED   := $(GOTEST) -tags= -timeout 30m
# Compiler and linker take less time if they collect garbage only when they have grown large.
GOBUILD    := GOGC=off GOMEMLIMIT=2GiB $(GO) build -trimpath
export CGO_ENABLED ?= 0
override GOFLAGS := $(shell GOFLAGS='$(subst ','\'',$(GOFLAGS))' bash tests/run/goflags)
export GOFLAGS

# The stages of make test. They need only Go. The end-to-end tests mostly wait, so they run beside
# the others: after program, or both would compile the same.
QUICK      := program --beside e2e-quick unit-quick --wait

# The stages of make test-checks. lint takes the cores while tests wait.
CHECKS     := needs-checks --background lint unit-long manuals race-quick --wait

# CI runs these stages for every commit, after those two targets. robustness mostly waits, so the
# previous release that the other two need is built beside it. e2e is the longest and comes last,
# because CI may have to stop it on a slow machine: at STOP_AT, in Unix time.
BEFORE_E2E := needs --background releases robustness --wait slow
GATE       := $(BEFORE_E2E) e2e

# The other stages of make test-all. The first of them mostly wait for processes. Beside them run
# those that only compute, and have no time limits. Those that need all cores run alone. The rest
# need about one core each, and run in two lanes: after build, so that neither lane changes bin or
# the explorer's engine under the other. An emulated machine's clock falls behind while it waits for
# a core, and followers then raise an alert. So machine runs alone.
WAITING    := years sites planted
COMPUTING  := mutations-virtual spin lint-modules lint-scripts onnx-bits vuln fuzz-quick onnx-cases \
              machine-firmware
ALONE      := race-rest mutations-timed floods engine hours machine
LANE_1     := browser deploy rehearsal systemd
LANE_2     := node-size compat race-service models interop openapi npm clients libraries onnx oracle alerts \
              kubernetes

# CI may lack the time for the last stages, so it derives TURN from the commit. TURN chooses the
# first of the three groups, and what is left of it chooses the first stage of each list.
TURN       := 0
rotate     = $(shell bash tests/run/schedule rotate $$(($(1))) $(2))
in_turn    = $(call rotate,$(TURN) / 3,$(1))
GROUP_1    = --background "$(call in_turn,$(COMPUTING))" $(call in_turn,$(WAITING))
GROUP_2    = $(call in_turn,$(ALONE))
GROUP_3    = --beside "$(call in_turn,$(LANE_1))" $(call in_turn,$(LANE_2))
REST       = build $(foreach n,$(call rotate,$(TURN),1 2 3),$(GROUP_$(n)) --wait)

# One test of these compiles for six systems, builds firmware, installs packages, or boots machines
# in emulation. They have only their own time limits, and not the five minutes after which
# tests/run/stages takes a test as hanging.
deploy rehearsal systemd kubernetes machine machine-firmware onnx-cases: export HANG_TIMEOUT = 0

# The linters spend much of their time on garbage collection.
lint lint-modules: export GOGC = 400
lint lint-modules: export GOMEMLIMIT = 4GiB

# These run the long forms of tests (tests/fixture/soak).
powercuts soak: export SOAK = 1

.DEFAULT_GOAL := help
.PHONY: $(shell sed -n 's/^\([a-z][a-z0-9-]*\):.*/\1/p' $(MAKEFILE_LIST))

help: ## list the targets
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | sort | awk -F':.*## ' '{printf "  %-18s %s\n", $$1, $$2}'

need-go:
	@command -v $(GO) >/dev/null || { echo "make: Go 1.27 or newer is needed: install it from https://go.dev/dl and put it on PATH" >&2; exit 1; }

# One executable for all modules: its cache of results is valid for no other.
need-staticcheck: need-go
	@GOBIN="$(abspath $(dir $(STATICCHECK)))" $(GO) install honnef.co/go/tools/cmd/staticcheck@$(STATICCHECK_VERSION)

needs: need-go
	@bash tests/run/needs

needs-checks: need-go
	@bash tests/run/needs checks

# The engine's generator and the C library that it reads each use one core for seconds. So the
# library is compiled beside the generator's packages, and net/http while the generator runs.
program: need-go
	@echo "Building $(BIN) with the $(ENGINE) JavaScript engine. The first build takes some minutes."
	@$(GOBUILD) ./js-apps/runtime/clib ./js-apps/runtime/rewrite
	@$(GOBUILD) net/http & engine=$$($(ENGINE_FLAGS)) && wait && $(GOBUILD) $$engine -o $(dir $(BIN)) ./node/cmd/concordat

build: need-go ## build bin/concordat, with the explorer's engine for web pages, and bin/concordat-node; ENGINE=plain keeps the plain, unconfined JavaScript engine
	@echo "Building the explorer's engine for web pages."
	@GO=$(GO) GOGC=400 node/tools/audit/explorer/build
	@$(MAKE) --no-print-directory program
	@echo "Building $(dir $(BIN))concordat-node."
	@engine=$$($(ENGINE_FLAGS)) && $(GOBUILD) $$engine -tags nodeonly -o $(dir $(BIN)) ./node/cmd/concordat-node

dev: program ## build bin/concordat, and run a one-node consortium with the banking app on it, until interrupted
	@$(BIN) dev $(DEV_ARGS)

test: recorded ## the core's unit tests, the README, the tutorial and a failover, for every change (needs only Go)
	@bash tests/run/stages $(QUICK)
	@$(COUNT_SKIPPED)

test-checks: recorded ## the other unit tests, the manuals, the linters and the race detector (needs git, curl, jq, openssl, sqlite3 and a C compiler)
	@bash tests/run/stages $(CHECKS)

test-gate: recorded ## robustness, slow and e2e, which CI always runs after make test and make test-checks (needs root)
	@bash tests/run/stages $(BEFORE_E2E) $(if $(STOP_AT),--stop-at $(STOP_AT)) e2e

test-rest: recorded ## all stages but those of make test
	@bash tests/run/stages $(CHECKS) $(GATE) $(REST)
	@$(COUNT_SKIPPED)

test-all: recorded ## all stages: everything that must pass before a release
	@bash tests/run/record bash tests/run/stages $(QUICK) $(CHECKS) $(GATE) $(REST)
	@$(COUNT_SKIPPED)

test-some: recorded ## the stages in STAGES="a b" and those that they follow, arranged as in make test-all
	@bash tests/run/stages --only "$(STAGES)" $(QUICK) $(CHECKS) $(GATE) $(REST)

# The stages after test-gate, as far as they are expected to end by DEADLINE, in Unix time.
test-until: recorded
	@bash tests/run/stages --deadline "$(DEADLINE)" $(REST)

times: ## take the reference times of stages from the output of a run, in the file LOG
	@bash tests/run/schedule learn "$(LOG)"

COUNT_SKIPPED = n=$$(ls $(SKIPPED) 2>/dev/null | wc -l); [ $$n = 0 ] || echo "skipped: $$n tests and parts of tests, which need recordings that are not in the repository"

# Tests that were skipped for want of recordings left a mark each, on which go test's cache
# depends. Once the recordings are there, they run.
recorded:
	@[ ! -d ../shared/fixtures ] || rm -rf $(SKIPPED)

skipped: need-go ## the tests that make test skipped for want of recordings, now that they are there
	@GO=$(GO) bash tests/run/skipped

unit: need-go ## go test ./... with the engine that ships: all tests without the build tag integration
	$(UNTAGGED) ./...

unit-quick: need-go ## the tests of the core of each top-level folder, and vectors
	@$(UNTAGGED) $$(bash tests/run/test-packages unit-quick)

unit-long: need-go ## the other tests beside the code, the rules of the code, bad disks, the simulators, and nodes that die
	@$(UNTAGGED) -p 3 $$(bash tests/run/test-packages unit-long)

e2e-quick: need-go ## the README and the tutorial line by line, and a failover
	@$(UNTAGGED) -parallel 4 $$(bash tests/run/test-packages e2e-quick)

manuals: needs-checks ## the other pages of the manual, line by line
	@GO=$(GO) bash tests/run/tagged-tests $$(bash tests/run/test-packages e2e-quick)

slow: needs ## what the tag integration adds to unit-quick and unit-long: the previous release, other targets, further tools, sweeps of limits
	@GO=$(GO) bash tests/run/tagged-tests $$(bash tests/run/test-packages unit-long) $$(bash tests/run/test-packages unit-quick)

releases: need-go ## the program of the previous release builds, for the tests that run it
	@$(GOTEST) -count=1 -timeout 1h ./tests/revision

e2e: need-go ## the other end-to-end tests, and those of the tests' own tools
	@bash tests/run/ccf-python >/dev/null
	@$(GOTEST) -timeout 1h -p $(E2E_JOBS) $$(bash tests/run/test-packages e2e)

years: need-go ## a consortium's life by the manual, with a power cut after each event: FOUNDER=previous begins with the last release, FOUNDER=by-hand with that and without init, FIVE=1 has five nodes for a while, LINKS=100mbit,80ms runs it over slow links
	$(GOTEST) ./tests/e2e/years -founder $(or $(FOUNDER),today) -five=$(or $(FIVE),0) -count=1 -v -timeout 30m

hours: need-go ## five organisations over slow links, under load, faults, votes and a rival (needs root): DURATION=2h also judges trends, SEED=N draws other faults, RECORDS=DIR keeps the records
	$(GOTEST) ./tests/e2e/hours -duration $(or $(DURATION),0) -seed $(or $(SEED),1) -records "$(abspath $(RECORDS))" -count=1 -v -timeout $(if $(DURATION),0,30m)

sites: need-go ## each byte crosses each slow link once: large writes, a backup that catches up, small writes beside state (needs root)
	$(GOTEST) -count=1 -timeout 30m $$(bash tests/run/test-packages sites)

# tagged are the packages that have files for a build tag.
tagged = $(sort $(addprefix ./,$(dir $(shell git grep -lE '^//go:build .*\b$(1)\b' -- '*.go'))))

# The linters need compiled packages, and in this workspace they take those of the tests.
LINT_WORK = .cache/staticcheck/go.work
WITH_ENGINE = GOWORK="$(CURDIR)/$(LINT_WORK)"
# go fix checks the Go files that were added after this commit.
BEFORE_GO_FIX := 705d594f1d42561ee3e04c7bdb96314c1930658f

lint: need-staticcheck ## gofmt, go vet (with the tags nodeonly and ego too, which needs a C compiler), go fix for new files, staticcheck; import rules are a test in tests/lint
	@bad=$$(gofmt -l $$(git ls-files '*.go')); [ -z "$$bad" ] || { echo "gofmt these: $$bad" >&2; exit 1; }
	@GO=$(GO) bash tests/run/workspace >$(LINT_WORK)
	$(WITH_ENGINE) $(GO) vet -tags integration ./...
	$(WITH_ENGINE) CGO_ENABLED=1 $(GO) vet -tags ego $(call tagged,ego)
	$(WITH_ENGINE) $(GO) vet -tags nodeonly $(call tagged,nodeonly)
	$(WITH_ENGINE) GO=$(GO) bash tests/run/go-fix $(BEFORE_GO_FIX)
	$(WITH_ENGINE) $(STATICCHECK) -tags integration ./...

lint-modules: need-staticcheck ## go vet and staticcheck in the folders that are modules of their own
	@bash tests/run/lint-modules $(STATICCHECK)

lint-scripts: needs ## linters and type checkers for Python, shell and JavaScript
	@bash tests/run/lint-scripts

race: race-quick race-rest race-service ## all that runs under the race detector (needs a C compiler)

race-quick: needs-checks
	@bash tests/run/race quick

race-rest: needs-checks
	@bash tests/run/race rest

race-service: needs-checks
	@bash tests/run/race service

flip: need-go ## change every byte of a recorded ledger and every bit of evidence, one at a time; each must be noticed (slow)
	FLIP=all $(GOTEST) -timeout 3h -run 'Flipped|LastSignature' ./ledger/audit ./node/attest/snp ./node/attest/azure

mutations: mutations-virtual mutations-timed ## bugs put in on purpose: simulators, model and tests must catch every fourth, and with SOAK=1 each

mutations-virtual: need-go
	$(GOTEST) ./tests/sim ./consensus/core ./governance/certs ./node/host/machine ./ledger/snapshot ./node/cluster/transfer ./node/storage/keyrings ./node/cluster/boot ./tests/sim/recoveries/auto ./tests/sim/founding -run TestMutations -mutations -count=1 -timeout 60m

# These tests use real time, or need both cores at once.
mutations-timed: need-go
	$(GOTEST) ./ledger/kv ./node/cluster/transfer/catchup ./node/cluster/membership -run TestMutations -mutations -count=1 -timeout 30m

spin: needs ## the model checker Spin searches all states of a model of recovery, also with each safeguard taken away
	$(GOTEST) ./tests/spin -count=1 -timeout 30m

robustness: need-go ## services of 3 and 5 real processes, killed, stopped, cut off, sick and without disks, under load (needs root): LINKS=100mbit,80ms runs them over slow links
	$(GOTEST) ./tests/robustness -skip FindsPlantedBugs -count=1 -timeout 1h $(ROBUSTNESS_ARGS)
	$(if $(LINKS)$(ROBUSTNESS_ARGS),,$(GOTEST) ./tests/robustness/datacentre -count=1 -timeout 30m)

planted: need-go ## bugs put into real nodes on purpose: a history must show one, and with SOAK=1 each
	$(GOTEST) ./tests/robustness -run TestHarnessFindsPlantedBugs -count=1 -timeout 40m

storms: need-go ## a rekey every second for a minute, a thousand proposals voted on at once: three real nodes
	$(GOTEST) ./tests/e2e/storms -whole -count=1 -v -timeout 40m $(STORMS_ARGS)

powercuts: need-go ## power cuts with a lasting fault, then at random moments of a recovery: three real nodes and followers
	$(GOTEST) ./tests/e2e/powercut -run TestLastingFaults -rounds 30 -within 60s -count=1 -v -timeout 1h $(POWERCUTS_ARGS)
	$(GOTEST) ./tests/e2e/powercut -run FoundedByHand -by-hand -count=1 -v -timeout 1h
	$(GOTEST) ./tests/e2e/powercut -run TestRandomCuts -rounds 30 -count=1 -v -timeout 1h $(POWERCUTS_ARGS)

damage: need-go ## each kind of file of a node, a follower and a backup is removed, cut and changed: SEED=N repeats a run
	$(GOTEST) ./tests/e2e/damage -whole -seed $(or $(SEED),$$(date +%s)) -count=1 -v -timeout 2h $(DAMAGE_ARGS)

soak: storms powercuts damage ## what is run now and then, hours: 5000 simulations, half an hour each of hostile scripts, of dying nodes and of full load, whole storms and floods, and the long forms of all stages
	$(MAKE) test-all
	$(MAKE) floods FLOOD=10m
	$(GOTEST) ./tests/e2e/jobs -run Flood -jobs 1000000 -count=1 -v -timeout 1h
	bash tests/run/machine -long -run UnderAHostsFirmware
	$(GOTEST) ./tests/sim -run 'TestSeeds|SickMinority' -long -count=1 -v -timeout 5h
	$(GOTEST) ./tests/robustness -run 'TestDeaths$$' -deaths 30m -count=1 -v -timeout 1h $(ROBUSTNESS_ARGS)
	$(GOTEST) ./tests/e2e/moves -long -count=1 -v
	now=$$(date +%s); $(MAKE) hours DURATION=2h SEED=$$now RECORDS=.cache/hours/$$now
	$(MAKE) years FOUNDER=previous
	$(MAKE) years FOUNDER=by-hand
	$(MAKE) years FIVE=1 LINKS=100mbit,80ms
	$(MAKE) robustness LINKS=100mbit,80ms
	$(MAKE) robustness ROBUSTNESS_ARGS='-run NoElection -steady 30m -v'
	$(MAKE) robustness ROBUSTNESS_ARGS='-run NoElection -steady 30m -v' LINKS=10mbit,300ms,1%
	GO=$(GO) bash tests/run/engine 200000 $$(date +%s) 30m
	GO=$(GO) bash tests/run/confinement 100000 $$(date +%s) 30m
	$(GOTEST) ./js-apps/runtime -run '^$$' -fuzz '^FuzzLimits$$' -fuzztime 15m -fuzzminimizetime 20x
	$(GOTEST) ./js-apps/api -run '^$$' -fuzz '^FuzzArguments$$' -fuzztime 15m -fuzzminimizetime 20x

enclave: build ## a node for Intel SGX, signed, with its measurement: SIZE=small, medium or large; AGAINST=FILE compares (needs EGo)
	@GO=$(GO) bash tests/run/enclave $(SIZE)

dev-enclave: build ## the same as dev, with its nodes under EGo; in simulation where there is no SGX
	@GO=$(GO) bash tests/run/dev-enclave $(SIZE) $(DEV_ARGS)

image-sgx: build ## the container image of the signed enclave, as an OCI layout in dist/image-sgx (needs EGo)
	@GO=$(GO) node/deploy/image-sgx $(SIZE)

machine: need-go ## the machine image boots in emulation, loses power, and has the predicted registers
	@bash tests/run/machine

# The part of the machine's tests that has no time limit: the source gives the pinned firmware,
# which runs in a model of SEV-SNP and TDX.
machine-firmware:
	@bash tests/run/machine firmware

machine-image: need-go ## the image for SEV-SNP, TDX and Azure in dist/machine, with its measurements: FOR=snp AGAINST=FILE compares
	@GO=$(GO) node/deploy/machine-image

firmware: ## build the image's firmware from its source, and compare it with the pinned digests
	@node/deploy/machine-image firmware

floods: need-go ## a node with 2 GiB lives through large writes, full heaps, unread answers and a member's ballots, also with the engine and the budget of an enclave: FLOOD=10m for the long form
	$(GOTEST) ./tests/e2e/floods -flood $(FLOOD) -count=1 -v -timeout 2h
	TEST_ENGINE=masked $(GOTEST) ./tests/e2e/floods -run Floods -enclave small -flood $(FLOOD) -count=1 -v -timeout 2h

fuzz: need-go ## every fuzz target for FUZZTIME (default 10s) each
	@bash tests/run/fuzz $(FUZZTIME)

# The other stages run the seeds of all targets. This one shows that fuzzing itself works.
fuzz-quick: need-go
	@bash tests/run/fuzz 100x ./ledger/merkle

# The nodes of the benchmarks have the engine for JavaScript that build gives them.
BENCH = flags=$$($(ENGINE_FLAGS)) && $(GO) run $$flags ./tests/bench

SECTIONS = all

figures: needs build ## measure tests/bench/RESULTS.md, and write its tables and plots (root, 50 to 100 minutes, 20 GB of disk): SECTIONS=a,b for some
	@$(BENCH) -sections $(SECTIONS) -page tests/bench/RESULTS.md $(BENCH_ARGS)

bench-sections: needs build ## the same, but only print the tables and check their limits
	@$(BENCH) -sections $(SECTIONS) $(BENCH_ARGS)

bench-etcd: need-go ## the section commit: three nodes beside etcd, and writes with key and receipt
	@$(BENCH) -sections commit $(BENCH_ARGS)

bench-apps: need-go ## the section apps: real handlers, pages, hot keys, history and proofs (needs npm)
	@$(BENCH) -sections apps $(BENCH_ARGS)

bench-builtins: need-go ## the section builtins: the built-in ledger and transparency service
	@$(BENCH) -sections builtins $(BENCH_ARGS)

bench-peers: SECTIONS = one-node,three-nodes
bench-peers: bench-sections ## the sections with etcd, immudb, CometBFT, rqlite and Tessera

bench-join: SECTIONS = recovery
bench-join: bench-sections ## the section recovery: joining, recovering and auditing

bench-follow: SECTIONS = followers
bench-follow: bench-sections ## the section followers

bench-onnx: SECTIONS = models
bench-onnx: bench-sections ## the section models, beside onnxruntime (downloads 160 MB)

bench-archive: SECTIONS = archive
bench-archive: bench-sections ## the section archive: how much of a ledger stays on a node's disk

bench-large: SECTIONS = large
bench-large: bench-sections ## the section large: a state of five times the memory (14 GB of disk)

bench-growth: SECTIONS = growth
bench-growth: bench-sections ## the section growth: up to ten million keys (an hour, 30 GB of disk)

bench-gate: need-go ## fail when a core workload costs more than a tenth more CPU than in BASE (default origin/main); scripts have limits of their own
	@$(BENCH) -gate $(BASE) -seconds 0.4 -rounds 3 $(BENCH_ARGS)

bench: build ## for tuning: many shapes of load beside a bare TLS echo
	@$(BENCH) $(BENCH_ARGS)

bench-situations: build ## for tuning: tokens, new connections, nodes far apart, crowds (long)
	@$(BENCH) -situations -seconds 1.5 $(BENCH_ARGS)

engine: need-go ## the rewritten JavaScript engine passes the suites, agrees with the plain one on generated programs, and neither faults on hostile ones
	@GO=$(GO) bash tests/run/engine $(if $(filter 1,$(SOAK)),1500,400)
	@GO=$(GO) bash tests/run/confinement $(if $(filter 1,$(SOAK)),1500,200)

verify-engine: need-go ## the machine code of PROGRAM=FILE (default bin/concordat-node) keeps its JavaScript engine confined
	@$(GO) run ./js-apps/runtime/verify "$(or $(PROGRAM),$(dir $(BIN))concordat-node)"

node-size: build ## concordat-node keeps within its limit of machine code
	@$(GOTEST) ./tests/lint -count=1 -v -run TestTheBuiltNodeStaysSmall -node "$(abspath $(dir $(BIN)))/concordat-node"

vuln: need-go ## known vulnerabilities in what the binary links, and a report for the Go of EGo's release
	@bash tests/run/vuln $(GOVULNCHECK_VERSION)

interop: build ## the public Python package ccf, and a verifier written from docs/spec alone, judge ledgers and receipts written here
	@bash tests/run/interop

oracle: need-go ## evidence of Intel's platforms judged by other people's verifiers too: the same verdicts
	@bash tests/run/oracle

onnx: need-go ## models answer as ONNX's official cases and onnxruntime say
	@bash tests/run/onnx

# What onnx installs and writes before its tests, which have time limits.
onnx-cases: need-go
	@bash tests/run/onnx -list '^$$'

onnx-bits: needs ## models give the same bits with AVX2, in plain Go and on emulated arm64
	@bash tests/run/onnx-bits

models: need-go ## the manual for data scientists, with scikit-learn, Hugging Face and tritonclient
	@bash tests/run/models

npm: needs build ## applications of public npm packages answer on a node as on the polyfill of @microsoft/ccf-app
	@bash tests/run/npm

clients: needs ## the official clients of the built-in ledger and transparency service use them, unmodified
	@bash tests/run/clients

libraries: needs ## the client libraries pass their own tests, and move money while nodes die
	@bash tests/run/libraries

browser: needs ## members, operators and auditors use the pages in Chromium
	@bash tests/run/browser

alerts: need-go ## Prometheus' own parser judges the alerts and the dashboard in docs/monitoring
	@bash tests/run/alerts

openapi: need-go ## the public openapi-spec-validator judges the OpenAPI documents of running services
	@bash tests/run/openapi

compat: needs build ## replay answers recorded from a running CCF; fails when a number falls
	@engine=$$($(ENGINE_FLAGS)) && $(GO) run $$engine ./tests/compat $(COMPAT_ARGS)

image: need-go ## the container image for amd64 and arm64, as an OCI layout in dist/image
	@node/deploy/images amd64 arm64

packages: build ## .deb, .rpm and archives for Linux, macOS and Windows, and the client libraries, in dist (needs pip and npm)
	@node/deploy/packages $(PLATFORMS)

release: need-go ## release this commit as VERSION=1.2.3, once it has passed make test-all: CONTRIBUTING.md says what that does
	@node/deploy/release "$(VERSION)"

rehearsal: needs ## make release works in a scratch clone
	@$(GOTEST) ./tests/release -count=1 -timeout 30m

site: need-go ## the manual as a static site with search, in dist/site (needs pip and npm)
	@node/deploy/site

install: build ## the programs, the manual and the units under PREFIX (default /usr/local)
	@node/deploy/stage $(BIN) "$(DESTDIR)" "$(or $(PREFIX),/usr/local)"

deploy: build ## packages, image and chart, tested with the tools that install them
	@bash tests/run/deploy

systemd: build ## the package's units under a real systemd, in containers: install, found, kill, reboot, upgrade (needs root)
	@bash tests/run/systemd

kubernetes: build ## the chart under a real kubelet, by its manual: found, drain, upgrade, lose pods and volumes, recover (needs root)
	@bash tests/run/kubernetes

generate: need-go ## regenerate what is generated
	$(GO) generate ./...

clean: ## remove what the targets above leave behind
	rm -rf bin dist workspace .cache
