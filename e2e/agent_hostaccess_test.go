package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// ofComposeLab are the flags for a container in a composeLab.
const ofComposeLab = " --dns 127.0.0.9 --pull never --image localhost/app "

// Each command fails without its setting, and works with it: as the container's own, by exec, as a health check and
// through Docker's API. None writes outside the container's namespaces.
func TestContainersWithHostAccess(t *testing.T) {
	slowContainers(t)
	alsoOnContainerd2()
	needContainers(t, "docker")
	t.Parallel()
	s := composeLab(t).with(t)
	ipc := s.sh("n1", "readlink /proc/self/ns/ipc")
	shm := s.sh("n1", "stat -c %d /dev/shm")
	for i, row := range []struct{ flags, command string }{
		{"--security-opt seccomp=unconfined", `grep -q "^Seccomp:.0" /proc/self/status || busybox unshare -U true`},
		{"--pid host --init", "grep -q ^containerd$ /proc/[0-9]*/comm"},
		{"--ipc host", `[ "$(busybox readlink /proc/self/ns/ipc) $(busybox stat -c %d /dev/shm)" = "` +
			ipc + " " + shm + `" ]`},
		{"--privileged", "echo 1 >/proc/sys/net/ipv4/conf/all/src_valid_mark && busybox mount -t tmpfs none /tmp && " +
			`true </dev/net/tun && grep -q "sysfs /sys sysfs rw" /proc/mounts`},
	} {
		try := "sh -c '" + row.command + " && echo works || echo fails'"
		name := fmt.Sprint("box", i)
		s.run(0, "swarmnet run --rm"+ofComposeLab+"-- "+try, "fails")
		s.run(0, "swarmnet run --rm "+row.flags+ofComposeLab+"-- "+try, "works")
		s.run(0, dockerAPI+"docker run --rm --dns 127.0.0.9 "+row.flags+" localhost/app "+try, "works")
		s.run(0, "swarmnet service create --name "+name+" --health-cmd '"+row.command+"' "+row.flags+ofComposeLab+
			"--constraint node.hostname==n1")
		s.run(0, "swarmnet exec "+name+".1 -- "+try, "works")
	}
	s.run(125, "swarmnet run --rm --security-opt apparmor=missing"+ofComposeLab, "no AppArmor profile missing")
	s.run(0, "swarmnet service update -d --allow-to none box3", "policies cannot confine")

	// Among the host's processes, top shows only the container's, and none of them outlives it.
	s.run(0, "swarmnet run -d --name parent --pid host"+ofComposeLab+"-- sh -c 'sleep 4711 & exec serve'")
	s.soon("swarmnet top parent", "httpd")
	s.run(0, "swarmnet top parent", "sleep 4711", "!containerd")
	s.run(0, "swarmnet stop parent")
	s.soon("pgrep -xf 'sleep 4711' || echo ended", "ended")

	// Only a flag of the deploy grants it, and the next deploy cannot take it away by accident.
	s = s.project(t, "hub", "services: {a: {image: app, privileged: true, dns: 127.0.0.9}}")
	const deploy = "swarmnet stack deploy --compose --resolve-image never -c compose.yml hub"
	const mount = "swarmnet exec hub_a.1 -- busybox mount -t tmpfs none /tmp"
	s.run(0, deploy, "ignored: host access needs --allow-privileged")
	s.run(1, mount, "permission denied")
	s.run(0, deploy+" --allow-privileged", "!ignored")
	s.run(1, deploy, "the running service has host access")
	s.startsNoTask("hub", deploy+" --allow-privileged")
	s.run(0, dockerAPI+"docker service update -d --label-add a=b hub_a")
	s.run(0, "swarmnet service update --force hub_a; "+mount)
}

func TestContainersShareAWritableResolvConf(t *testing.T) {
	longContainers(t)
	needContainers(t)
	t.Parallel()
	s := composeLab(t).with(t)
	s.run(0, "swarmnet run -d --name vpn"+ofComposeLab)
	s.succeeds(s.Stop("n1", false))
	s.succeeds(s.Start(t.Context(), "n1"))
	s.soon("swarmnet ps", "vpn")
	s.run(0, `swarmnet run -d --name side --network container:vpn --pull never --image localhost/app -- sleep 999
		swarmnet run -d --name program --network container:vpn -- sleep 999
		swarmnet exec vpn -- sh -c 'echo nameserver 127.0.0.77 >/etc/resolv.conf'`)
	s.run(0, "swarmnet exec side -- cat /etc/resolv.conf", "127.0.0.77")
	s.run(0, "swarmnet exec program -- cat /etc/resolv.conf", "127.0.0.77")
	s.run(1, "swarmnet exec side -- busybox dd if=/dev/zero of=/etc/resolv.conf bs=1M count=20", "No space left")
	s.run(0, "swarmnet exec side -- sh -ec 'echo 192.0.2.9 db >>/etc/hosts; ls /.dockerenv; cat /etc/mtab'", "proc")
	s.run(1, "swarmnet exec side -- busybox dd if=/dev/zero of=/etc/hosts bs=1M count=20", "No space left")
	s.run(1, "swarmnet run --rm --read-only"+ofComposeLab+"-- sh -c 'echo >/etc/resolv.conf'", "Read-only")
	s.run(0, "absent -E 'tasks/.*/(resolv|host)' /proc/mounts; swarmnet rm -f side program vpn")
}

