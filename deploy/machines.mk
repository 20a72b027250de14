# The life of hosts on Kind's nodes and Vagrant's hosts. release.mk includes this file.
# If SWARMNET_KIND_IMAGE or SWARMNET_BOX is set, the tests use it with this machine's own Docker or Vagrant.
# Otherwise they use an image or a box that is made here, with a dockerd or libvirtd in namespaces of its own.
KIND := .cache/kind
BOX  := .cache/vagrant/swarmnet.box

.PHONY: e2e-kind e2e-vagrant kind-image vagrant-box
needRoot = @[[ $$(id -u) == 0 ]] || { echo "make $@ needs root"; exit 1; }

kind-image: $(KIND)/node.tar
vagrant-box: $(BOX)

ifeq ($(SWARMNET_KIND_IMAGE),)
e2e-kind: $(KIND)/node.tar
e2e-kind: KINDENV := SWARMNET_KIND_IMAGE=swarmnet-node:e2e
e2e-kind: KINDEXEC = $(call under,$(CURDIR)/e2e/hosts/kind/dockerd.sh $(CURDIR)/$(KIND))
endif
e2e-kind: build hosts-packages $(KIND)/bin/kind # e2e-hosts on Kind
	$(if $(KINDEXEC),.ci/install docker.io iproute2)
	$(MAKE) -s packages KINDS=deb,image ARCHS=$$($(GO) env GOARCH) VERSION=v0.0.2 DIST=$(HOSTS)/dist
	PATH=$(CURDIR)/$(KIND)/bin:$$PATH SWARMNET_E2E=kind $(KINDENV) \
	  $(HOSTSTEST) $(KINDEXEC) -timeout 1h -run 'LifeOfHosts|Kind' $(REPORT)

# Emulated hosts are slow.
ifeq ($(SWARMNET_BOX),)
e2e-vagrant: $(BOX)
e2e-vagrant: BOXENV = SWARMNET_BOX=$(CURDIR)/$(BOX) \
  SWARMNET_SLOW=$(or $(SWARMNET_SLOW),$(shell test -e /dev/kvm && grep -qwE 'vmx|svm' /proc/cpuinfo || echo 10))
e2e-vagrant: BOXEXEC = $(call under,$(CURDIR)/e2e/hosts/vagrant/libvirt.sh)
endif
LIBVIRT := vagrant vagrant-libvirt libvirt-daemon libvirt-daemon-driver-qemu dnsmasq-base iproute2 iptables
LIBVIRT += libfaketime openssh-client qemu-system-x86 qemu-utils
e2e-vagrant: build hosts-packages # e2e-hosts on Vagrant
	$(if $(BOXEXEC),.ci/install $(LIBVIRT))
	SWARMNET_E2E=vagrant $(BOXENV) $(HOSTSTEST) $(BOXEXEC) -timeout 3h -run LifeOfHosts $(REPORT)

$(KIND)/bin/kind: tools/kind/go.mod tools/kind/go.sum
	cd tools/kind && $(GO) build -ldflags '-s -w' -o $(CURDIR)/$@ sigs.k8s.io/kind

$(KIND)/node.tar: $(shell find e2e/hosts/kind -type f ! -name dockerd.sh)
	$(needRoot)
	.ci/install mmdebstrap systemd
	e2e/hosts/kind/image.sh $(KIND)

$(BOX): e2e/hosts/vagrant/box.sh e2e/hosts/vagrant/box.rb
	$(needRoot)
	.ci/install e2fsprogs mmdebstrap openssh-client qemu-utils systemd
	$(GO) run ./e2e/vm -fetch
	mkdir -p $(@D)
	e2e/hosts/vagrant/box.sh .cache/vm/root $@
