# redlock: what a contributor runs. "make" alone lists the targets.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# The root module and every nested one (chaos_test, plugs/…); they replace the library by its folder, so there is no go.work.
NESTED  := $(patsubst ./%/go.mod,%,$(sort $(shell find . -mindepth 2 -name go.mod -not -path './.*' -not -path '*/testdata/*')))
MODULES := . $(NESTED)

# More for go test, as in TESTFLAGS=-shuffle=on.
TESTFLAGS ?=
FUZZTIME  ?= 20s
SEEDS     ?= 10000
FIRSTSEED ?= 0
PACKAGES  ?= ./...

GOLANGCI_VERSION := v2.15.0
GOLANGCI         := $(CURDIR)/bin/golangci-lint-$(GOLANGCI_VERSION)

ACTIONLINT_VERSION := v1.7.12
ACTIONLINT         := $(CURDIR)/bin/actionlint-$(ACTIONLINT_VERSION)

GOTESTSUM_VERSION := v1.13.0
GOTESTSUM         := $(CURDIR)/bin/gotestsum-$(GOTESTSUM_VERSION)

# Testcontainers: its reaper is an image of its own, which may not be there;
# the tests clean up after themselves. In a container its guess of the engine's
# address is the gateway, but ports are published on loopback.
export TESTCONTAINERS_RYUK_DISABLED ?= true
ifneq ($(wildcard /.dockerenv),)
export TESTCONTAINERS_HOST_OVERRIDE ?= 127.0.0.1
endif

# The image for containers: the one that "make image" builds, unless you name one.
test-long race-long test-slow campaigns flakes chaos image: export REDLOCK_REDIS_IMAGE ?= redlock/redis:local

# The race detector's own pause at the end of a process; no goroutine is left by then.
export GORACE ?= atexit_sleep_ms=0

# The race detector watches what users' programs and the supervisor of a job run.
LIBRARY := \.|(election|fence|internal/core|internal/memnode|otelredlock|plugs|promredlock|redlocktest|redsync)(/.*)?|internal/cli/supervise|test/lock
race-long test-slow campaigns chaos: export RACED := ^($(LIBRARY)|test/(nodes|guards)|chaos_test)$$

# Half of a first run is the compiler. It needs half the time without debug information, inlining and threads of its own.
# What the simulations spend their time in keeps its inlining, and the standard library stays as a plain go build has it.
# Big modules that the tests hardly run are not optimized. The race detector need not watch the Lua interpreter, which
# only one node uses at a time, nor SQLite, which is translated C.
HOT   := $(addprefix github.com/redlock-go/redlock,/internal/core/... /internal/memnode /internal/testing/...) github.com/redlock-go/redlock
BULKY := go.etcd.io go.uber.org/zap go.mongodb.org google.golang.org go.opentelemetry.io modernc.org golang.org/x/crypto golang.org/x/net $(addprefix github.com/, \
	compose-spec felixge hibiken jackc klauspost moby redis/rueidis riverqueue testcontainers \
	gabriel-vasile go-playground goccy leodido pelletier quic-go ugorji)
lean = '-gcflags=$(1)=-c=1 -dwarf=false $(2)'
LEAN := $(call lean,all,-l) -gcflags=std= $(foreach p,$(HOT),$(call lean,$(p))) \
	$(foreach m,$(BULKY),$(call lean,$(m)/...,-l -N)) \
	$(call lean,github.com/yuin/gopher-lua,-race=false) $(call lean,modernc.org/sqlite/lib,-l -N -race=false)

# In GOFLAGS, the flags also reach the linters and the programs that tests build, so that all share what is compiled.
USERFLAGS := $(shell go env GOFLAGS)
export GOFLAGS = $(USERFLAGS) $(LEAN)

# The compiler and the simulations are faster if the collector runs less often.
export GOGC ?= 400

# These measure or ship the program, so they build it as a user does.
bench bench-network bench-sale bench-crash bench-fleet demo release: GOGC = 100
bench bench-network bench-sale bench-crash bench-fleet demo release: LEAN =