// offerGPU describes a device in the node's own /run. /dev/net/tun stands for the GPU.
const offerGPU = `mkdir -p /run/cdi; echo driver >/run/libgpu.so; cat >/run/cdi/gpu.yaml <<EOF
cdiVersion: 0.7.0
kind: nvidia.com/gpu
devices:
  - name: all
    containerEdits: {deviceNodes: [{path: /dev/gpu0, hostPath: /dev/net/tun}]}
containerEdits:
  env: [GPU=ready]
  additionalGids: [4242]
  mounts: [{hostPath: /run/libgpu.so, containerPath: /lib/libgpu.so, options: [bind, ro]}]
  hooks: [{hookName: createRuntime, path: /usr/bin/touch, args: [touch, /run/hooked]}]
EOF`

func TestContainersFindTheirGPUs(t *testing.T) {
	slowContainers(t)
	alsoOnContainerd2()
	needContainers(t, "docker")
	t.Parallel()
	s := composeLab(t).with(t)
	const use = ` sh -c 'true </dev/gpu0 && echo $GPU $(cat /lib/libgpu.so) $(busybox id -G)'`
	const create = "swarmnet service create" + ofComposeLab
	s.run(0, create+"-d --name model --gpus all --user web", "waits for a node with nvidia.com/gpu=all")
	s.soon("swarmnet service ps --no-trunc model", "no device nvidia.com/gpu=all")
	s.soon("swarmnet doctor model", "nvidia-ctk")

	s.sh("n3", offerGPU+"\necho '{' >/run/cdi/broken.json")
	s.soon("swarmnet exec model.1 --"+use, "ready driver")
	s.run(0, "swarmnet exec model.1 --"+use, "4242")
	s.run(0, "swarmnet exec -u 0 model.1 --"+use, "4242")
	s.sh("n3", "test -e /run/hooked; swarmnet doctor || true", "broken.json", "tasks can use nvidia.com/gpu=all")
	s.sh("n3", dockerAPI+"docker run --rm --dns 127.0.0.9 --gpus all localhost/app"+use, "ready driver", "4242")
	s.run(0, create+"--name exporter --mode global --device nvidia.com/gpu=all")

	// Services that share a volume or a new folder with such a service go there, too.
	s = s.project(t, "chat", `services:
  a: {image: app, dns: 127.0.0.9, volumes: ["models:/models"]}
  b: {image: app, dns: 127.0.0.9, volumes: ["models:/models"], gpus: all}
  c: {image: app, dns: 127.0.0.9, volumes: ["./cache:/cache"], runtime: nvidia}
volumes: {models: {}}`)
	s.run(0, "swarmnet stack deploy --compose --resolve-image never -c compose.yml chat")
	const tasks = "swarmnet service ps model exporter chat_a chat_b chat_c "
	if nodes := s.run(0, tasks+"--format '{{.Node}}'"); nodes != strings.Repeat("n3\n", 5) {
		t.Errorf("each service must have had one task, on n3:\n%s", s.run(0, tasks))
	}
	s.run(1, "swarmnet volume move chat_models n2", "n2 has no device nvidia.com/gpu=all")

	// While the driver's file is missing, running tasks stay, and new ones wait.
	before := s.run(0, tasks+"-q")
	s.sh("n3", "rm /run/cdi/gpu.yaml")
	s.soon("swarmnet node inspect --format '{{len .Description.CDIDevices}} devices' n3", "0 devices")
	s.run(0, create+"-d --name late --gpus all")
	s.soon("swarmnet service ps --no-trunc late", "no device")
	s.sh("n3", offerGPU)
	s.soon("swarmnet exec late.1 --"+use, "ready driver")
	if s.run(0, tasks+"-q") != before {
		t.Errorf("tasks were replaced:\n%s", s.run(0, tasks))
	}
	s.run(0, "swarmnet service update --device-rm nvidia.com/gpu=all --constraint-add node.hostname==n2 late")
}
