# make demo and make test are all that a newcomer needs. Everything that they use beyond Go is built here.
SHELL     := /bin/bash -eo pipefail
GO        ?= go
VERSION   ?= $(shell deploy/version.sh)
COMMIT    := $(shell git rev-parse --short HEAD 2>/dev/null || echo unknown)
LDFLAGS   := -s -w -X github.com/swarmnet/swarmnet/internal/version.Version=$(VERSION) -X github.com/swarmnet/swarmnet/internal/version.Commit=$(COMMIT)
# All targets without the race detector compile in one way, so that each package is compiled once. Tests are vetted by make verify alone.
export CGO_ENABLED := 0
# Nothing here reads debugging data, and writing it takes a part of each compilation.
COMPILE   := -trimpath -buildvcs=false -gcflags=all=-dwarf=false
export GOFLAGS := $(filter-out $(COMPILE) -buildvcs=%,$(shell $(GO) env GOFLAGS)) $(COMPILE)
# RUN=REGEXP narrows a target to some of its tests. A continued run of slow steps leaves out those that have passed.
ifeq ($(origin RUN),command line)
export SWARMNET_RUN := $(value RUN)
endif
PASSED     = $(if $(SWARMNET_PASSED),$(SWARMNET_PASSED)/$@)
PICK       = $(if $(value SWARMNET_RUN)$(PASSED),$(CURDIR)/.ci/pick $(or $(PASSED),/dev/null))
under      = -exec '$(strip $(PICK) $(1))'
TESTFLAGS  = -vet=off -ldflags=-s -toolexec $(CURDIR)/.ci/gotool $(if $(PICK),-count=1 $(call under,))
TEST       = $(GO) test $(TESTFLAGS)
# The race detector needs a C compiler; a machine with nothing but Go runs the same tests without it.
RACE      := $(shell command -v gcc >/dev/null 2>&1 && echo -race)
RACETEST   = CGO_ENABLED=$(if $(RACE),1,0) GORACE=atexit_sleep_ms=0 $(TEST) $(RACE)
# REPORT ends a command of tests. With STRICT=1, a skip fails unless internal/testing/report/skips.go lists it.
CHECK      = $(GO) run ./internal/testing/report $(if $(STRICT),-strict) $(if $(PASSED),-passed $(PASSED)) \
  $(if $(LIST),-extra $(LIST) $(if $(PICK),-partial))
REPORT     = -json | $(CHECK)
# THEN and LAST end commands that share a report, so that a failed one does not hide the next.
THEN       = -json || failed=1;
LAST       = -json && [[ ! $$failed ]]
MODULE    := github.com/swarmnet/swarmnet
BIN       := $(CURDIR)/bin
TOOLS     := $(CURDIR)/.cache/tools
CNI       := $(CURDIR)/.cache/cni
NODE      := $(CURDIR)/.cache/node
ETCD      := .cache/etcd/etcd
# The releases of the feature levels 1 and 3 to 7, built from the repository's history. A shallow clone lacks them.
LATEST    := 51893b3c
program    = $(if $(shell git rev-parse -q --verify '$(1)^{commit}' 2>/dev/null),$(CURDIR)/.cache/$(1)/bin/swarmnet)
OLD       := $(call program,d4e4607)
LEVEL3    := $(call program,a56c981)
LEVEL4    := $(call program,3bb1ba2)
LEVEL5    := $(call program,efc8b0ad)
LEVEL6    := $(call program,33fa3257)
LEVEL7    := $(call program,0b27495c)
RELEASE   := $(call program,$(LATEST))
RELEASES  := $(OLD) $(LEVEL3) $(LEVEL4) $(LEVEL5) $(LEVEL6) $(LEVEL7) $(RELEASE)
# make check and make test-changed look at the changes since BASE.
unexport BASE # the stack files of tests would see it
export SWARMNET_BASE := $(or $(BASE),$(SWARMNET_BASE),$(shell git rev-parse -q --verify '@{upstream}' 2>/dev/null),$(LATEST))
# The slow targets take new seeds at each call, and SEED=N repeats them. The sample's seeds depend on the commit.
NEWSEED   := $(shell echo $$((RANDOM << 15 | RANDOM)))
FIRSTSEED  = $(or $(SEED),$(SWARMNET_SEED),$(NEWSEED))
EXPLORE    = export SWARMNET_SEED=$(FIRSTSEED); echo "to repeat these seeds: make $@ SEED=$(FIRSTSEED)";
# Packages with tests of the kernel's side, and those that need no kernel (whole clusters have their own target).
KERNEL     = $(shell grep -rl --exclude-dir=.cache --include='*_test.go' '^func TestKernel' . | xargs -n1 dirname | sort -u)
UNIT       = $(shell $(GO) list ./... | grep -v -e /e2e -e /bench -e '/lab$$' -e /planted)
# Tests do their slow work only if -run selects them: see internal/testing/testsize.
ALL       := -run .