# Each part runs its own make. That would inherit LEAN through GOFLAGS, and use it for the benchmarks and the demo too.
release-check: LEAN =

# Real servers answer in real time, so results are never taken from Go's cache. Most tests wait, so two run on each core.
CORES  := $(shell getconf _NPROCESSORS_ONLN)
GOTEST  = -count=1 -vet=off -timeout=1h -parallel=$$((2 * $(CORES))) $(TESTFLAGS)
RESULTS := $(CURDIR)/bin/results

# $(call report,COMMAND) shows the events of go test -json that the command prints, and keeps them in RESULTS. It also
# fails for a warning of the product that no test has caught, which nobody would read.
define report
@mkdir -p $(RESULTS)
@env -u MAKEFLAGS $(GOTESTSUM) --format pkgname --format-hide-empty-pkg --hide-summary skipped --jsonfile $(RESULTS)/$@.json --raw-command -- $(1)
@! grep -E '"Output":"[^ =-].*WARN' $(RESULTS)/$@.json | grep -v '"Output":"log: ' || { echo "a test printed a warning: give its Locker a logger" >&2; exit 1; }
endef

# $(call part,PART,AT_ONCE) runs a part of .ci/parts. Two folders at once let one work while the other waits for its
# servers. With three, two cores are no faster, and tests miss their deadlines.
part = $(call report,env ONLY='$(value ONLY)' .ci/part run $(1) $(2) $(GOTEST))

# Spin and the search of the Go code, side by side.
search = log=$$(mktemp); trap 'rm -f "$$log"' EXIT; status=0; \
	TEST_SIZE=long go test -count=1 -vet=off -timeout 0 -run 'TestSearch(Pipeline)?$$' -v ./internal/testing/search -search $(2) >"$$log" 2>&1 & \
	go run ./test/model $(1) || status=$$?; \
	wait $$! && grep ' states ' "$$log" || { status=1; cat "$$log"; }; exit $$status

# Compose v2 or docker-compose 1.29, whichever is there.
COMPOSE = $$(if docker compose version >/dev/null 2>&1; then echo docker compose; \
	elif command -v docker-compose >/dev/null; then echo docker-compose; \
	else echo "no compose: install the docker compose plugin or docker-compose" >&2; echo false; fi)

# The profiles of docker-compose.yml, and the ports on which clients begin.
PROFILE ?= masters
PORTS_masters   := 7001 7002 7003 7004 7005
PORTS_sentinels := 7116 7117 7118 7126 7127 7128 7136 7137 7138
PORTS_cluster   := 7201 7202 7203 7204 7205 7206

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## /{printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

.PHONY: demo
demo: ## the limited sale on five in-memory nodes, without and with the lock
	go run ./cmd/redlock demo

.PHONY: test
test: redis $(GOTESTSUM) ## the quick tests of the root module, with real servers (PACKAGES selects)
	@echo "compiling; with an empty build cache the first result takes a minute or more"
	$(call report,env TEST_SIZE=quick go test -json -p $$(($(CORES) + 1)) $(GOTEST) $(PACKAGES))
	@echo "left out: the long tests and the nested modules; CONTRIBUTING.md says which targets run them"

.PHONY: race
race: PACKAGES = $$(go list -find ./... | sed 's|^github.com/redlock-go/redlock|.|' | grep -Ex '(\./)?($(LIBRARY))')
race: cc redis $(GOTESTSUM) ## the quick tests of the library with the race detector (PACKAGES=./... takes all)
	@go list -race -export -test -deps $(PACKAGES) >/dev/null # first, since the compiler would starve a test with a deadline
	$(call report,env TEST_SIZE=quick go test -json -race $(GOTEST) $(PACKAGES))

.PHONY: test-compute
test-compute: $(GOTESTSUM) ## the long tests that only compute: mutants, storms, simulations (here and below, ONLY selects folders)
	$(call part,compute,2)

.PHONY: test-long
test-long: redis databases image-if-engine $(GOTESTSUM) ## the long tests of every module, on real servers: failovers, containers, roll-outs
	$(call part,long,2)

