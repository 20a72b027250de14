package hosts

import "testing"

// systemdSite returns the machine n1, for tests that need only the provider "hosts".
func systemdSite(t *testing.T) (site, *nspawn) {
	if machines != "hosts" {
		t.Skip("make e2e-hosts runs it, on its systemd machines")
	}
	n := newNspawn(t, "n1")
	s := site{n, debs{n, operations(t)[0].Text}, t}
	s.awaitBoot("n1")
	return s, n
}

const publish = "swarmnet service create --name web --mode global --publish 8080:80 -- swarmnet whoami"

func TestUnitAndDeb(t *testing.T) {
	t.Parallel()
	s, _ := systemdSite(t)
	before := s.state("n1")
	check(t, s.install("n1"))
	s.must("n1", `test -z "$(systemd-analyze verify --man=no swarmnet.service swarmnet-shutdown.service 2>&1 |
			grep -v DelegateSubgroup)"
		test "$(systemctl is-enabled swarmnet-restic.timer)" = disabled; test -x /usr/bin/swarmnet-restic-restore
		systemd-analyze verify --man=no swarmnet-restic.service
		zgrep -q replicas /usr/share/man/man8/swarmnet-service-create.8.gz
		bash -ec '. /usr/share/bash-completion/completions/swarmnet; complete -p swarmnet'
		swarmnet cluster init; `+publish)
	s.must("n1", "ln /run/swarmnet/docker.sock /run/bound.sock") // it keeps the inode, like a container's mount
	s.undisturbed("n1", func() {
		// Every commented setting is valid, and a manager takes commands as soon as it has started.
		s.must("n1", `sed -i 's/^#\([a-z]\)/\1/' /etc/swarmnet/daemon.yaml; grep '^balancer:' /etc/swarmnet/daemon.yaml
			systemctl restart swarmnet; swarmnet network create -d overlay app`)

		s.must("n1", "systemctl kill --kill-whom=main -s KILL swarmnet")
		s.await("n1", "test $(systemctl show --value -p NRestarts swarmnet) = 1; swarmnet node ls")

		// By default, systemd gives up after five starts.
		s.must("n1", "echo 'balanser: nft' >/etc/swarmnet/daemon.yaml; ! systemctl restart swarmnet")
		s.await("n1", "sleep 1; test $(journalctl -u swarmnet | grep -c 'no setting .balanser') -gt 5")
		s.answers(1, "n1")
		s.must("n1", "echo 'log-level: warn' >/etc/swarmnet/daemon.yaml")
		s.await("n1", "swarmnet node ls")
		s.must("n1", "test /run/bound.sock -ef /run/swarmnet/docker.sock; rm /run/bound.sock")

		// A removal in a chroot does not act on the running system.
		s.must("n1", `unshare --mount sh -ec 'mount -t tmpfs tmpfs /mnt; cp -d /bin /lib* /mnt
			for dir in usr proc run dev; do mkdir /mnt/$dir; mount --rbind /$dir /mnt/$dir; done
			chroot /mnt sh -s remove </var/lib/dpkg/info/swarmnet.prerm'; swarmnet node ls`)

		// An upgrade keeps the configuration and the administrator's choices.
		s.must("n1", `systemctl disable --now swarmnet; dpkg -i /packages/new/*.deb; grep warn /etc/swarmnet/daemon.yaml
			test "$(systemctl is-enabled swarmnet) $(systemctl is-active swarmnet)" = "disabled inactive"`)
	})

	// Without a purge, the node comes back with the package.
	s.must("n1", "apt-get -y remove swarmnet; test ! -e /run/swarmnet; ! ip link show swarmnet0")
	check(t, s.upgrade("n1"))
	s.must("n1", "systemctl is-enabled swarmnet")
	s.answers(1, "n1")
	check(t, s.purge("n1"))

	s.must("n1", `printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
		dpkg -i /packages/new/*.deb; rm /usr/sbin/policy-rc.d; ! systemctl is-active swarmnet`)

	// A purge deletes the daemon's files, and keeps the data of containers.
	s.must("n1", `mkdir -p /var/lib/swarmnet/volumes/db; cd /var/lib/swarmnet
		echo rows >volumes/db/t; touch node.json`)
	check(t, s.purge("n1"))
	s.must("n1", `cd /var/lib/swarmnet; test "$(ls -A) $(cat volumes/db/t)" = "volumes rows"; rm -r "$PWD"`)
	s.unchanged("n1", before)
}

func TestRPM(t *testing.T) {
	t.Parallel()
	s, _ := systemdSite(t)
	const rpm = "rpm --dbpath /var/lib/rpm --nodeps " // its database does not know Debian's /bin/sh
	// Where rpm is at home, other packages own these directories.
	s.must("n1", "mkdir -p /usr/share/zsh/site-functions /usr/share/fish/vendor_completions.d")
	before := s.state("n1")
	s.must("n1", rpm+"-i /packages/old/*.rpm; systemctl is-enabled swarmnet; swarmnet cluster init; "+publish)
	s.undisturbed("n1", func() { s.must("n1", rpm+"-U /packages/new/*.rpm; "+runsNewVersion) })
	s.must("n1", rpm+"-e swarmnet 2>&1 | grep 'only manager'")
	s.answers(1, "n1")
	s.must("n1", "swarmnet run -d -- sleep 1000; swarmnet cluster leave --force; "+rpm+"-e swarmnet")
	s.unchanged("n1", before)
}