.PHONY: all build demo test test-unit test-kernel e2e test-full test-long test-race test-race-full test-seeds e2e-long e2e-slow e2e-race
.PHONY: e2e-containers e2e-containerd2 e2e-databases e2e-nerdctl e2e-upgrade e2e-vm e2e-vm-long soak planted flood schedules captures fuzz bench
.PHONY: test-large test-large-path test-oracles race-program release-program verify apidiff proto fmt clean
.PHONY: check test-changed e2e-touched quick-namespaces quick-others test-namespaces test-simulation help test-extra test-fresh e2e-sample e2e-vm-datapath
.PHONY: race-packages update-dependencies vulncheck
all: build

EVERYDAY := demo test check test-changed test-full
TARGETS   = sed -nE 's/^([a-z0-9-]+)[^\#]*:.* \#\# (.*)/\1\t\2/p' $(MAKEFILE_LIST) | awk -F'\t' '{ printf "%-20s %s\n", $$1, $$2 }'
help:
	@for target in $(EVERYDAY); do $(TARGETS) | grep "^$$target "; done
	@echo
	@$(TARGETS) | grep -v $(EVERYDAY:%=-e '^% ') | sort
	@printf '\nRUN=REGEXP selects tests, and SEED=N repeats seeds. e2e/README.md lists all other targets.\n'

include deploy/release.mk

build: ## build bin/swarmnet
	GOGC=400 $(GO) build -ldflags '$(LDFLAGS)' -o $(BIN)/swarmnet ./cmd/swarmnet
	ln -sf swarmnet $(BIN)/swarmnet-cni
	ln -sf swarmnet $(BIN)/swarmnet-netavark

demo: build ## show a cluster of three nodes on this machine
	$(BIN)/swarmnet lab demo

# The quick tests: unit tests, kernel tests in namespaces of their own, and a whole cluster for each main feature.
# SHORT= runs the tests at their full size.
SHORT := -short
EXTRA := .cache/extra-tests
test: $(BIN)/nsexec ## the quick tests, with only the programs that the README names
	@mkdir -p .cache && : >$(EXTRA)
	@if why=$$($(BIN)/nsexec unshare --pid --uts --fork --mount-proc true 2>&1); then \
	  CI=true .ci/install iproute2 procps; $(QUICK) -k -j2 quick-namespaces quick-others; \
	elif [[ '$(STRICT)' ]]; then \
	  echo "STRICT needs namespaces, which are unavailable here ($$why): run make test as root"; exit 1; \
	else \
	  $(QUICK) quick-others OTHERS='$$(PRODUCT)'; \
	  echo "LEFT OUT: the tests of kernel code and of whole clusters, because namespaces are unavailable here ($$why)."; \
	  echo "They need root or user namespaces; a container needs --privileged."; \
	fi
QUICK     = GO=$(GO) .ci/declared make --no-print-directory GO=go LIST=$(EXTRA)
QUICKSIZE = $(or $(SHORT),$(ALL))
# make verify tests the tools in internal/testing, and make test-simulation runs the simulation.
TOOLTESTS = $(filter-out %/simulation %/kerneltest,$(shell $(GO) list ./internal/testing/...))
PRODUCT   = $(filter-out $(MODULE)/internal/testing/%,$(UNIT))
# The managers' tests mostly wait, so they begin first.
OTHERS    = $(MODULE)/manager $(filter-out $(KERNEL:.%=$(MODULE)%),$(PRODUCT))
# Compiling and linking take most of the time, so each package belongs to only one of these two targets. The tests in
# namespaces mostly wait, so the others run beside them.
quick-namespaces: build
	@failed=; { SWARMNET_REQUIRE_KERNEL=1 $(TEST) $(MANY) $(QUICKSIZE) -count=1 $(call under,$(BIN)/nsexec) $(KERNEL) $(THEN) \
	  $(E2E) $(QUICKSIZE) ./e2e $(LAST); } | $(CHECK)
quick-others:
	@$(TEST) $(QUICKSIZE) -parallel 8 -skip '^TestKernel' $(OTHERS) $(REPORT)
test-namespaces: test-kernel e2e

test-extra: build $(CNI)/stamp $(BIN)/nsexec # the quick tests that make test skipped as heavy, or for a missing program
	@test -s $(EXTRA) || { echo "run make test first: it lists the tests that need more programs"; exit 1; }
	SWARMNET_REQUIRE_KERNEL=1 $(E2E) -p 2 $(SHORT) $(call under,$(BIN)/nsexec) -run "^($$(cut -d' ' -f2 $(EXTRA) | paste -sd'|'))\$$" \
	  $$(cut -d' ' -f1 $(EXTRA) | sort -u) $(REPORT)

test-fresh: # make demo and make test in a minimal Debian
	.ci/fresh

# Most of these tests wait, so more of them run at a time than there are processors.
MANY := -p $(shell echo $$(($$(nproc) + 1))) -parallel 8
test-unit: ## the quick tests that need no namespaces
	@$(TEST) $(SHORT) $(ALL) -parallel 8 -skip '^TestKernel' $(UNIT) $(REPORT)