# test/interop requires the newest go-redis and client_golang, and a Go with newer GODEBUG defaults.
newest = go -C test/interop test -json -tags newest $(GOTEST) $(addprefix github.com/redlock-go/redlock,$(1))

.PHONY: test-newest
test-newest: export TEST_SIZE = long
test-newest: redis $(GOTESTSUM) ## the root module's tests that depend on go-redis or client_golang, with their newest versions
	$(call report,bash -c "status=0; \
		$(call newest,/. /fence/fenceredis /internal/core/config /internal/core/redisconn /plugs/httplock/redisanswers /promredlock) || status=1; \
		$(call newest,/redsync) -run 'Pool|Client|Cluster' || status=1; \
		$(call newest,/test/nodes) -run 'Universal|FailoverClient|ClusterClient|NewClient|SharedClient|ClientOptions|ClientReads|NewConnections|TLSWith|LifeCycle' || status=1; \
		exit \$$status")

.PHONY: race-long
race-long: cc redis image-if-engine $(GOTESTSUM) ## the library's share of make test-long, with the race detector
	$(call report,env ONLY='$(or $(value ONLY),$(RACED))' RACED=. .ci/part run long 2 $(GOTEST))

.PHONY: test-slow
test-slow: cc redis databases image-if-engine $(GOTESTSUM) ## the long tests of redlock chaos and the deployment files, and the slowest cases of the rest
	$(call part,slow,2)

.PHONY: test-fleets
test-fleets: $(GOTESTSUM) ## simulations of hundreds of processes on servers that get slower with their load
	$(call part,fleets,1)

.PHONY: campaigns
campaigns: cc redis image-if-engine $(GOTESTSUM) ## minutes of faults on real servers, one folder at a time
	$(call part,campaigns,1)

.PHONY: chaos
chaos: cc redis image $(GOTESTSUM) ## all of chaos_test: the tests that break real servers, also in containers
	$(call report,env ONLY=chaos_test .ci/part run '.*' 1 $(GOTEST))

.PHONY: release-check
release-check: ## what is too long for the gate, part by part (PARTS='campaigns servers' selects; NIGHTLY=1 adds the nightly parts)
	@.ci/release-check $(PARTS)

.PHONY: soak
soak: export TEST_SIZE = long
soak: redis ## the simulations on more seeds, and the tests that have a larger size
	go test $(GOTEST) ./internal/testing/simjobs -sim.seeds 5
	go test $(GOTEST) ./internal/cli/crontab -run OtherZone -year
	go test $(GOTEST) ./test/guards -run 'SimulationLists|ASplitVoteHasAWinner' -lists.seeds 150 -meetings 100
	go test $(GOTEST) ./test/lock -run 'Answers_|Workload_|FlatInACrowd' -answers.stride 23 -workload.seeds 300 -crowd 1000
	go test $(GOTEST) ./test/nodes -run 'Operators$$|ALongLeaseHasOneHolderThroughARollingRestart' -operators.seeds 250 -restart.defaults
	go test $(GOTEST) ./test/nodes -run ClientOptions_ -companions.all

.PHONY: servers
servers: ## the tests of real servers on Redis 6.0, 8.0 and 8.6, Valkey 8.1 and 9.1 (Debian's; SERVERS=DIR keeps them)
	.ci/servers

.PHONY: flakes
flakes: cc redis databases image-if-engine ## the quick tests of every module 20 times beside two busy loops (LONG=1: those of test-long too; RUNS, AT_ONCE, ONLY)
	@ONLY='$(value ONLY)' $(if $(LONG),TEST_SIZE=long) .ci/flakes

.PHONY: bench
bench: redis ## measure against the peers: over a network, then on loopback; about five minutes (BENCHFLAGS)
	go -C bench run . $(BENCHFLAGS)

.PHONY: bench-network
bench-network: redis ## the first table alone: round trips over links with a delay, in three minutes
	go -C bench run . -run '^N' $(BENCHFLAGS)

.PHONY: bench-sale
bench-sale: redis ## thousands of buyers of one product, beside the peers and etcd if it is in PATH: four minutes
	go -C bench run . -sale $(BENCHFLAGS)

