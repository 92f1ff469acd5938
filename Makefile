# redlock: what a contributor runs. "make" alone lists the targets.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# The root module and every nested one (chaos_test, plugs/…), as .ci/gotest finds them; they
# replace the library by its folder, so there is no go.work.
NESTED  := $(patsubst ./%/go.mod,%,$(sort $(shell find . -mindepth 2 -name go.mod -not -path './.*' -not -path '*/testdata/*')))
MODULES := . $(NESTED)

# For each test program. Real servers answer in real time, so results are never taken from Go's cache.
TESTFLAGS ?= -test.timeout=30m
FUZZTIME  ?= 20s
SEEDS     ?= 10000
FIRSTSEED ?= 0
PACKAGES  ?= ./...

GOLANGCI_VERSION := v2.15.0
GOLANGCI         := $(CURDIR)/bin/golangci-lint-$(GOLANGCI_VERSION)

ACTIONLINT_VERSION := v1.7.12
ACTIONLINT         := $(CURDIR)/bin/actionlint-$(ACTIONLINT_VERSION)

# Testcontainers: its reaper is an image of its own, which may not be there;
# the tests clean up after themselves. In a container its guess of the engine's
# address is the gateway, but ports are published on loopback.
export TESTCONTAINERS_RYUK_DISABLED ?= true
ifneq ($(wildcard /.dockerenv),)
export TESTCONTAINERS_HOST_OVERRIDE ?= 127.0.0.1
endif

# The image for containers: the one that "make image" builds, unless you name one.
test-long race-all campaigns flakes chaos image: export REDLOCK_REDIS_IMAGE ?= redlock/redis:local

# The race detector's own pause at the end of a process; no goroutine is left by then.
export GORACE ?= atexit_sleep_ms=0

# Half of a first run is the compiler. Big modules that the tests hardly run are not optimized.
BULKY := go.etcd.io go.uber.org/zap go.mongodb.org google.golang.org go.opentelemetry.io modernc.org golang.org/x/crypto golang.org/x/net $(addprefix github.com/, \
	compose-spec felixge hibiken jackc klauspost moby redis/rueidis riverqueue testcontainers \
	gabriel-vasile go-playground goccy leodido pelletier quic-go ugorji)
BULKYFLAGS := $(foreach m,$(BULKY),'-gcflags=$(m)/...=-dwarf=false -l -N')

# Builds with the race detector share nothing with a plain go build, so they also have no debug information, and no
# inlining in other people's modules. SQLite is translated C, with memory of its own that the race detector does not watch.
RACEFLAGS := -race '-gcflags=all=-dwarf=false -l' -gcflags=std=-dwarf=false -gcflags=github.com/redlock-go/...=-dwarf=false \
	$(BULKYFLAGS) '-gcflags=modernc.org/sqlite/lib=-dwarf=false -l -N -race=false'

# .ci/gotest builds the tests with these flags, and the tests build their programs with them.
test-long golangci: export TEST_BUILDFLAGS = $(BULKYFLAGS)
race race-all race-compute campaigns flakes: export TEST_BUILDFLAGS = $(RACEFLAGS)

# The compiler and the simulations are faster if the collector runs less often.
export GOGC ?= 400
bench bench-network bench-sale bench-crash bench-fleet demo release: GOGC = 100

# Runs the part of the tests that has this name in .ci/gotest/parts.go. A test that runs make must not inherit this one's arguments.
part = env -u MAKEFLAGS -u ONLY go run ./.ci/gotest -part $(1) -only '$(value ONLY)' -- $(TESTFLAGS)

# Spin and the search of the Go code, side by side.
search = log=$$(mktemp); trap 'rm -f "$$log"' EXIT; status=0; \
	go test -count=1 -vet=off -timeout 0 -run 'TestSearch' -v ./internal/testing/search -search $(2) >"$$log" 2>&1 & \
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
test: redis ## the quick tests of the root module, with real servers
	@$(call part,quick)

