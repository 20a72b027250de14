# make demo and make test are all that a newcomer needs. e2e/README.md describes the other targets and their settings.
SHELL   := /bin/bash -eo pipefail
MODULE  := github.com/swarmnet/swarmnet
VERSION ?= $(shell deploy/version.sh)
COMMIT  := $(shell git rev-parse --short HEAD 2>/dev/null || echo unknown)
export LATEST_RELEASE := 4dc74a2e
export GO_LDFLAGS := -s -w -X $(MODULE)/internal/version.Version=$(VERSION) -X $(MODULE)/internal/version.Commit=$(COMMIT)

ifneq ($(filter-out help clean,$(or $(MAKECMDGOALS),build)),)
GO_PROBLEM := $(shell .ci/check-go $(MAKECMDGOALS))
$(if $(GO_PROBLEM),$(error $(GO_PROBLEM)))
endif

# All targets compile in one way, so that each package is compiled once. Nothing here reads debugging data.
COMPILE := -trimpath -buildvcs=false -gcflags=all=-dwarf=false
export GOFLAGS := $(filter-out $(COMPILE) -buildvcs=%,$(shell go env GOFLAGS 2>/dev/null)) $(COMPILE)
export CGO_ENABLED := 0

# RUN is a regular expression, in which $ is no variable.
override RUN := $(value RUN)
export RUN

.PHONY: build help demo check test test-newcomer test-extra test-unit test-kernel test-simulation test-seeds test-race test-large
.PHONY: e2e e2e-vm e2e-hosts test-deploy test-fresh test-full test-platforms bin/cputime planted fuzz bench
.PHONY: verify lint apidiff proto bpf packages release vagrant-box update-dependencies vulncheck fmt clean

build: ## build bin/swarmnet
	@[ -e bin/swarmnet ] || echo 'The first build takes about three minutes on two cores.'
	GOGC=400 go build -ldflags '$(GO_LDFLAGS)' -o bin/swarmnet ./cmd/swarmnet
	ln -sf swarmnet bin/swarmnet-cni
	ln -sf swarmnet bin/swarmnet-netavark

help: ## list the targets
	@awk -F':.* ## ' '/^[a-z].* ## / { printf "%-20s %s\n", $$1, $$2 }' Makefile
	@printf '\nSUITE=NAME chooses a variant, RUN=REGEXP some tests, and SEED=N repeats seeds: see e2e/README.md.\n'
	@printf 'TURN=1 to 4 chooses the turn of .ci/run, or its share of make e2e.\n'

demo: build ## show a cluster of three nodes on this machine
	bin/swarmnet lab demo

check: verify test ## for a change: verify and test

# Tests of packages

test: build ## the quick tests, with only the programs that the README names
	@.ci/test quick
test-newcomer: ## make test with an empty home and module cache, and with awkward paths and permissions
	.ci/newcomer
test-extra: build ## the quick tests that make test has skipped as heavy, or for a missing program
	.ci/test extra
test-unit: ## the quick tests that need no namespaces
	.ci/test unit
test-kernel: ## the quick tests of kernel code; SUITE=large-path
	.ci/test kernel $(SUITE)
test-simulation: ## the scripts of the simulated cluster; SUITE=new tries new seeds
	.ci/test simulation $(SUITE)
test-seeds: ## the unit tests and simulations at their full size, with new seeds
	.ci/test seeds
test-race: ## quick unit tests with the race detector; SUITE=full
	.ci/test race $(SUITE)
test-large: ## simulate a thousand nodes, or NODES
	.ci/test large
test-deploy: ## the files in deploy/; SUITE=full adds reproducible releases, go install and the workflows
	.ci/test deploy $(SUITE)

# Tests of whole clusters

e2e: build ## clusters in labs; SUITE=raced, long, slow, long-containers, slow-containers, …
	.ci/e2e $(SUITE)
e2e-vm: build ## Debian's kernels in QEMU; SUITE=load, datapath, clusters, arm64, …
	.ci/e2e-vm $(SUITE)
