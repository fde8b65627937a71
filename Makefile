# Drover. `make help` lists the targets; `make demo` and `make test` install what they need on Debian or Ubuntu.
SHELL       := /bin/bash
GO          ?= go
BIN         := bin
VERSION     ?= $(shell bash dist/version.sh)
LDFLAGS     := -s -w -X main.version=$(VERSION)
# -trimpath lets checkouts share the build cache, and the linker would discard DWARF anyway. All targets use the same
# flags, so each package is compiled once. Only the race detector needs cgo.
export GOFLAGS := -buildvcs=false -trimpath -gcflags=all=-dwarf=false
export CGO_ENABLED := 0
# The compiler, the linker and the analyzers run faster with fewer garbage collections. This is not exported, because it
# would also apply to the agents that tests start.
LESS_GC     := GOGC=400 GOMEMLIMIT=2GiB
# Two compilers keep two cores busy, and need a tenth less time with one thread each.
CORES       := $(shell nproc 2>/dev/null || getconf _NPROCESSORS_ONLN)
COMPILE     := $(LESS_GC) $(if $(filter 2,$(CORES)),GOMAXPROCS=1) $(GO)
BUILD       := $(COMPILE) build -p $(CORES) -ldflags '-s -w'
# Debian gives only root these directories, but tests also run nft and iptables in user namespaces.
export PATH := $(PATH):/usr/sbin:/sbin

.DEFAULT_GOAL := build
.PHONY: help build hello-image deps deps-test deps-postgres deps-registry deps-nginx deps-docker deps-bench-node demo test test-ui test-vm test-arm64 race race-core test-cli peers test-peers test-otlp test-manual properties check man release package fuzz drills soak soak-jobs bench-binary bench bench-sites fmt clean

help: ## list the targets
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## / {printf "  make %-13s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: ## build bin/drover, one static binary, with the web UI if Node.js is installed
	@bash dist/ui.sh
	$(COMPILE) build -p $(CORES) -ldflags '$(LDFLAGS)' -o $(BIN)/drover ./cmd/drover