.PHONY: bench-crash
bench-crash: redis ## the time without a grant after a server's crash: a minute
	go -C bench run . -crash $(BENCHFLAGS)

.PHONY: bench-fleet
bench-fleet: redis ## hundreds of Lockers on TLS servers through a stall and a failover, beside redsync: ten minutes
	go -C bench run . -fleet $(BENCHFLAGS)

.PHONY: cover
cover: redis ## how much of the root module the quick tests cover (PACKAGES selects the tests)
	go test -count=1 -vet=off -coverprofile=coverage.out -coverpkg=./... -timeout=1h $(TESTFLAGS) $(PACKAGES)
	@go tool cover -func=coverage.out | tail -1

.PHONY: fuzz
fuzz: ## every fuzz target for FUZZTIME (20s)
	@grep -rEo --include='*_test.go' '^func Fuzz[[:alnum:]_]*' . | sort | while IFS=': ' read -r file _ target; do \
		echo "== $${file%/*} $$target"; go -C "$${file%/*}" test -vet=off -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME); \
	done

.PHONY: lint
lint: fmt actionlint golangci ## gofmt and golangci-lint, which has all of go vet, in every module; actionlint on the workflows

.PHONY: fmt
fmt: ## fail if gofmt would change a file
	@out=$$(gofmt -l -s .); if [ -n "$$out" ]; then echo "not formatted, run gofmt -s -w on:" >&2; echo "$$out" >&2; exit 1; fi

# The nested modules share one run in a temporary workspace, because a run for each would analyse all dependencies again.
# A workspace has the newest version that any of its modules requires, so the root has a run of its own with the oldest.
# Each run reads what the tests of its modules compile.
.PHONY: golangci
golangci: $(GOLANGCI)
	@status=0; \
	$(GOLANGCI) run ./... ./.ci/pictures || status=1; \
	(cd .ci/release && $(GOLANGCI) run) || status=1; \
	work=$$(mktemp -d); trap 'rm -rf "$$work"' EXIT; export GOWORK=$$work/go.work; \
	go work init $(abspath $(MODULES)); \
	$(GOLANGCI) run $(NESTED:%=./%/...) || status=1; \
	exit $$status

