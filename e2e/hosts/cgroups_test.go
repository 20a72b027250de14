package hosts

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/testing/inside"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
)

// guestWithDocker boots n1 in QEMU, where systemd has all controllers of cgroup version 2. It is a manager, and has the
// files of Docker 28 in /engines.
func guestWithDocker(t *testing.T) site {
	kernel := os.Getenv("SWARMNET_KERNEL")
	if kernel == "" {
		t.Skip("long: make e2e-hosts SUITE=qemu runs it")
	}
	n := newNspawn(t)
	s := site{n, debs{n, operations(t)[0].Text}, t}
	writeImage(t, n.path("n1", "/root/box.tar"))
	check(t, os.WriteFile(n.path("n1", "/root/inside.tar"), inside.Archive(t), 0o600))
	check(t, os.WriteFile(n.path("n1", "/root/dind.tar"), dindImage(t), 0o600))
	client, err := exec.LookPath("docker")
	check(t, err)
	check(t, errorOf(output(exec.Command("cp", "-a", prepared(t, "../later-engines/usr"), n.path("n1", "/engines")))))
	check(t, errorOf(output(exec.Command("install", "-D", client, n.path("n1", "/usr/local/bin/docker")))))
	check(t, n.bootKernel("n1", kernel))
	s.awaitBoot("n1")
	s.must("n1", `grep -w memory /sys/fs/cgroup/cgroup.controllers
		systemctl start containerd; dpkg -i /packages/old/*.deb
		swarmnet cluster init --node-down-after 5m --advertise-addr `+s.addr("n1"))
	s.await("n1", "swarmnet load -i /root/box.tar")
	return s
}

const viaSwarmnet = "export DOCKER_HOST=unix:///run/swarmnet/docker.sock\n"

// dindImage does what docker:dind does, with the programs that are mounted at /usr.
func dindImage(t *testing.T) []byte {
	const start = `mkdir /sys/fs/cgroup/init
		for pid in $(cat /sys/fs/cgroup/cgroup.procs); do echo $pid >/sys/fs/cgroup/init/cgroup.procs; done
		sed 's/[^ ]*/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
		containerd & # dockerd would give up on its own containerd in an emulated machine
		until test -S /run/containerd/containerd.sock; do sleep 1; done
		exec dockerd --containerd /run/containerd/containerd.sock --iptables=false --ip6tables=false --bridge none \
			--dns 192.0.2.254 -H unix:///shared/docker.sock`
	busybox, err := labimage.Busybox()
	check(t, err)
	links := []labimage.File{{Name: "lib", Link: "usr/lib"}, {Name: "lib64", Link: "usr/lib64"}}
	config := map[string]any{
		"Env": []string{"PATH=/usr/sbin:/usr/bin:/bin"}, "Cmd": []string{"/bin/sh", "-c", start},
		"Volumes": map[string]any{"/var/lib/docker": struct{}{}},
	}
	return labimage.New(config, busybox, links).Archive("localhost/dind:1")
}

func TestContainersOnCgroupVersion2(t *testing.T) {
	s := guestWithDocker(t)
	t.Run("life", func(t *testing.T) { site{s.provider, s.installer, t}.containersOutliveAnUpgrade() })
	t.Run("probe", func(t *testing.T) { site{s.provider, s.installer, t}.compareWithDocker() })
}