$(BIN)/hello: $(wildcard examples/hello/*.go)
	$(BUILD) -o $@ ./examples/hello

hello-image: $(BIN)/hello ## build the examples' web server as bin/hello, and as the image hello:1 in bin/hello.tar
	$(GO) run ./examples/mkimage $(BIN)/hello hello:1 $(BIN)/hello.tar

deps-test:
	@WITH_TESTS=1 bash dist/deps.sh || echo "continuing; the tests report the programs that they lack"

deps-postgres:
	@WITH_POSTGRES=1 bash dist/deps.sh

deps-registry:
	@WITH_REGISTRY=1 bash dist/deps.sh

deps-nginx:
	@WITH_NGINX=1 bash dist/deps.sh

deps: ## install missing Debian packages that the demo and the tests need
	@bash dist/deps.sh
	@[ -z "$$CI" ] || bash dist/modules.sh

demo: deps-postgres build $(BIN)/hello ## run a job on three nodes, revert a broken version, kill an agent and a database's node, reboot it, undo a migration, scale under load (KEEP=1, DRIVER=exec)
	@$(BUILD) -o $(BIN)/demo ./e2e/demo
	@KEEP="$(KEEP)" DRIVER="$(DRIVER)" $(BIN)/demo --drover $(BIN)/drover --hello $(BIN)/hello

TESTRUN = DROVER_BIN=$(abspath $(BIN))/drover HELLO_BIN=$(abspath $(BIN))/hello $(GO) run ./internal/testing/testrun
.PHONY: test-full test-rest test-build

# Compiles the tests without linking them.
test-build:
	@$(COMPILE) list -p $(CORES) -test -export -deps ./... >/dev/null

test: deps-test build $(BIN)/hello ## run the fast tests and one real cluster, and list what was skipped
	@$(TESTRUN) first

test-full: deps-test build $(BIN)/hello ## run both tiers of Go tests, including the slow ones and the real clusters
	@$(TESTRUN) full

test-rest: deps-test build $(BIN)/hello ## run only the tests that the last make test left out
	@$(TESTRUN) rest

# One at a time, because the drills need an idle machine.
SUITES ?= test-full race-core test-cli test-peers test-sso test-data test-apps test-otlp test-windows properties fuzz soak-jobs soak drills
.PHONY: test-release vulncheck

test-release: ## run the suites that CI leaves out, except the virtual machines, and list those that fail (SUITES="soak drills")
	@failed=; for suite in $(SUITES); do $(MAKE) $$suite || failed+=" $$suite"; done; \
	  [ -z "$$failed" ] || { echo "FAIL: repeat with make test-release SUITES='$${failed# }'" >&2; exit 1; }

vulncheck: ## fail if the binary of any system calls code with a known vulnerability; queries vuln.go.dev
	@scan=$$($(GO) tool -modfile=dist/tools.mod -n govulncheck) && \
	  for system in linux darwin windows; do GOOS=$$system "$$scan" ./cmd/drover || exit; done

.PHONY: deps-ui
deps-ui:
	@WITH_UI=1 bash dist/deps.sh
	@WITH_TESTS=1 UI=required bash dist/ui.sh

test-ui: deps-ui build ## lint the web UI and test it in Chromium against real agents (SCREENSHOTS=1 saves every page in bin/ui)
	@cd ui && npm run --silent lint
	@$(BUILD) -o $(BIN)/ui-cluster ./e2e/ui
	@cd ui && node --test --test-reporter=spec test/ui.test.mjs
	@cd ui && node --test --test-reporter=spec test/regions.mjs
	@cd ui && node --test --test-reporter=spec test/sso.mjs
	@$(BUILD) -o $(BIN)/ ./e2e/ui/machine ./e2e/ui/guestbook
	@$(BIN)/machine --drover $(BIN)/drover --guestbook $(BIN)/guestbook node --test --test-reporter=spec ui/test/journey.mjs
	@$(BIN)/machine --drover $(BIN)/drover --guestbook $(BIN)/guestbook node --test --test-reporter=spec ui/test/tasks.mjs

test-vm: ## install the package on Debian machines under qemu (SECTIONS="cluster shares" SUITE=trixie)
	@WITH_VM=1 bash dist/deps.sh
	@$(MAKE) -s package ARCHS=amd64
	@bash e2e/vm/test.sh $(BIN)/drover_*_amd64.deb $(SECTIONS)

test-arm64: ## run a container job with the arm64 package under qemu
	@WITH_VM=1 bash dist/deps.sh
	@$(MAKE) -s package ARCHS=arm64
	@bash e2e/vm/arm64.sh $(BIN)/drover_*_arm64.deb

race: ## run all tests except e2e with the race detector
	CGO_ENABLED=1 $(GO) test -race -timeout 30m $$($(GO) list ./... | grep -v /e2e)

RACE_CORE = ./agent/node ./agent/server ./api/peers ./consensus ./gossip \
  ./apiserver ./apiserver/consul/catalog $(addprefix ./apiserver/internal/,listing openapi overload) \
  ./apply ./apply/applications ./apply/git/gitleader ./apply/git/stacksource \
  $(addprefix ./backup/,backupapi backupleader backupnode internal/livedir statesnap) \
  ./images/imageleader ./images/imagenode ./images/pinning ./ingress ./ingress/acme ./ingress/proxy ./logs/... \
  ./network $(addprefix ./network/,edge netleader netnode reach) \
  ./runtime $(addprefix ./runtime/,artifacts checks fake internal/...) \
  ./volumes $(addprefix ./volumes/,csi/csiapi csi/csileader dirvolume pool/poolleader pool/poolnode shares snapleader) \
  ./auth/sso ./autoscale/load ./health/alerts ./metrics/usage ./nodes/liveness ./regions/regionleader \
  ./upgrade/upgradeleader

race-core: deps-test build $(BIN)/hello ## run all tests of the most concurrent packages, with the race detector where they allow it
	@$(TESTRUN) race $(RACE_CORE)

properties: ## check the scheduler's invariants on CASES (default 10000) random histories each and on all of LENGTH (default 4) events, kill leaders 50 times, soak SEEDS (default 200), simulate YEARS (default 10) and run JOBS (default 2000) generated jobs in virtual time
	$(GO) test -timeout 60m ./sched -run 'TestInvariants|TestAnyRollout|TestSearchFindsBestNode|TestRequeueSetMatchesReference|TestSpreadMeetsItsTargets' -rapid.checks=$(or $(CASES),10000)
	$(GO) test -timeout 120m -v ./sched/internal/histories -run TestHistories -length $(or $(LENGTH),4)
	$(GO) test -timeout 60m ./volumes/pool/poolleader -run TestHistories -histories $(or $(CASES),10000)
	$(GO) test -timeout 60m ./agent/agenttest -run 'TestLeaderKilled|TestLeadersDie' -kills 50
	$(GO) test -timeout 240m ./agent/agenttest -run 'TestSoak$$' -soak.seeds $(or $(SEEDS),200)
	$(GO) test -timeout 60m ./agent/agenttest -run TestSimulatedYear -year.seeds $(or $(YEARS),10)
	$(GO) test -timeout 60m ./agent/agenttest -run TestGeneratedJobs -jobs.count $(or $(JOBS),2000)

check: ## format, vet, staticcheck, lint limits, allowed imports, documented names, API compatibility, tidy
	@$(LESS_GC) bash dist/check.sh

fuzz: ## run every fuzz target for FUZZTIME (default 10s) each (FUZZ=regexp selects some)
	@bash dist/fuzz.sh

test-cli: deps-test build $(BIN)/hello ## run the command line in a shell against 3 servers and 2 workers (STORY=name,…)
	@$(BUILD) -o $(BIN)/cli-stories ./e2e/cli
	@$(BIN)/cli-stories --drover $(BIN)/drover --hello $(BIN)/hello --story "$(STORY)" $(CLI)

.PHONY: test-windows
test-windows: build $(BIN)/hello ## run the Windows client under Wine against a secure cluster
	@WITH_WINE=1 bash dist/deps.sh
	@GOOS=windows GOARCH=amd64 $(BUILD) -o $(BIN)/drover.exe ./cmd/drover
	@$(BUILD) -o $(BIN)/cli-stories ./e2e/cli
	@bash e2e/cli/windows/run.sh $(BIN) $(CLI)

PEERS ?= $(BIN)/peers
KUBERNETES_PROGRAMS = kube-apiserver:kubernetes-server=1.34 kubelet:kubernetes-node=1.34 kubectl:kubernetes-client=1.34 \
  etcd:etcd coredns:coredns traefik:traefik

peers: ## install Nomad, Traefik and Prometheus from conda-forge, for tests and benchmarks
	@bash dist/peers.sh $(abspath $(PEERS))

GITEA = gitea:gitea=1.25.5

test-peers: deps-test build $(BIN)/hello peers ## run Nomad's command line, Traefik, Prometheus, HAProxy, nginx, Gitea, sops and a registry against a secure cluster; installs them (RUN=Nomad/access)
	@WITH_NGINX=1 WITH_HAPROXY=1 WITH_REGISTRY=1 WITH_SKOPEO=1 bash dist/deps.sh
	@bash dist/peers.sh $(abspath $(PEERS)) $(GITEA) sops:go-sops
	DROVER_BIN=$(CURDIR)/$(BIN)/drover HELLO_BIN=$(CURDIR)/$(BIN)/hello PEERS_BIN=$(abspath $(PEERS))/bin \
	  $(GO) test -count=1 -timeout 30m -parallel 4 ./e2e/peers -run '$(RUN)'

.PHONY: test-sso

test-sso: deps-ui build ## sign in with Gitea, in Chromium and on the command line; installs it from conda-forge
	@bash dist/peers.sh $(abspath $(PEERS)) $(GITEA)
	@$(BUILD) -o $(BIN)/ui-cluster ./e2e/ui
	@cd ui && PEERS_BIN=$(abspath $(PEERS))/bin node --test --test-reporter=spec test/sso-gitea.mjs

APPS_CACHE ?= $(BIN)/apps
APPS_PARTS = $(or $(shell echo '$(RUN)' | tr , ' '),applications docker kubernetes)
.PHONY: test-apps

test-apps: build ## take real servers through updates and failures, and compare with Docker and Kubernetes (RUN=docker, RUN=docker/move, RUN=kubernetes, RUN=etcd,redis)
	@[ "$$(id -u)" = 0 ] || { echo "make test-apps runs containers; run it as root" >&2; exit 1; }
	@WITH_APPS=1 WITH_REGISTRY=1 bash dist/deps.sh
ifneq ($(filter kubernetes%,$(APPS_PARTS)),)
	@bash dist/peers.sh $(abspath $(PEERS)) $(KUBERNETES_PROGRAMS)
endif
ifneq ($(filter-out kubernetes%,$(APPS_PARTS)),)
	@bash dist/peers.sh $(abspath $(PEERS)) docker-compose:docker-compose
	@bash e2e/apps/install-docker.sh $(abspath $(PEERS))
endif
ifneq ($(filter-out kubernetes% docker/sequences docker/networks,$(APPS_PARTS)),)
	@bash e2e/apps/testdata/images/base.sh $(abspath $(APPS_CACHE))
	@bash e2e/apps/testdata/images/small.sh $(abspath $(APPS_CACHE))
endif
	DROVER_BIN=$(abspath $(BIN))/drover PEERS_BIN=$(abspath $(PEERS))/bin APPS_LAYER=$(abspath $(APPS_CACHE))/layer.tar.gz \
	  APPS_RUN='$(RUN)' APPS_SEED='$(SEED)' APPS_SEQUENCES='$(SEQUENCES)' \
	  $(GO) test -count=1 -timeout 60m -parallel 8 -v ./e2e/apps

.PHONY: test-data

test-data: deps-test deps-postgres build $(BIN)/hello ## undo migrations of PostgreSQL and SQLite, also while the CLI, the leader or a node dies (RUN=RevertDataFaults)
	@bash dist/peers.sh $(abspath $(PEERS)) docker-compose:docker-compose
	DROVER_BIN=$(abspath $(BIN))/drover HELLO_BIN=$(abspath $(BIN))/hello PEERS_BIN=$(abspath $(PEERS))/bin DATA_SUITE=1 \
	  CI=true $(GO) test -count=1 -timeout 40m -v ./e2e -run '$(or $(RUN),RevertData)'

test-otlp: build ## forward a real agent's task logs to the OpenTelemetry Collector's OTLP receiver
	cd e2e/otlp && DROVER_BIN=$(CURDIR)/$(BIN)/drover $(GO) test -count=1 ./...

test-manual: deps-test build $(BIN)/hello ## follow every procedure of the manual on secure clusters (RUN=Procedures/install)
	@WITH_NGINX=1 WITH_POSTGRES=1 WITH_BUILDAH=1 WITH_DJANGO=1 bash dist/deps.sh
	@bash dist/peers.sh $(abspath $(PEERS)) docker-compose:docker-compose gitea:gitea sops:go-sops
	@bash dist/peers.sh $(abspath $(PEERS)) rclone:rclone || echo "the backup procedures cannot run without rclone"
	DROVER_BIN=$(CURDIR)/$(BIN)/drover HELLO_BIN=$(CURDIR)/$(BIN)/hello PEERS_BIN=$(abspath $(PEERS))/bin \
	  $(GO) test -count=1 -timeout 30m -parallel 4 ./e2e/manual -run '$(RUN)' $(if $(V),-v) -drill

man: build ## write a manual page for every command into bin/man
	@$(BIN)/drover docs man $(BIN)/man

release: ## write archives, packages and checksums into bin/release (PLATFORMS=linux/amd64 VERSION=1.2.3)
	@UI=required bash dist/ui.sh
	@VERSION='$(VERSION)' PLATFORMS='$(PLATFORMS)' bash dist/release.sh $(BIN)/release

package: build ## write only the Debian packages for amd64 and arm64 into bin (ARCHS=amd64)
	@rm -f $(BIN)/drover_*.deb
	@VERSION='$(VERSION)' PLATFORMS='$(addprefix linux/,$(or $(ARCHS),amd64 arm64))' FORMATS=deb DROVER=$(BIN)/drover \
	  bash dist/release.sh $(BIN)/package >/dev/null
	@mv $(BIN)/package/*.deb $(BIN) && rm -r $(BIN)/package && ls $(BIN)/drover_*.deb

drills: deps-postgres deps-registry build $(BIN)/hello ## inject each kind of failure ten times and count what is lost (DRILL=postgres, DRILL=backup)
ifneq ($(DRILL),backup)
	@$(BUILD) -o $(BIN)/drills ./e2e/drills
	@$(BIN)/drills --drover $(BIN)/drover --hello $(BIN)/hello $(filter-out backup,$(DRILL))
endif
	$(if $(filter backup,$(DRILL)),CI=true $(MAKE) test-manual RUN=Procedures/^backup V=1)
	$(if $(DRILL),,$(MAKE) test-manual RUN=Procedures)
	$(if $(DRILL),,$(GO) test -count=1 ./agent/agenttest -run TestConcurrentBootstrapCreatesOneCA -foundings 50)
	$(if $(DRILL),,$(GO) test -count=1 -timeout 30m ./volumes/pool -run TestStalls -stalls)
	$(if $(DRILL),,GOARCH=arm64 $(BUILD) -o /dev/null ./cmd/drover) # make package needs it; too slow for make check

soak: deps-test build ## run random operations and faults on four real nodes, and check invariants (SEED=1 ROUNDS=15 SITES=1, or FAULTS=)
	@$(BUILD) -o $(BIN)/ ./e2e/soak ./e2e/soak/workload
	@$(BIN)/soak --drover $(BIN)/drover --workload $(BIN)/workload --seed $(or $(SEED),1) --rounds $(or $(ROUNDS),15) --faults '$(FAULTS)' $(if $(SITES),--sites)

soak-jobs: deps build ## run generated jobs and edits on one and three real nodes, and reduce failures (SEED=1 JOBS=200, or SCENARIO=)
	@$(BUILD) -o $(BIN)/ ./e2e/soak ./e2e/soak/workload
	@$(BIN)/soak --drover $(BIN)/drover --workload $(BIN)/workload --seed $(or $(SEED),1) --jobs $(or $(JOBS),200) --scenario '$(SCENARIO)'

# Benchmarks also measure Nomad and Traefik if `make peers` has installed them.
NOMAD_FLAG = $(addprefix --nomad ,$(wildcard $(abspath $(PEERS))/bin/nomad))
TRAEFIK_FLAG = $(addprefix --traefik ,$(wildcard $(abspath $(PEERS))/bin/traefik))

deps-docker:
	@bash dist/peers.sh $(abspath $(PEERS)) docker-compose:docker-compose
	@bash e2e/apps/install-docker.sh $(abspath $(PEERS))

deps-bench-node:
	@WITH_POSTGRES=1 WITH_KUBERNETES=1 bash dist/deps.sh
	@bash dist/peers.sh $(abspath $(PEERS)) nomad:nomad $(KUBERNETES_PROGRAMS)

bench-binary: build
	@$(BUILD) -o $(BIN)/bench ./e2e/bench

bench: deps-postgres deps-nginx bench-binary $(BIN)/hello ## benchmark one agent, the pod network, ingress, autoscaling and storage, and then run bench-node (BENCH="--runs 1"; bin/bench --help)
	@wrong=0; $(BIN)/bench agent $(NOMAD_FLAG) $(BENCH) || wrong=1; $(BIN)/bench network $(NETWORK) || wrong=1; \
	  $(BIN)/bench ingress $(TRAEFIK_FLAG) $(INGRESS) || wrong=1; $(BIN)/bench scaling $(SCALING) || wrong=1; \
	  $(BIN)/bench storage $(STORAGE) || wrong=1; $(MAKE) --no-print-directory bench-node || wrong=1; exit $$wrong

bench-node: deps-bench-node $(BIN)/hello ## compare a node's memory, the start of 50 replicas and a pool volume with Kubernetes, Nomad and ext4; installs them (COSTS="--runs 3")
bench-storage: deps-postgres ## measure pool volumes: PostgreSQL, a move, a failover, and a backup beside plain restic (STORAGE="--only backup --runs 1")
bench-scaling: deps $(BIN)/hello ## measure a load step, waking from zero and usage collection (SCALING="--only wake --runs 1")
bench-failover: deps $(BIN)/hello ## measure failed and slow requests when a worker or the leader loses power, beside the last release (FAILOVER="--runs 1")
bench-mistakes: deps $(BIN)/hello ## measure how soon drover deploy names and rolls back eight mistakes (MISTAKES="--only port --verbose")
bench-logs: deps ## measure the CPU time of the logs of 100 tasks, and check their copy on a server (LOGS="--for 20s")
bench-growth: deps ## compare the costs at 10,000 jobs, 10,000 variables and 1,000 allocations on a node with those at a tenth (GROWTH="--only jobs")
bench-ingress: deps-nginx ## compare ingress with nginx and Traefik (INGRESS="--runs 1")
bench-deploy: deps-test deps-registry deps-docker $(BIN)/hello ## measure a changed line beside Docker Compose (DEPLOY=--only-edit), a first response and a rolling update beside plain containerd, and a registry's traffic and an update's downtime beside the last release (DEPLOY=--only-registry)
bench-network: bench-sites deps $(BIN)/hello ## benchmark the pod network (NETWORK="--nodes 3 --runs 1")
bench-services: ## measure the server load of 5,000 simulated nodes and 10,000 services (SERVICES="--nodes 100 --services 200")
bench-sched: ## measure the scheduler's CPU time per allocation (SCHED="--nodes 1000 --runs 1")
bench-c1m: ## run a million allocations on 5,000 simulated nodes, and check them (NODES= JOBS= COUNT= SHAPE= KILL_LEADER=1)
bench-blocked: ## measure how 10,000 unplaceable jobs slow down scheduling (BLOCKED="--nodes 100 --blocked 1000")
bench-ui: ## measure the load that the web UI puts on a large cluster (TABS="--nodes 100 --jobs 10")
bench-api: ## measure registrations and reads per second, with three servers, beside the last release and Nomad (API="--clients 8 --runs 1")

bench-ingress: BENCH_FLAGS = $(TRAEFIK_FLAG)
bench-api: BENCH_FLAGS = $(NOMAD_FLAG)
bench-node bench-deploy: BENCH_FLAGS = --peers $(abspath $(PEERS))/bin
bench-node: BENCH_VARIABLE = COSTS
bench-ui: BENCH_VARIABLE = TABS
bench-c1m: BENCH_FLAGS = $(if $(NODES),--nodes $(NODES)) $(if $(JOBS),--jobs $(JOBS)) $(if $(COUNT),--count $(COUNT)) \
  $(if $(SHAPE),--shape $(SHAPE)) $(if $(filter-out 0,$(KILL_LEADER)),--kill-leader)

# A benchmark takes further flags from the variable with its name in upper case.
BENCH_VARIABLE = $(shell tr a-z A-Z <<<$*)
bench-%: bench-binary
	@$(BIN)/bench $* $(BENCH_FLAGS) $($(BENCH_VARIABLE))

bench-sites:
	@$(GO) test ./network -run '^$$' -bench Sites -benchtime 10x >&2

fmt: ## format the Go code
	gofmt -w $$(git ls-files '*.go')

clean: ## remove build output
	rm -rf $(BIN)