# Each test binary gets a network, mount (and for an ordinary user: user) namespace of its own.
KERNELTESTS = -count=1 $(call under,$(BIN)/nsexec) -run '^TestKernel' $(KERNEL)
test-kernel: $(BIN)/nsexec ## the quick tests of kernel code
	SWARMNET_REQUIRE_KERNEL=1 $(TEST) $(MANY) $(SHORT) $(KERNELTESTS) $(REPORT)

test-large-path: $(BIN)/nsexec # the kernel tests of the mesh, with the return path of large clusters
	SWARMNET_PATH=large SWARMNET_REQUIRE_KERNEL=1 $(TEST) $(MANY) $(SHORT) -count=1 $(call under,$(BIN)/nsexec) \
	  -run '^TestKernel' ./ingress/kernel $(REPORT)

E2E = SWARMNET_BIN=$(BIN)/swarmnet SWARMNET_OLD=$(filter $(OLD),$^) SWARMNET_LEVEL3=$(filter $(LEVEL3),$^) \
  SWARMNET_LEVEL4=$(filter $(LEVEL4),$^) SWARMNET_LEVEL5=$(filter $(LEVEL5),$^) SWARMNET_LEVEL6=$(filter $(LEVEL6),$^) \
  SWARMNET_LEVEL7=$(filter $(LEVEL7),$^) SWARMNET_RELEASE=$(RELEASE) SWARMNET_CNI=$(CNI) $(TEST) -count=1 -timeout 3h -p 1
e2e: build $(CNI)/stamp ## all quick tests of whole clusters
	@type -P ip >/dev/null && type -P kill >/dev/null || { echo "these tests need ip and kill: install iproute2 and procps"; exit 1; }
	$(E2E) $(SHORT) $(ALL) ./lab ./e2e/... $(REPORT)

check: ## for a change: verify, test, and the tests in files of e2e that have changed since BASE
	.ci/run check

# The slow rest, for which .ci/run has no time. Both targets continue an unfinished run, unless RESTART=1.
test-changed: ## for an issue: the slow tests that the changes since BASE can break; DRY=1 only lists them
	$(if $(RESTART),$(if $(DRY),,rm -rf .cache/test-changed))
	@.ci/run changed
test-full test-long: ## for a release: all slow tests
	$(if $(RESTART),rm -rf .cache/test-full)
	.ci/run full

# Simulations and random sequences run all their seeds without the race detector, and a few with it.
SEEDED := ./gossip ./internal/network/floating ./internal/testing/simulation ./agent ./agent/local ./agent/local/store
# .ci/run gives test-simulation and verify only idle time, so Go's default of ten minutes is too short for their tests.
test-simulation: # the first and the known seeds of each simulation, and a cluster of twenty nodes
	$(TEST) -timeout 1h $(ALL) -skip /others ./internal/testing/simulation $(REPORT)
test-seeds: # the simulations and random sequences, with new seeds
	$(EXPLORE) { $(TEST) -timeout 40m ./manager -run '^TestHistories$$' -seeds=500 $(THEN) \
	  $(TEST) -timeout 3h $(ALL) -skip '^TestKernel' $(SEEDED) $(BUBBLES) ./internal/spec/changes ./internal/network/outbound ./manager/raftnode $(LAST); } | $(CHECK)

# A thousand simulated nodes need an hour and 20 GiB of memory. NODES=250 needs 3 GiB.
NODES ?= 1000
test-large: # simulate a thousand nodes
	$(GO) test -count=1 -timeout 90m -v -run '^TestLargeCluster$$' ./internal/testing/simulation -nodes $(NODES)
	$(GO) test -count=1 -timeout 90m -v -run '^TestManyMembers$$' ./gossip/member -members 200

.PHONY: e2e-large
e2e-large: NODES = 200
e2e-large: build # 200 real nodes form, serve a global service, and lose ten
	SWARMNET_NODES=$(NODES) $(E2E) -v -run '^TestE2ELargeCluster$$' ./e2e

# Docker's loader and compose-go read the files of the tests, too. They are a module apart, because of their size.
test-oracles: # compare the Compose reader with Docker's
	$(EXPLORE) $(GO) test -C internal/docker/compose/oracle $(TESTFLAGS) -mod=mod . $(REPORT)

# The race detector can crash when two threads fire timers of one synctest bubble (go.dev/issue/78156), so these get one.
BUBBLES := ./agent/reconcile ./agent/runner ./agent/session ./gossip/member ./manager/dispatcher
RACED    = $(filter-out $(shell $(GO) list $(SEEDED) $(BUBBLES)),$(UNIT))
# test-race takes the packages of the daemon that start goroutines, and race-packages compiles them ahead of it.
# e2e-race has the command line.
CONCURRENT = $(shell $(GO) list $$(grep -rlE --include='*.go' --exclude='*_test.go' --exclude-dir={.cache,cli,testing,tools,e2e,bench} \
  '^\s*go \w|\.Go\b|AfterFunc' . | xargs -n1 dirname | sort -u))