func (s site) containersOutliveAnUpgrade() {
	const unit = "/sys/fs/cgroup/system.slice/swarmnet.service"
	const box = " --dns 192.0.2.254 localhost/box:1 "
	const groupOfBox = "box=/sys/fs/cgroup$(cut -d: -f3 /proc/$(docker inspect -f {{.State.Pid}} box)/cgroup)\n"
	docker := func(script string) string { return s.must("n1", viaSwarmnet+script) }

	s.t.Log("the life of a container, below the limits of the unit")
	docker("docker run -d --name box --memory 64m" + box + "sleep 1d\n" + groupOfBox + `echo $box | grep ^` + unit + `/
		docker pause box; grep -x 'frozen 1' $box/cgroup.events; docker unpause box
		docker update --memory 32m --pids-limit 50 box; grep -x 50 $box/pids.max
		docker exec box busybox dd if=/dev/zero of=/dev/null bs=64M count=1 || test $? = 137
		docker restart -t 0 box; grep -x 33554432 $box/memory.max
		docker run -d --name nested` + box + "sleep 1d")

	s.t.Log("Docker in Docker survives an upgrade")
	const inner = "DOCKER_HOST=unix:///srv/dind/docker.sock docker "
	docker(`docker load -i /root/dind.tar
		docker run -d --name dind --privileged --dns 192.0.2.254 \
			-v /engines:/usr:ro -v /srv/dind:/shared localhost/dind:1`)
	s.await("n1", "sleep 1; "+inner+"load -i /root/box.tar || { swarmnet logs --tail 20 dind; sleep 5; false; }")
	s.must("n1", inner+"run -d --name job --memory 16m --network none localhost/box:1 sleep 1d")
	// An earlier version has started its privileged containers inside the unit.
	nested := docker(`pid=$(docker inspect -f {{.State.Pid}} nested); cd /sys/fs/cgroup$(cut -d: -f3 /proc/$pid/cgroup)
		mkdir job; echo $pid >job/cgroup.procs; echo +memory >cgroup.subtree_control; echo 16M >job/memory.max; pwd`)
	s.must("n1", "dpkg -i /packages/new/*.deb; "+runsNewVersion)
	s.await("n1", "grep -x 16777216 "+nested+"/job/memory.max")
	s.must("n1", inner+"exec job grep -x 16777216 /sys/fs/cgroup/memory.max")
	docker(groupOfBox + `grep -x 33554432 $box/memory.max
		docker stats --no-stream --format '{{.MemUsage}}' dind | grep '^[1-9].*MiB'`)
	s.must("n1", "systemctl stop swarmnet\n"+
		inner+"run --rm --memory 16m --network none localhost/box:1 true; systemctl start swarmnet")
	docker(`docker rm -fv box nested dind; test -z "$(find /sys/fs/cgroup -path '*/swarmnet.*/*' -name job)"`)
}

// compareWithDocker starts Docker 28 in a mount namespace that has its files.
func (s site) compareWithDocker() {
	s.must("n1", `for name in iptables ip6tables; do ln -s /usr/sbin/xtables-nft-multi /usr/local/sbin/$name; done
		systemd-run --unit swarmnet-peer -p LimitNPROC=infinity -p LimitNOFILE=1048576 unshare --mount sh -c '
		mount -t overlay -o lowerdir=/engines:/usr none /usr
		containerd --address /run/peer.sock --root /var/lib/peer --state /run/peer &
		until test -S /run/peer.sock; do sleep 1; done
		exec dockerd --containerd /run/peer.sock --exec-opt native.cgroupdriver=cgroupfs -H unix:///run/dockerd.sock'
		echo 'gossip-port: 7947' >/etc/swarmnet/daemon.yaml; systemctl restart swarmnet`)
	const viaDockerd = "export DOCKER_HOST=unix:///run/dockerd.sock\n"
	theirs := func(script string) string { return s.must("n1", viaDockerd+script) }
	s.await("n1", viaDockerd+"sleep 1; docker load -i /root/inside.tar")
	theirs("docker swarm init --data-path-port 4790 --default-addr-pool 10.99.0.0/16 --advertise-addr " + s.addr("n1"))
	ours := func(script string) string { return s.must("n1", viaSwarmnet+script) }
	ours("docker load -i /root/inside.tar")
	inside.Compare(s.t, theirs, ours, rand.New(rand.NewPCG(seeds.First(s.t), 0)), 1)
}