# Without shellcheck and pyflakes, so that the result does not depend on what is installed.
.PHONY: actionlint
actionlint: $(ACTIONLINT)
	$(ACTIONLINT) -shellcheck= -pyflakes= $(wildcard .github/workflows/*)

.PHONY: tools
tools: $(GOTESTSUM) $(GOLANGCI) $(ACTIONLINT) ## install gotestsum, golangci-lint and actionlint into ./bin

install = GOBIN=$(CURDIR)/bin go install -ldflags=-w $(1)@$(2) && mv bin/$(notdir $(1)) $@

$(GOTESTSUM):
	$(call install,gotest.tools/gotestsum,$(GOTESTSUM_VERSION))

$(GOLANGCI):
	$(call install,github.com/golangci/golangci-lint/v2/cmd/golangci-lint,$(GOLANGCI_VERSION))

$(ACTIONLINT):
	$(call install,github.com/rhysd/actionlint/cmd/actionlint,$(ACTIONLINT_VERSION))

.PHONY: up
up: ## start a deployment in containers: PROFILE=masters (default), sentinels or cluster
	@compose="$(COMPOSE)"; $$compose --profile $(PROFILE) up -d || { \
		echo "make up: where no image can be pulled: make image, then REDLOCK_REDIS_IMAGE=redlock/redis:local make up" >&2; exit 1; }
	@for port in $(PORTS_$(PROFILE)); do \
		for try in $$(seq 100); do (exec 3<>/dev/tcp/127.0.0.1/$$port; printf 'PING\r\n' >&3; read -t 1 -r pong <&3; [[ $$pong == +PONG* ]]) 2>/dev/null && break; \
			[ $$try -lt 100 ] || { echo "make up: no Redis answers on 127.0.0.1:$$port: look at docker ps and its logs" >&2; exit 1; }; \
			sleep 0.1; done; echo "127.0.0.1:$$port"; done

.PHONY: down
down: ## stop whatever "make up" started and delete its data
	@compose="$(COMPOSE)"; $$compose --profile masters --profile sentinels --profile cluster down -v

.PHONY: image
image: ## build the Redis image from this host's packages, unless there is one
	@docker image inspect "$$REDLOCK_REDIS_IMAGE" >/dev/null 2>&1 || chaos_test/image.sh "$$REDLOCK_REDIS_IMAGE"

# The image, where a container engine answers and the host has what it takes; the
# chaos tests say themselves what is missing.
.PHONY: image-if-engine
image-if-engine: redis
	@if docker info >/dev/null 2>&1 && command -v busybox >/dev/null; then \
		$(MAKE) --no-print-directory image || echo "no Redis image: the chaos tests will say so" >&2; fi

# redis-server, which the tests start on loopback.
.PHONY: redis
redis:
	@command -v redis-server >/dev/null && exit 0; \
	if command -v apt-get >/dev/null && [ "$$(id -u)" = 0 ]; then \
		echo "no redis-server: installing it with apt-get"; \
		apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -y -q redis-server redis-tools; \
	else \
		echo "no redis-server in PATH, and the tests start it." >&2; \
		echo "Debian, Ubuntu: sudo apt-get install redis-server redis-tools; macOS: brew install redis" >&2; exit 1; \
	fi

# Spin, the model checker.
.PHONY: spin
spin:
	@command -v spin >/dev/null && exit 0; \
	if command -v apt-get >/dev/null && [ "$$(id -u)" = 0 ]; then \
		echo "no spin: installing it with apt-get"; \
		apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -y -q spin; \
	else \
		echo "no spin in PATH, and the models need it. Debian, Ubuntu: sudo apt-get install spin; macOS: brew install spin" >&2; exit 1; \
	fi

# The databases that fences are tested on are not worth an installation to everybody.
.PHONY: databases
databases:
	@for server in mariadbd:MariaDB:mariadb-server pg_ctlcluster:PostgreSQL:postgresql; do IFS=: read -r command name package <<<"$$server"; \
		PATH="$$PATH:/usr/sbin" command -v $$command >/dev/null || \
		echo "no $$name: its tests are skipped, or fail where CI=true; apt-get install $$package" >&2; done

# The race detector needs a C compiler.
.PHONY: cc
cc:
	@command -v "$$(go env CC)" >/dev/null && exit 0; \
	if command -v apt-get >/dev/null && [ "$$(id -u)" = 0 ]; then \
		echo "no C compiler for the race detector: installing gcc with apt-get"; \
		apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -y -q gcc libc6-dev; \
	else \
		echo "no C compiler, and go test -race needs one. Debian, Ubuntu: sudo apt-get install gcc libc6-dev" >&2; exit 1; \
	fi

.PHONY: model
model: cc spin ## search the models in test/model, and the lease's own state machine, to the end; Spin skips what it has searched before
	@$(call search,,gate)

.PHONY: model-long
model-long: cc spin ## the same in larger scopes: fifteen minutes, and gigabytes of memory (ROWS: only Spin's rows with this text)
	@$(if $(ROWS),go run ./test/model -long -run '$(ROWS)',$(call search,-long,long))

.PHONY: interleavings
interleavings: ## whole Lockers that may stop at each lock, channel operation and clock reading (SEEDS, FIRSTSEED, PLAYFLAGS)
	TEST_SIZE=long go test -count=1 -run 'TestInterleavings$$' -timeout 0 -v ./test/interleave -play.seeds $(SEEDS) -play.first $(FIRSTSEED) -play.flags '$(PLAYFLAGS)'

.PHONY: mutants
mutants: ## every guard taken away in turn; fails for one that nobody misses
	TEST_SIZE=long go test -count=1 -run 'TestMutants|TestEveryMutantHasACase' -timeout 0 -v ./test/guards -mutant.all | grep -v '^ *--- PASS\|^=== \|WARN'

.PHONY: release
release: ## static binaries, .deb, images from scratch and checksums, into bin/release (VERSION=v1.2.3; ONLY=linux/amd64)
	go -C .ci/release run . -version '$(VERSION)' -only '$(ONLY)'