e2e-hosts: build ## install, upgrade, reboot and purge on machines with systemd; SUITE=year, kind, vagrant, …
	.ci/e2e-hosts $(SUITE)

# Longer runs

test-full: ## for a release: all turns of .ci/run, and the slow steps that find faults
	.ci/run full
test-platforms: ## other kernels, architectures and engines, packaging and Vagrant
	.ci/run platforms
test-fresh: ## make demo and make test in a minimal Debian
	.ci/fresh
bin/cputime: # measures the steps of .ci/run
	go build -o $@ ./internal/testing/cputime

planted: ## check that the tests catch planted bugs, or those whose names begin with NAME
	go test -run EveryBugCompiles ./internal/testing/planted
	go run ./internal/testing/planted -run "$$RUN" $(NAME)

FUZZTIME ?= 20s
fuzz: ## each fuzz target for FUZZTIME, or those that begin with FuzzNAME
	git grep -oE '^func Fuzz$(NAME)\w*' -- '*_test.go' | { status=0; while IFS=': ' read -r file _ name; do \
	  go test -C $$(dirname $$file) -vet=off -run '^$$' -fuzz "^$$name\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 1s || status=1; \
	done; exit $$status; }

bench: build ## the benchmarks
	.ci/install busybox-static containerd docker-registry docker.io nginx openssl runc wrk
	.ci/provide nsexec etcd
	[ $$(id -u) != 0 ] || .ci/provide later-engines # only root can run containers
	. .ci/lib.sh; releases RELEASE; SWARMNET_OLD=$$SWARMNET_RELEASE go run ./e2e/bench

# Checks and generated code

BUF := cd proto && PATH="$(CURDIR)/.cache/tools:$$PATH" buf

verify: lint ## lint, the rules of the tree, the manual's links, and the tools of the tests
	.ci/test tools

lint: apidiff ## format, vet, staticcheck, compatibility and fresh generated code
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { echo "gofmt would change:"; gofmt -l $$(git ls-files '*.go'); exit 1; }
	go mod tidy -diff
	go vet ./...
	go build -tags client -o /dev/null ./cmd/swarmnet
	go tool staticcheck ./...
	$(BUF) lint
	$(BUF) breaking --against testdata/baseline.binpb
	rm -rf .cache/proto && mkdir -p .cache/proto && $(BUF) generate -o "$(CURDIR)/.cache/proto"
	for f in proto/swarmnet/v1/*.pb.go; do diff -q $$f .cache/$$f || { echo "$$f is stale: run make proto"; exit 1; }; done
	cp docs/reference/api{,-other}.md .cache/ && $(BUF) build -o - | go run ../internal/gen/apidoc ../.cache/api{,-other}.md
	for f in api{,-other}.md; do diff -q docs/reference/$$f .cache/$$f || { echo "docs/reference/$$f is stale: run make proto"; exit 1; }; done

# The documented methods are the rows of the release's API reference. They keep all names, also those of their messages.
# REMOVED has those that are gone or have lost a field, with an upgrade step in CHANGELOG.md.
REMOVED := FindRoom|FindPaths
# RETYPED has the fields of the package client whose types have moved to another package, also with an upgrade step.
RETYPED :=
DOCUMENTED := awk '/^\| \*\*($(REMOVED))\*/ { next } /^\#\# Service / { s = $$3 } /^\| \*\*/ { gsub(/\*/, "", $$2); print "--type swarmnet.v1." s "." $$2 }'
apidiff: ## the packages client and model, and the documented gRPC API, keep what the latest release has
	@git cat-file -e $(LATEST_RELEASE) || { echo "apidiff needs commit $(LATEST_RELEASE): run git fetch --unshallow"; exit 1; }
	.ci/provide tools
	rm -rf .cache/api && mkdir -p .cache/api && git archive $(LATEST_RELEASE) | tar -x -C .cache/api
	for package in client model; do \
	  [ -d .cache/api/$$package ] || continue; \
	  (cd .cache/api && ../tools/apidiff -w $$package.exported $(MODULE)/$$package); \
	  .cache/tools/apidiff -incompatible .cache/api/$$package.exported $(MODULE)/$$package; \
	done | sed -E '/^- ($(RETYPED)): changed from/d; /ControlClient\.($(REMOVED)), .*: removed/d' >.cache/apidiff
	@[ ! -s .cache/apidiff ] || { cat .cache/apidiff; exit 1; }
	.cache/tools/buf build proto/testdata/baseline.binpb $$(cat .cache/api/docs/reference/api*.md | $(DOCUMENTED)) -o .cache/api/documented.binpb
	$(BUF) breaking --against ../.cache/api/documented.binpb --config '{"version": "v2", "breaking": {"use": ["PACKAGE"]}}'

proto: ## regenerate code and docs from the proto files
	.ci/provide tools
	$(BUF) lint
	$(BUF) generate
	$(BUF) build -o - | go run ../internal/gen/apidoc ../docs/reference/api{,-other}.md
	go run ./internal/gen/levelgen model/level_gen.go

# The flow cache's programs are committed in compiled form, so that Go alone builds swarmnet. One object serves all
# little-endian machines. It keeps its types (BTF), which the kernel needs for the lock.
BPF := ingress/flowcache/bpf
bpf: ## compile the eBPF programs after a change of their source
	.ci/install clang libbpf-dev llvm
	cd $(BPF) && clang -target bpfel -mcpu=v3 -O2 -g -fdebug-compilation-dir=. -Wall -Werror \
	  -I/usr/include/$$(uname -m)-linux-gnu -DSOURCE_SHA256="\"$$(sha256sum <cache.c | cut -c-64)\"" -c cache.c
	llvm-strip --strip-debug $(BPF)/cache.o

fmt: ## format the Go code
	gofmt -w $$(git ls-files '*.go')

# Releases

DIST  ?= dist
ARCHS ?= amd64 arm64
SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct 2>/dev/null || date +%s)
packages: KINDS := deb,rpm
release: KINDS := deb,rpm,archive,image,components
release: CLIENTS ?= darwin_amd64 darwin_arm64 windows_amd64
packages release: ## debs and rpms in dist/; make release adds archives, clients and the image
	go build -C deploy/release -o ../../.cache/release/release .
	stage=$$(mktemp -d); trap 'rm -rf "$$stage"' EXIT; \
	TZ=UTC SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) go run ./cmd/internal/docgen "$$stage/docs"; \
	for arch in $(ARCHS); do \
	  GOOS=linux GOARCH=$$arch go build -ldflags '$(GO_LDFLAGS)' -o "$$stage/$$arch/swarmnet" ./cmd/swarmnet; \
	done; \
	for on in $(CLIENTS); do \
	  GOOS=$${on%_*} GOARCH=$${on#*_} go build -ldflags '$(GO_LDFLAGS)' -o "$$stage/$$on/swarmnet" ./cmd/swarmnet; \
	done; \
	.cache/release/release -stage "$$stage" -out '$(DIST)' -version '$(VERSION)' -time $(SOURCE_DATE_EPOCH) \
	  -kinds $(KINDS) -clients '$(CLIENTS)' $(ARCHS)

vagrant-box: ## a box for deploy/vagrant from Debian's packages, and the package for its hosts; it needs root
	@.ci/provide vagrant-box
	$(MAKE) packages ARCHS=amd64

# pflag 1.1 writes [=true|false] after each boolean flag of a help text, and has no option against that.
update-dependencies: ## for a release: take the newest version of each module
	go get -u -t ./... github.com/spf13/pflag@v1.0
	go mod tidy
	go mod tidy -C client/docker/compose/oracle

vulncheck: ## look for known vulnerabilities in the modules; it needs vuln.go.dev
	go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 $(VULNFLAGS) ./...

clean: ## remove all that make has built
	rm -rf bin dist .cache