# These tests only compute, which the race detector makes slow. test-race-full has them.
ARITHMETIC := ExternalRoots|AllNodesAvoidADeadDataPathInTime
race-packages:
	CGO_ENABLED=1 $(GO) list -toolexec $(CURDIR)/.ci/gotool -race -test -deps -export $(CONCURRENT) >/dev/null
test-race: # quick unit tests with the race detector
	{ $(RACETEST) -cpu 1 -short $(ALL) -skip '^TestKernel' ./agent $(BUBBLES) $(THEN) \
	  $(RACETEST) $(MANY) -short $(ALL) -timeout 10m -skip '^Test(Kernel|$(ARITHMETIC))' $(filter $(CONCURRENT),$(RACED)) $(LAST); } | $(CHECK)
test-race-full: $(BIN)/nsexec # all unit and kernel tests with the race detector
	$(EXPLORE) { $(RACETEST) -cpu 1 -short $(ALL) -timeout 1h -skip '^TestKernel' $(SEEDED) $(BUBBLES) $(THEN) \
	  $(RACETEST) $(MANY) $(ALL) -timeout 1h -skip '^TestKernel' $(RACED) $(THEN) \
	  SWARMNET_REQUIRE_KERNEL=1 $(RACETEST) $(MANY) -timeout 20m $(KERNELTESTS) $(LAST); } | $(CHECK)

# Labs whose daemons and commands have the race detector. It writes each race to a file, which fails the target.
race-program:
	CGO_ENABLED=1 $(GO) build -race -ldflags '$(LDFLAGS)' -o .cache/race/swarmnet ./cmd/swarmnet
e2e-race: race-program # clusters with the race detector
	races=$$(mktemp -d); chmod 1777 $$races; trap 'rm -rf $$races' EXIT; status=0; tests=$$($(TIERS) raced); \
	GORACE="log_path=$$races/race atexit_sleep_ms=0" SWARMNET_BIN=$(CURDIR)/.cache/race/swarmnet \
	  $(TEST) -count=1 -parallel 3 -run "$$tests" ./e2e $(REPORT) || status=1; \
	if grep -rh '' $$races; then exit 1; fi; exit $$status

# Tests of whole clusters name their tier: see e2e/tiers_test.go.
NODEJS := $(if $(shell command -v npm),$(NODE)/stamp)
TIERS  := $(GO) run ./internal/testing/tiers
# tier takes the arguments of TIERS, and flags of go test.
tier       = tests=$$($(TIERS) $(1)); $(CHOSEN) $(2) $(REPORT)
CHOSEN     = PATH=$$PATH:$(TRAEFIK)/bin NODE_PATH=$(NODE)/node_modules $(E2E) -run "$$tests" ./e2e
containers = export SWARMNET_REQUIRE_CONTAINERS=1; $(call tier,$(1),-parallel 3)
e2e-long: build $(CNI)/stamp $(LEVEL3) $(RELEASE) $(NODEJS) ## the long tests of clusters
	$(call tier,long)
e2e-slow e2e-sample e2e-touched: build $(CNI)/stamp $(RELEASES) $(NODEJS)
e2e-slow: ## the slow tests of clusters
	.ci/install $(ENGINES) dnsmasq-base
	$(EXPLORE) $(call tier,slow)
e2e-sample: NEWSEED = $(shell echo $$((0x$$(git rev-parse HEAD | cut -c1-7))))
e2e-sample: # some slow tests, chosen by the commit's hash or by SEED
	.ci/install $(ENGINES) dnsmasq-base
	$(EXPLORE) $(call tier,-seed $(FIRSTSEED) sample)
e2e-touched: # a few minutes of the tests in files of e2e that have changed since BASE
	@tests=$$(.ci/changed | $(TIERS) touched); [[ ! $$tests ]] || $(CHOSEN) $(REPORT)

# Real containers in the nodes of labs. They need root, who gets the missing Debian packages installed.
ENGINES := busybox-static containerd crun curl docker-registry jq openssl runc
ENGINES += containernetworking-plugins docker-compose docker.io iproute2 podman
e2e-containers: build $(CNI)/stamp traefik compose ## real containers, engines and registries
	.ci/install $(ENGINES) nginx postgresql redis-server redis-tools
	$(call containers,long-containers)

# Traefik comes from conda-forge. Without micromamba, its test is skipped.
TRAEFIK := $(CURDIR)/.cache/traefik
.PHONY: traefik
traefik:
	test -x $(TRAEFIK)/bin/traefik || ! command -v micromamba >/dev/null || \
	  micromamba create --quiet --yes --override-channels --channel conda-forge --no-deps --prefix $(TRAEFIK) traefik=3.7

# So does Compose 5.
.PHONY: compose
compose:
	test -x .cache/$@/bin/docker-compose || ! command -v micromamba >/dev/null || \
	  micromamba create --quiet --yes --override-channels --channel conda-forge --no-deps --prefix $(CURDIR)/.cache/$@ docker-compose=5

