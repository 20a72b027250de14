package main

import (
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/model"
)

// limitCase is a limit of docs/reference/limits.md that counts the entries of one object. Its scripts may use the
// functions of limitPrelude.
type limitCase struct {
	name  string
	limit int
	// prepare runs once. before and after run around the steps of each size. None of them is measured.
	prepare, before, after string
	steps                  []limitStep
}

type limitStep struct{ name, script string }

const (
	whoamiCommand = " -- swarmnet whoami"
	overlays      = "each network create -d overlay --attachable --subnet 10.%d.0.0/24 net%d | xargs -L1 swarmnet"
	oneOverlay    = "swarmnet network create -d overlay --attachable net"
	// waitingImage is for settings that need an image. The lab has no containerd, so the task stays pending.
	waitingImage = " --detach --no-resolve-image --image localhost/app:1"
	portRange    = "10000-$((9999 + n))"
)

// ofService returns the life of a service with the given arguments. change is a flag that changes one entry.
func ofService(args, change string) []limitStep {
	update := "swarmnet service update --detach "
	return []limitStep{
		{"create", "service " + args},
		{"a label", update + "--label-add 1=changed s"},
		{"one entry", update + change + " s"},
		{"remove", "swarmnet service rm s"},
	}
}

// ofContainer does the same for a container, whose entries cannot change.
func ofContainer(flags string) []limitStep {
	return []limitStep{
		{"run", "container " + flags + whoamiCommand},
		{"restart", "swarmnet restart --node n2 c"},
		{"remove", "swarmnet rm -f --node n2 c"},
	}
}

// ofNetwork does the same for an overlay network, which a service uses meanwhile.
func ofNetwork(flags string) []limitStep {
	return []limitStep{
		{"create", "swarmnet network create -d overlay " + flags + " net"},
		{"a service joins", "service --network net" + whoamiCommand},
		{"it leaves", "swarmnet service rm s"},
		{"remove", "swarmnet network rm net"},
	}
}

// deployRange returns the command that deploys a stack with the UDP ports of portRange, from the first one on.
func deployRange(first, label string) string {
	ports := first + "-$((9999 + n))"
	return `swarmnet stack deploy --detach --resolve-image never -c - app <<<"{services: {s: {image: localhost/app:1, ` +
		"ports: ['" + ports + ":" + ports + "/udp'], deploy: {labels: [a=" + label + `]}}}}"`
}