.PHONY: test-compute
test-compute: ## the long tests that only compute: mutants, storms, simulations (here and below, ONLY selects folders)
	@$(call part,compute)

.PHONY: test-long
test-long: redis databases image-if-engine ## the long tests of every module, on real servers: failovers, containers, releases
	@$(call part,long)

.PHONY: race
race: cc redis ## the quick tests of the library with the race detector
	@$(call part,race)

.PHONY: test-tools
test-tools: ## the tests of the programs in .ci
	go test -count=1 -vet=off ./.ci/gotest ./.ci/release

.PHONY: release-check
release-check: ## all that is too long for the gate, part by part (PARTS='campaigns servers' selects; SOAK=1 runs them larger)
	@.ci/release-check $(PARTS)

.PHONY: race-all
race-all: cc redis databases image-if-engine ## make test and test-long with the race detector, and beside every release
	@$(call part,race-all)

.PHONY: race-compute
race-compute: cc ## the quick part of make test-compute with the race detector, which slows a simulation down tenfold
	@TEST_SIZE=quick $(call part,compute)

.PHONY: campaigns
campaigns: cc redis image-if-engine ## minutes of faults on real servers, one package at a time
	@$(call part,campaigns)

.PHONY: chaos
chaos: image ## race-all and campaigns for chaos_test alone: the tests that break real servers, also in containers
	@$(MAKE) --no-print-directory -j1 -k race-all campaigns ONLY=chaos_test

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
	go test -count=1 -vet=off -coverprofile=coverage.out -coverpkg=./... $(TESTFLAGS) $(PACKAGES)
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
# With TEST_BUILDFLAGS both read what make test-long compiles.
.PHONY: golangci
golangci: $(GOLANGCI)
	@export GOFLAGS="$$(go env GOFLAGS) $$TEST_BUILDFLAGS"; status=0; \
	$(GOLANGCI) run ./... ./.ci/*/ || status=1; \
	work=$$(mktemp -d); trap 'rm -rf "$$work"' EXIT; export GOWORK=$$work/go.work; \
	go work init $(abspath $(MODULES)); \
	$(GOLANGCI) run $(NESTED:%=./%/...) || status=1; \
	exit $$status

# Without shellcheck and pyflakes, so that the result does not depend on what is installed.
.PHONY: actionlint
actionlint: $(ACTIONLINT)
	$(ACTIONLINT) -shellcheck= -pyflakes= $(wildcard .github/workflows/*)

.PHONY: tools
tools: $(GOLANGCI) $(ACTIONLINT) ## install golangci-lint and actionlint into ./bin (about a minute)

# Building the linters takes longer than running them. The standard library stays as a plain go build has it.
TOOLFLAGS := '-gcflags=all=-dwarf=false -l' -gcflags=std= -ldflags=-w

$(GOLANGCI):
	GOBIN=$(CURDIR)/bin go install $(TOOLFLAGS) github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(GOLANGCI_VERSION)
	mv bin/golangci-lint $@

$(ACTIONLINT):
	GOBIN=$(CURDIR)/bin go install $(TOOLFLAGS) github.com/rhysd/actionlint/cmd/actionlint@$(ACTIONLINT_VERSION)
	mv bin/actionlint $@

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
	go test -count=1 -run 'TestInterleavings$$' -timeout 0 -v ./test/interleave -play.seeds $(SEEDS) -play.first $(FIRSTSEED) -play.flags '$(PLAYFLAGS)'

.PHONY: mutants
mutants: ## every guard taken away in turn; fails for one that nobody misses
	go test -count=1 -run 'TestMutants|TestEveryMutantHasACase' -timeout 0 -v ./test/guards -mutant.all | grep -v '^ *--- PASS\|^=== \|WARN'

.PHONY: release
release: ## static binaries, .deb, images from scratch and checksums, into bin/release (VERSION=v1.2.3; ONLY=linux/amd64)
	go -C .ci/release run . -version '$(VERSION)' -only '$(ONLY)'