# So do Docker's CLI 29 and Compose 2.
.PHONY: docker-clients
docker-clients:
	.ci/install openssh-server
	test -x .cache/$@/bin/docker || ! command -v micromamba >/dev/null || \
	  micromamba create --quiet --yes --override-channels --channel conda-forge --no-deps --prefix $(CURDIR)/.cache/$@ docker-cli=29 docker-compose=2

# Ten minutes of outages for PostgreSQL; updates, drains and cuts for Patroni, etcd and Redis Cluster; the other long tests with containers.
e2e-databases: build $(LEVEL3) $(LEVEL4) $(LEVEL5) $(LEVEL6) $(RELEASE) traefik compose buildkit docker-clients .cache/later-engines .cache/watchtower/watchtower # real databases, and the slow tests with containers
	.ci/install $(ENGINES) postgresql etcd-server etcd-client nginx redis-server redis-tools python3-docker nftables socat ansible prometheus
	.ci/install dnsmasq-base wireguard-go wireguard-tools gunicorn python3-redis caddy pebble openssl haproxy patroni python3-etcd
	.ci/install acl attr btrfs-progs bzip2 e2fsprogs libarchive-tools restic xfsprogs xz-utils zstd
	$(EXPLORE) $(call containers,slow-containers)

# BuildKit is built from its module, which also has the entrypoint of its image. buildx comes from Debian 14, because
# conda-forge's build reports no version, and Compose refuses that.
.PHONY: buildkit
BUILDKIT := github.com/moby/buildkit@v0.33.1
buildkit: .cache/buildkit/bin/docker-buildx .cache/buildkit/bin/buildkitd-entrypoint
.cache/buildkit/bin/docker-buildx:
	.ci/install debian-archive-keyring mmdebstrap
	e2e/debian.sh forky $(CURDIR)/.cache/buildx docker-buildx
	install -D .cache/buildx/usr/libexec/docker/cli-plugins/docker-buildx $@
.cache/buildkit/bin/buildkitd-entrypoint:
	$(GO) mod download -C / $(BUILDKIT)
	cd "$$($(GO) env GOMODCACHE)/$(BUILDKIT)" && \
	  $(GO) build -mod=readonly -ldflags=-s -o $(CURDIR)/$(@D)/ ./cmd/buildkitd ./cmd/buildctl && \
	  install hack/buildkitd-entrypoint $(CURDIR)/$@

# Watchtower is built in a module apart.
.cache/watchtower/watchtower: tools/watchtower/go.mod tools/watchtower/go.sum
	cd tools/watchtower && $(GO) build -ldflags '-s -w' -o $(CURDIR)/$(@D)/ tool

# Docker 28, Podman 5 and crun of Debian 14. Tests lay its usr over the /usr of a lab's node.
.cache/later-engines: .cache/later-engines/usr/bin/crun ;
.cache/later-engines/usr/bin/crun:
	.ci/install debian-archive-keyring mmdebstrap
	e2e/debian.sh forky $(CURDIR)/.cache/later-engines base-files crun docker.io netavark podman runc

# swarmnet's own containers on containerd 2.4, which is built in a module apart. Other engines keep Debian's.
CONTAINERD := $(CURDIR)/.cache/containerd
e2e-containerd2: build $(LEVEL4) $(CONTAINERD)/stamp # containers on containerd 2
	.ci/install $(ENGINES) nginx postgresql redis-server redis-tools
	PATH=$(CONTAINERD):$$PATH; $(call containers,containerd2)
$(CONTAINERD)/stamp: tools/containerd/go.mod tools/containerd/go.sum
	cd tools/containerd && $(GO) build -tags no_btrfs,no_cri,no_devmapper,no_zfs -ldflags '-s -w' -o $(CONTAINERD)/ tool
	touch $@

.PHONY: e2e-crun
e2e-crun: build $(LEVEL4) $(CNI)/stamp traefik compose # the tests of e2e-containers and e2e-containerd2, with crun
	.ci/install $(ENGINES) nginx postgresql redis-server redis-tools
	export SWARMNET_OCI_RUNTIME=crun SWARMNET_REQUIRE_CONTAINERS=1; \
	  tests=$$($(TIERS) long-containers); tests+="|$$($(TIERS) containerd2)"; $(CHOSEN) -parallel 3 $(REPORT)

# Debian 12 has no nerdctl, and its build takes minutes. So its test has a target of its own.
e2e-nerdctl: build # a container of nerdctl
	.ci/install $(ENGINES)
	cd tools/nerdctl && $(GO) build -ldflags '-s -w' -o $(CURDIR)/.cache/nerdctl/ tool
	SWARMNET_NERDCTL=$(CURDIR)/.cache/nerdctl/nerdctl $(E2E) -v -run Nerdctl ./e2e