var limitCases = []limitCase{
	{name: "ports", limit: 10_240,
		steps: ofService("-p "+portRange+":"+portRange+"/udp"+whoamiCommand, "--publish-rm 10001/udp")},
	{name: "host-ports", limit: 10_240, steps: ofService(
		"-p mode=host,published="+portRange+",target="+portRange+whoamiCommand, "--publish-rm 10001")},
	{name: "dynamic-ports", limit: model.LastDynamicPort - model.FirstDynamicPort + 1,
		steps: ofService("$(each -p %d)"+whoamiCommand, "--publish-rm 2")},
	{name: "ports-beside-ports", limit: min(10_240, openFiles()/2-1000),
		before: "service -p " + portRange + ":" + portRange + "/udp" + whoamiCommand, after: "swarmnet service rm s",
		steps: ofContainer("-p " + portRange)},
	{name: "stack-ports", limit: 10_240, steps: []limitStep{
		{"deploy", deployRange("10000", "a")},
		{"a label", deployRange("10000", "b")},
		{"one entry", deployRange("10001", "b")},
		// doctor exits with 1, because the task stays pending. Its summary shows that it has finished.
		{"list", "swarmnet service ls; swarmnet service inspect app_s; swarmnet doctor app_s | grep ^Summary:"},
		{"remove", "swarmnet stack rm app"},
	}},
	{name: "container-ports", limit: min(20_480, openFiles()-1000),
		steps: ofContainer("-p " + portRange + ":" + portRange + "/udp")},

	{name: "labels", limit: 1024, steps: ofService("$(each -l %d=a --container-label %d=a)"+whoamiCommand,
		"--container-label-add 1=b")},
	{name: "container-labels", limit: 1024, steps: ofContainer("$(each -l %d=a)")},
	{name: "network-labels", limit: 1024, steps: ofNetwork("$(each --label %d=a)")},
	{name: "node-labels", limit: 1024, steps: []limitStep{
		{"add", "swarmnet node update $(each --label-add %d=a) n2"},
		{"one entry", "swarmnet node update --label-add 1=b n2"},
		{"remove", "swarmnet node update $(each --label-rm %d) n2"},
	}},

	{name: "networks", limit: 128, prepare: overlays,
		steps: ofService("$(each --network net%d)"+whoamiCommand, "--network-rm net1")},
	{name: "container-networks", limit: 128, prepare: overlays, steps: ofContainer("$(each --network net%d)")},
	{name: "aliases", limit: 256, prepare: oneOverlay,
		steps: ofService("--network name=net$(each ,alias=a%d | tr -d '\\n')"+whoamiCommand, "--force")},
	{name: "hosts", limit: 4096, steps: ofService("$(each --host h%d:10.9.%a)"+whoamiCommand, "--host-rm h1:10.9.0.2")},

	{name: "replicas", limit: 100_000,
		steps: slices.Insert(ofService("--replicas $n"+waitingImage, "--replicas $((n - 1))"), 3,
			limitStep{"half of them", "swarmnet service scale --detach s=$((n / 2))"})},
	{name: "placement-preferences", limit: 16, steps: ofService(
		"$(each --placement-pref spread=node.labels.l%d)"+whoamiCommand, "--placement-pref-rm spread=node.labels.l1")},
	{name: "near-preferences", limit: 8,
		steps: ofService("-p 80:80 $(each --prefer node.labels.l%d)"+whoamiCommand, "--prefer node.labels.other")},
	{name: "sources", limit: 1000, prepare: oneOverlay, steps: ofService(
		"--network net -p 80:80 $(each --allow-from 10.9.%a)"+whoamiCommand, "--allow-from-rm 10.9.0.2")},
	{name: "destinations", limit: 1000, prepare: oneOverlay, steps: ofService(
		"--network net $(each --allow-to 10.9.%a/32:%d)"+whoamiCommand, "--allow-to-rm 10.9.0.2/32:1")},
	{name: "groups", limit: 1024, steps: ofService("$(each --group %d)"+waitingImage, "--group-rm 1")},
	{name: "devices", limit: 1024,
		steps: ofService("$(each --device /dev/d%d)"+waitingImage, "--device-rm /dev/d1")},
	{name: "secrets", limit: 512, prepare: "for s in $(each s%d); do echo a | swarmnet secret create $s -; done",
		steps: ofService("$(each --secret s%d)"+whoamiCommand, "--secret-rm s1")},

	{name: "subnets", limit: 64, steps: ofNetwork("$(each --subnet 10.9.%d.0/24)")},
	{name: "auxiliary-addresses", limit: 4096,
		steps: ofNetwork("--subnet 10.9.0.0/16 $(each --aux-address a%d=10.9.%a)")},
	{name: "floating-ips", limit: 64,
		// One at a time, because each creation probes the LAN, and a node limits its ARP frames.
		before: "for i in $(seq 2 $n); do swarmnet address create --ip 192.0.2.$((100 + i)) a$i; done",
		after:  "swarmnet address ls -q | xargs swarmnet address rm",
		steps: []limitStep{
			{"one more", "swarmnet address create --ip 192.0.2.101 a1"},
			{"remove", "swarmnet address rm a1"},
		}},
	{name: "pools", limit: 256, steps: []limitStep{
		{"set", "swarmnet cluster update $(each --default-addr-pool 10.%a.0/24)"},
		{"a network", oneOverlay},
		{"remove it", "swarmnet network rm net"},
	}},
	{name: "tokens", limit: 1000,
		before: "for i in $(seq 2 $n); do swarmnet cluster join-token --uses 1 worker; done",
		after:  "swarmnet cluster join-token ls -q | xargs swarmnet cluster join-token rm",
		steps:  []limitStep{{"one more", "swarmnet cluster join-token --uses 1 worker"}}},
}

// openFiles returns the number of files that a daemon of the lab may open. It binds each published port.
func openFiles() int {
	var limit unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) // it cannot fail with these arguments
	return int(min(limit.Max, 1<<30))
}
