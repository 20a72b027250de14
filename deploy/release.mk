# Packages, releases, and their tests. The Makefile includes this file.
DIST      ?= dist
ARCHS     ?= amd64 arm64
PACKER    := .cache/release/release
HOSTS     := .cache/hosts
MACHINE   := $(HOSTS)/root/usr/bin/containerd
SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct 2>/dev/null || date +%s)

.PHONY: packages release test-deploy test-deploy-files e2e-hosts e2e-hosts-vm e2e-year hosts-packages week-programs

packages: KINDS := deb,rpm
release: KINDS := deb,rpm,archive,image,components
release: CLIENTS ?= darwin_amd64 darwin_arm64 windows_amd64
packages release: $(PACKER) ## debs and rpms in dist/; make release adds archives, clients and the image
	stage=$$(mktemp -d); trap 'rm -rf "$$stage"' EXIT; \
	TZ=UTC SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) $(GO) run ./internal/gen/docgen "$$stage/docs"; \
	for arch in $(ARCHS); do \
	  GOOS=linux GOARCH=$$arch $(GO) build -ldflags '$(LDFLAGS)' -o "$$stage/$$arch/swarmnet" ./cmd/swarmnet; \
	done; \
	for on in $(CLIENTS); do \
	  GOOS=$${on%_*} GOARCH=$${on#*_} $(GO) build -ldflags '$(LDFLAGS)' -o "$$stage/$$on/swarmnet" ./cmd/swarmnet; \
	done; \
	$(PACKER) -stage "$$stage" -out '$(DIST)' -version '$(VERSION)' -time $(SOURCE_DATE_EPOCH) -kinds $(KINDS) \
	  -clients '$(CLIENTS)' $(ARCHS)

# nfpm and the libraries for images and components live in a module apart.
$(PACKER): $(wildcard tools/release/*)
	cd tools/release && $(GO) build -o ../../$@ .

# Two releases are equal, `go install` works, and the files for Vagrant and Kind are valid. test-deploy-files only has the last.
test-deploy-files: DEPLOYFLAGS := -short
test-deploy test-deploy-files: # reproducible releases, go install, and the files in deploy/
	$(GO) test -C tools/release $(TESTFLAGS) -count=1 -timeout 30m $(DEPLOYFLAGS) . $(REPORT)

# actionlint comes from conda-forge. It has shellcheck read the workflows' commands.
.PHONY: test-workflows
ACTIONLINT := .cache/actionlint/bin/actionlint
test-workflows: $(ACTIONLINT) # check the workflows
	.ci/install shellcheck
	$(ACTIONLINT) .github/workflows/*.yml
	shellcheck deploy/publish.sh deploy/version.sh
$(ACTIONLINT):
	micromamba create --quiet --yes --override-channels --channel conda-forge --no-deps \
	  --prefix $(CURDIR)/.cache/actionlint actionlint=1.7

# The life of hosts, from the installation to the purge. SWARMNET_E2E=lab|hosts|vagrant|kind names the machines.
SWARMNET_E2E ?= hosts
HOSTSTEST = SWARMNET_BIN=$(BIN)/swarmnet SWARMNET_HOSTS=$(CURDIR)/$(HOSTS) $(TEST) -count=1 ./e2e/hosts
ONHOSTS = $(HOSTSTEST) $(ALL) -timeout 90m $(REPORT)
e2e-hosts: build $(if $(filter lab,$(SWARMNET_E2E)),,hosts-packages) $(if $(filter hosts,$(SWARMNET_E2E)),$(MACHINE) week-programs) # install, upgrade, reboot and purge on machines with systemd
	SWARMNET_E2E=$(SWARMNET_E2E) $(ONHOSTS)

# The same on the systemd machines, and machines with Debian's kernels in QEMU beside them.
e2e-hosts-vm: $(HOSTS)/server .cache/vm/trixie/root
e2e-hosts-vm: build hosts-packages $(MACHINE) week-programs .cache/later-engines .cache/nfs-server # e2e-hosts with machines in QEMU
	.ci/install docker.io
	$(GO) run ./e2e/vm -fetch
	SWARMNET_E2E=hosts SWARMNET_KERNEL=$(CURDIR)/.cache/vm/root $(ONHOSTS)

# A server as a Docker user has it.
$(HOSTS)/server:
	.ci/install debian-archive-keyring mmdebstrap
	DEBIAN_VARIANT=apt e2e/debian.sh trixie $(CURDIR)/$@ apparmor ca-certificates curl dbus docker-cli docker.io iproute2 kmod \
	  linux-sysctl-defaults nftables sudo systemd-sysv ufw

.cache/nfs-server:
	e2e/debian.sh bookworm $(CURDIR)/$@ netbase nfs-kernel-server

# PROGRAM=$(RELEASE) lets the machines of the rehearsed week and year run another swarmnet.
export SWARMNET_YEAR_PROGRAM := $(PROGRAM)
e2e-year: build hosts-packages $(MACHINE) week-programs traefik compose # real applications through a year of reboots, deploys and faults
	.ci/install apache2 libapache2-mod-php php-mysql php-xml wordpress mariadb-server-core mariadb-client-core \
	  rabbitmq-server python3-pika restic
	$(EXPLORE) PATH=$$PATH:$(TRAEFIK)/bin SWARMNET_YEAR=1 $(HOSTSTEST) -run '^Test(RehearsedYear|RebootOf.*|DrillOf.*|ExamplesAsProjects)$$' -timeout 90m $(REPORT)

week-programs:
	.ci/install busybox-static dnsmasq-base e2fsprogs gunicorn nginx openssl postgresql python3-psycopg2

hosts-packages:
	$(MAKE) -s packages ARCHS=$$($(GO) env GOARCH) VERSION=v0.0.1 DIST=$(HOSTS)/packages/old
	$(MAKE) -s packages ARCHS=$$($(GO) env GOARCH) VERSION=v0.0.2 DIST=$(HOSTS)/packages/new

$(MACHINE):
	@[[ $$(id -u) == 0 ]] && hash mmdebstrap systemd-nspawn || \
	  { echo "the systemd machines need root, mmdebstrap and systemd-container; SWARMNET_E2E=lab does not"; exit 1; }
	rm -rf $(HOSTS)/root $(HOSTS)/root.tmp && mkdir -p $(HOSTS)
	unshare --mount mmdebstrap --quiet --variant=apt --include=systemd-sysv,iproute2,kmod,nftables,sudo,rpm,containerd \
	  bookworm $(HOSTS)/root.tmp </dev/null
	mv $(HOSTS)/root.tmp $(HOSTS)/root

include deploy/machines.mk