.PHONY: e2e-windows
WINDOWS := $(CURDIR)/.cache/windows
e2e-windows: build # the client for Windows, under Wine
	.ci/install $(ENGINES) gcc-mingw-w64-x86-64-win32 wine wine64
	GOOS=windows GOARCH=amd64 GOGC=400 $(GO) build -ldflags '$(LDFLAGS)' -o $(WINDOWS)/swarmnet.exe ./cmd/swarmnet
	x86_64-w64-mingw32-gcc -shared -o $(WINDOWS)/bcryptprimitives.dll e2e/wine/prng.c
	SWARMNET_REQUIRE_CONTAINERS=1 SWARMNET_WINDOWS=$(WINDOWS) $(E2E) -run FromWindows ./e2e $(REPORT)

# Upgrades from each release, and back: see e2e/upgrade_test.go.
$(CURDIR)/.cache/%/bin/swarmnet:
	rm -rf .cache/$* && mkdir -p .cache/$*
	git archive $* | tar -x -C .cache/$*
	cd .cache/$* && $(GO) build -ldflags '-s -w -X github.com/swarmnet/swarmnet/internal/version.Version=$*' -o $@ ./cmd/swarmnet
release-program: $(RELEASES)
e2e-upgrade: build $(RELEASES) # upgrades from each release
	$(E2E) -v -run '^TestE2EUpgrade' ./e2e

# Chaos on a lab for as long as is asked: make soak DURATION=30m SEED=7. `make e2e-slow` has minutes of it. A failure prints its seed and steps.
DURATION ?= 10m
soak: build # chaos under load, for DURATION
	$(EXPLORE) SWARMNET_BIN=$(BIN)/swarmnet SWARMNET_SOAK=$(DURATION) $(TEST) -count=1 -timeout 0 -v -run '^TestE2E(Chaos|Members.*)$$' ./e2e

# Tests on Debian's kernels in virtual machines. Their clocks count instructions, so a busy host fails no test.
.PHONY: e2e-kernels e2e-kernel-bullseye e2e-kernel-forky bench-swarm bench-homes
VM    = .cache/vm/$@
DISK := .cache/vm/debian.img
BOOT  = $(GO) run ./e2e/vm -icount -timeout 2h -files $(VM) $(if $(filter $(DISK),$^),-disk $(DISK)) $(VMFLAGS)
# guest takes the packages whose tests it needs, and the flags and script of the machine.
define guest
rm -rf $(VM) && mkdir -p $(VM) && cp $(BIN)/swarmnet e2e/vm/common.sh .ci/pick $(VM)/ && tar -cf $(VM)/examples.tar examples
$(if $(TOOLS_OF_GUEST),tar -cf $(VM)/tools.tar $(TOOLS_OF_GUEST))
echo "$$SWARMNET_RUN" >$(VM)/wanted; [[ ! -e "$(PASSED)" ]] || cp "$(PASSED)" $(VM)/passed
for p in $(1); do $(TEST) -c -ldflags '-s -w' -o $(VM)/$${p//\//-}.test ./$$p; done
$(BOOT) $(2) | $(CHECK)
endef
e2e-vm: build ## IPVS and VLANs on Debian's kernel in QEMU
	$(call guest,ingress/kernel overlay/kernel agent/sandbox e2e,e2e/vm/guest.sh)
e2e-vm-datapath: build # the kernel tests of the data path there
	$(call guest,ingress/kernel overlay/kernel internal/network/floating/kernel,e2e/vm/guest-datapath.sh)
e2e-vm-long: build $(DISK) # more clusters there
	$(call guest,agent e2e,e2e/vm/guest-long.sh)
.PHONY: e2e-vm-builds e2e-vm-crun
e2e-vm-crun: build $(DISK) # containers with crun there, on cgroup version 2
	$(call guest,e2e,e2e/vm/guest-crun.sh)
e2e-vm-builds: TOOLS_OF_GUEST = .cache/compose/bin .cache/buildkit/bin
e2e-vm-builds: build $(DISK) compose buildkit # BuildKit there, on cgroup version 2
	$(call guest,e2e,e2e/vm/guest-builds.sh)
e2e-kernels: e2e-kernel-bullseye e2e-kernel-forky # Linux 5.10 and Debian's newest kernel, with containers
e2e-kernel-bullseye e2e-kernel-forky: e2e-kernel-%: build $(DISK) .cache/vm/%/root
	$(call guest,ingress/kernel e2e,-cache .cache/vm/$* e2e/vm/guest-tour.sh)
# arm64 boots twice: the second time without the memory cgroup, like a Raspberry Pi.
.PHONY: e2e-arm64
ARM := .cache/vm/arm64
e2e-arm64: VMFLAGS = -arch arm64 -cache $(ARM) -disk $(ARM).img
e2e-arm64: $(ARM)/root $(ARM).img # the demo and containers in an emulated arm64 machine
	rm -rf $(VM) && mkdir -p $(VM) && cp e2e/vm/common.sh .ci/pick $(VM)/
	echo "$$SWARMNET_RUN" >$(VM)/wanted; [[ ! -e "$(PASSED)" ]] || cp "$(PASSED)" $(VM)/passed
	GOARCH=arm64 GOGC=400 $(GO) build -ldflags '$(LDFLAGS)' -o $(VM)/swarmnet ./cmd/swarmnet
	GOARCH=arm64 $(TEST) -c -ldflags '-s -w' -o $(VM)/e2e.test ./e2e
	{ $(BOOT) e2e/vm/guest-arm64.sh || failed=1; \
	  $(BOOT) -append cgroup_disable=memory e2e/vm/guest-arm64.sh && [[ ! $$failed ]]; } | $(CHECK)
$(ARM)/root:
	.ci/install busybox-static debian-archive-keyring mmdebstrap
	DEBIAN_ARCH=arm64 e2e/vm/kernel.sh bookworm $(CURDIR)/$(@D)
$(ARM).img: e2e/vm/disk.sh
	.ci/install debian-archive-keyring e2fsprogs mmdebstrap
	DEBIAN_ARCH=arm64 e2e/vm/disk.sh $(CURDIR)/$@
# Docker 28 of Debian 14 runs on Linux 6.12 of Debian 13.
bench-swarm: build .cache/vm/forky.img .cache/vm/trixie/root # the data path against Docker Swarm's
	mkdir -p $(VM) && cp $(BIN)/swarmnet $(VM)/ && $(GO) build -o $(VM)/ ./bench
	$(BOOT) -cache .cache/vm/trixie -disk .cache/vm/forky.img bench/swarm.sh
.cache/vm/forky.img: e2e/vm/disk.sh
	.ci/install debian-archive-keyring e2fsprogs mmdebstrap
	e2e/vm/disk.sh $(CURDIR)/$@ forky docker-cli nginx wrk
bench-homes: build $(RELEASE) # the paths of outbound-only workers, with the kernel's WireGuard
	mkdir -p $(VM) && cp $(BIN)/swarmnet $(VM)/ && cp $(RELEASE) $(VM)/release && $(GO) build -o $(VM)/ ./bench
	$(BOOT) bench/homes.sh
.cache/vm/%/root:
	.ci/install busybox-static debian-archive-keyring mmdebstrap
	e2e/vm/kernel.sh $* $(CURDIR)/$(@D)
$(DISK): e2e/vm/disk.sh
	.ci/install debian-archive-keyring e2fsprogs mmdebstrap
	e2e/vm/disk.sh $(CURDIR)/$@

# The tests of the tests: plants bugs one at a time, outside the tree; each must be caught. NAME=wal tries those that begin so.
planted: # check that the tests catch planted bugs
	$(GO) run ./internal/testing/planted -run "$$SWARMNET_RUN" -changed "$$SWARMNET_CHANGED" -passed "$(PASSED)" $(NAME)

# No failed request, in full: 50,000 requests over kept connections and 50,000 over new ones by 50 clients each, as fast as they are answered, during
# each thing that happens. RATE=n asks for no more than n a second.
RATE ?= 0
flood: build # no failed request under full load
	SWARMNET_REQUESTS=50000 SWARMNET_RATE=$(RATE) SWARMNET_AWAY=60 SWARMNET_BIN=$(BIN)/swarmnet $(TEST) -count=1 -timeout 1h -v -run NoFailedRequest ./e2e

# Cut and heal, in full: twenty random schedules on the lab, each with a node cut off for 30 s.
schedules: build # random network partitions
	$(EXPLORE) SWARMNET_SCHEDULES=20 SWARMNET_CUT=30 SWARMNET_BIN=$(BIN)/swarmnet $(TEST) -count=1 -timeout 1h -v -run CutAndHeal ./e2e

# Encrypted networks fail closed, in full: a capture on the lab's switch during 200 random schedules.
captures: build $(OLD) # encrypted networks under random faults
	$(EXPLORE) SWARMNET_SCHEDULES=200 $(E2E) -timeout 3h -v -run EncryptionFailsClosed ./e2e

# Each fuzz target for FUZZTIME; other targets run only their seeds. NAME=Parse takes those that begin with FuzzParse.
FUZZTIME ?= 20s
fuzz: ## each fuzz target for FUZZTIME
	git grep -oE '^func Fuzz$(NAME)\w*' -- '*_test.go' | { status=0; while IFS=': ' read -r file _ name; do \
	  (cd $$(dirname $$file) && $(TEST) -run '^$$' -fuzz "^$$name\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 1s) || status=1; \
	done; exit $$status; }

bench: build $(BIN)/nsexec $(ETCD) $(RELEASE) ## the benchmarks
	.ci/install busybox-static containerd docker-registry docker.io nginx openssl runc wrk
	[ $$(id -u) != 0 ] || $(MAKE) .cache/later-engines # only root can run containers
	SWARMNET_BIN=$(BIN)/swarmnet SWARMNET_OLD=$(RELEASE) $(GO) run ./bench

# etcd, to compare with; a module apart, too.
$(ETCD): bench/etcd/go.mod bench/etcd/go.sum
	cd bench/etcd && $(GO) build -o $(CURDIR)/$@ go.etcd.io/etcd/server/v3

$(BIN)/nsexec: internal/testing/kerneltest/nsexec/main.go
	$(GO) build -o $@ ./internal/testing/kerneltest/nsexec

# What a change must pass beside the tests: formatting, vet, staticcheck, the proto files' lint, compatibility and freshness.
verify: $(TOOLS)/stamp apidiff ## format, lint, compatibility and generated code
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { echo "gofmt would change:"; gofmt -l $$(git ls-files '*.go'); exit 1; }
	$(GO) mod tidy -diff
	$(GO) vet ./...
	$(GO) build -tags client -o /dev/null ./cmd/swarmnet
	$(GO) tool staticcheck ./...
	$(TEST) -timeout 1h $(TOOLTESTS)
	cd proto && PATH=$(TOOLS):$$PATH buf lint
	cd proto && for release in baseline*.binpb; do $(TOOLS)/buf breaking --against $$release; done
	rm -rf .cache/proto && mkdir -p .cache/proto && cd proto && PATH=$(TOOLS):$$PATH buf generate -o $(CURDIR)/.cache/proto
	for f in $$(cd proto && ls swarmnet/v1/*.pb.go); do diff -q proto/$$f .cache/proto/$$f || { echo "proto/$$f is stale: run make proto"; exit 1; }; done
	cp docs/reference/api.md .cache/ && $(call APIDOC,$(CURDIR)/.cache/api.md)
	diff -q docs/reference/api.md .cache/api.md || { echo "docs/reference/api.md is stale: run make proto"; exit 1; }

# Every importable package keeps what the latest release exports. Only the generated gRPC interfaces may gain methods.
apidiff: $(TOOLS)/stamp
	@test -n '$(RELEASE)' || { echo "apidiff needs commit $(LATEST): run git fetch --unshallow"; exit 1; }
	rm -rf .cache/api && mkdir -p .cache/api && git archive $(LATEST) | tar -x -C .cache/api
	cd .cache/api && $(TOOLS)/apidiff -m -w exported $(MODULE)
	$(TOOLS)/apidiff -m -incompatible .cache/api/exported $(MODULE) >.cache/apidiff 2>&1 || { cat .cache/apidiff; exit 1; }
	grep -vE '^Ignoring internal package|^- \./proto/swarmnet/v1\.\w+(Client|Server)\.\w+: added$$' .cache/apidiff && exit 1; test $$? = 1

# Generated code is committed beside the proto files, and the reference of the API within its page of the manual.
APIDOC = cd proto && PATH=$(TOOLS):$$PATH buf build -o - | $(GO) run ../internal/gen/apidoc $(1)
proto: $(TOOLS)/stamp ## regenerate code and docs from the proto files
	cd proto && PATH=$(TOOLS):$$PATH buf lint && PATH=$(TOOLS):$$PATH buf generate
	$(call APIDOC,$(CURDIR)/docs/reference/api.md)
	$(GO) run ./internal/spec/speclevel/gen level_gen.go

# The flow cache's programs are committed in compiled form, so that Go alone builds swarmnet. One object serves all
# little-endian machines. It keeps its types (BTF), which the kernel needs for the lock.
.PHONY: bpf
BPF := internal/network/flowcache/kernel/bpf
bpf: ## compile the eBPF programs after a change of their source
	.ci/install clang libbpf-dev llvm
	cd $(BPF) && clang -target bpfel -mcpu=v3 -O2 -g -fdebug-compilation-dir=. -Wall -Werror \
	  -I/usr/include/$$(uname -m)-linux-gnu -DSOURCE_SHA256="\"$$(sha256sum <cache.c | cut -c-64)\"" -c cache.c
	llvm-strip --strip-debug $(BPF)/cache.o

# buf, its plugins and apidiff live in a module apart: they need minutes to build and nobody else's versions.
$(TOOLS)/stamp: tools/go.mod tools/go.sum
	mkdir -p $(TOOLS)
	cd tools && $(GO) build -o $(TOOLS)/ tool
	touch $@

# The CNI project's own plugins, for the test that plugs them in; a module apart, too.
$(CNI)/stamp: tools/cni/go.mod tools/cni/go.sum
	mkdir -p $(CNI)
	cd tools/cni && $(GO) build -o $(CNI)/ tool
	touch $@

# gRPC for the programs in Node.js that the tests run.
$(NODE)/stamp: tools/node/package.json tools/node/package-lock.json
	mkdir -p $(NODE) && cp $^ $(NODE)
	cd $(NODE) && npm ci --ignore-scripts --no-audit --no-fund
	touch $@

# pflag 1.1 writes [=true|false] after each boolean flag of a help text, and has no option against that.
HELD := github.com/spf13/pflag@v1.0
update-dependencies: ## for a release: take the newest version of each module
	$(GO) get -u -t ./... $(HELD)
	$(GO) mod tidy
	$(GO) mod tidy -C internal/docker/compose/oracle

vulncheck: # look for known vulnerabilities in the modules; it needs vuln.go.dev
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 $(VULNFLAGS) ./...

fmt: ## format the Go code
	gofmt -w $$(git ls-files '*.go')

clean: ## remove all that make has built
	rm -rf bin dist .cache
