package e2e

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/swarmnet/swarmnet/internal/lab"
)

// serviceFaults returns mistakes in a service. Each has a service of its own, which runs on n2.
func serviceFaults() (all []fault) {
	const whoami = " -- swarmnet whoami"
	const often = " --health-interval 200ms --health-start-period 1s"
	// add adds a service that publishes its port 80. After the cure, that port must answer.
	add := func(name, args, says string, mend func(cluster, string)) *fault {
		published := 9000 + len(all)
		all = append(all, fault{
			name: name, object: "service " + name, says: says, mend: mend, quick: true,
			inject: func(c cluster) {
				c.sh("n1", fmt.Sprintf("swarmnet service create -d --name %s -p %d:80 --restart-delay 2s "+
					"--update-monitor 10ms --drain-delay 1ms --constraint node.hostname==n2 %s", name, published, args))
			},
			works: func(c cluster) { c.answers(port("n1", published)) },
		})
		return &all[len(all)-1]
	}
	fixed := func(name string) func(cluster, string) { return byHand("n1", "swarmnet service update "+name+whoami) }
	then := func(f *fault, script string) {
		first, name := f.inject, f.name
		f.inject = func(c cluster) { first(c); c.awaitRunning(name, 1); c.sh("n1", script) }
	}

	add("loopback", "-- swarmnet probe nameserver --listen 127.0.0.1:80",
		`listen loopback.1 on n2: .* listens only on 127.0.0.1:80/tcp fix: .* 0.0.0.0`, fixed("loopback"))
	add("otherport", whoami+" --port 81", `listen .* routes to 80/tcp, but the program listens on \S+:81/tcp`, nil)
	udp := add("udp", `-- perl -MSocket -e 'socket S, AF_INET, SOCK_DGRAM, 0; bind S, sockaddr_in(80, INADDR_ANY);
		send S, $m, 0, $from while $from = recv S, $m, 99, 0'`, `listen .* listens on 0.0.0.0:80/udp`, nil)
	udp.works = func(c cluster) {
		c.awaitOutput(lab.Outside, "exec 3<>/dev/udp/192.0.2.1/9002; echo hi >&3; timeout 1 head -1 <&3", "hi")
	}
	add("noport", "-- sleep 1000", `listen .* listens on no port`, fixed("noport")).quick = false // after a minute
	add("crash", `-- sh -c '[ "$DB" ] && exec swarmnet whoami; echo "DB is not set"; echo; exit 3'`,
		`crash crash.1 on n2: .*exit status 3; its last output: "DB is not set"`,
		byHand("n1", "swarmnet service update --env-add DB=db crash"))
	add("background", "-- sh -c 'echo detached'", `crash .*status 0.*"detached" fix: keep it in the foreground`,
		fixed("background"))
	add("healthport", "--health-tcp 81"+often+whoami, `health .*--health-tcp 81 fails: .*refused`,
		typed("PORT", "80 --health-start-period 1m"))
	add("healthpath", "--health-http 80/bytes/x"+often+whoami, `health .*--health-http 80/bytes/x fails: .*40\d`,
		typed("PORT/PATH", "80/ --health-start-period 1m"))
	add("healthcmd", "--health-cmd nosuch"+often+whoami, `health .*--health-cmd fails: .*127`, typed("COMMAND", "true"))
	add("constraint", `--constraint "node.labels.disk==big ssd"`+whoami,
		`placement .*no node meets --constraint node.labels.disk==big ssd`, nil)
	add("global", "--mode global --constraint node.role==manager"+whoami, `placement conflicting constraints`,
		typed("CONSTRAINT", "node.role==manager"))
	add("reserve", "--reserve-memory 90000g"+whoami, `placement .*too little memory`, typed("SIZE", "10m"))
	add("pernode", "--replicas 2 --replicas-max-per-node 1"+whoami, `placement .*already at --replicas-max-per-node 1`, nil)
	add("bind", "--mount type=bind,src=/run/data,dst=/mnt"+whoami, `start bind.1 on n2: mount source /run/data`,
		func(c cluster, cure string) { typed()(c, "on n2: "+cure) })
	add("command", "-- nosuch", `start .*command not found: nosuch`, typed("COMMAND", "swarmnet whoami"))
	add("user", "--user nosuch"+whoami, `start .*no user "nosuch" fix: .*--user`, typed("USER", "0"))
	add("workdir", "--workdir /nosuch"+whoami, `start .*/nosuch does not exist.*--workdir`, typed("DIRECTORY", "/"))
	add("sysctl", "--sysctl net.ipv4.nosuch=1"+whoami, `start .*sysctl net.ipv4.nosuch`, nil)
	add("ulimit", "--ulimit nofile=2000000000"+whoami, `start .*ulimit nofile`, nil)

	paused := add("paused", whoami, "update .* fix: `swarmnet service rollback paused`", nil)
	paused.also = []string{"start"}
	then(paused, "swarmnet service update -d paused -- nosuch")

	add("dns", "--dns 192.0.2.254 -- sh -c 'swarmnet probe dns example.test; exec swarmnet whoami'",
		`name-server .*--dns 192.0.2.254`, byHand(lab.Outside, "swarmnet probe nameserver >/dev/null 2>&1 &"))

	full := add("full", "--network tiny --replicas 5"+whoami, `placement .*network tiny has no free address`, nil)
	create := full.inject
	full.inject = func(c cluster) {
		c.must("n1", "network", "create", "-d", "overlay", "--subnet", "10.99.0.0/29", "tiny")
		create(c)
	}

	add("memory", "--limit-memory 64m -- sh -ec 'dd if=/dev/zero of=/dev/null bs=80M count=1; "+
		"exec swarmnet whoami'", `memory .*out of memory at --limit-memory 64m`, nil)
	add("pids", `--limit-pids 30 -- sh -c 'swarmnet whoami & sleep 2
		exec perl -e "for (1..30) { sleep 1 until defined(\$p = fork); exec qw(sleep 1d) unless \$p } sleep"'`,
		`limits .*at --limit-pids 30`, nil)
	for _, f := range []*fault{&all[len(all)-2], &all[len(all)-1]} {
		create := f.inject
		f.quick, f.inject = false, func(c cluster) {
			if !strings.Contains(c.must("n1", "node", "inspect", "-f", "{{.Description.Controllers}}", "n2"), f.name) {
				c.t.Skip("needs the cgroup controller " + f.name)
			}
			create(c)
		}
	}

	add("backlog", `-- perl -MIO::Socket::INET -e '$l = IO::Socket::INET->new(LocalPort => 80, Listen => 9);
		$c = IO::Socket::INET->new("127.0.0.1:80"); sleep'`, `stalled .*port 80 wait`, fixed("backlog"))
	add("tmpfs", "--mount type=tmpfs,dst=/mnt,tmpfs-size=1m -- sh -c 'cat /dev/zero >/mnt/a; exec swarmnet whoami'",
		`disk .*/mnt has no space`, fixed("tmpfs"))
	return all
}

// workerFaults returns faults of the host n3.
func workerFaults() []fault {
	on := func(node, script string) func(cluster) { return func(c cluster) { c.sh(node, script) } }
	start := func(c cluster, _ string) { c.startDaemon("n3") }
	const rule = "dropped by rule 1 of chain "
	all := []fault{{
		name: "full disk", says: `disk disk full: /run/swarmnet has .* fix: on n3: free space`,
		inject: on("n3", "mount -o remount,size=32m /run; ! cat /dev/zero >/run/filler"),
		mend:   byHand("n3", "rm /run/filler"),
	}, {
		name: "held port", says: `published-port .*8081.*swarmnet \(pid \d+\).* fix: on n3: stop that`, quick: true,
		inject: func(c cluster) {
			c.sh("n3", "swarmnet whoami --port 8081 >/dev/null 2>&1 & echo $! >/run/holder")
			c.answers(port("n3", 8081))
			c.must("n1", "service", "update", "--publish-add", "8081:80", "web")
		},
		mend: byHand("n3", "kill $(cat /run/holder)"),
	}, {
		name: "dead containerd", says: "containers images cannot start .* on n3: `systemctl restart containerd`",
		inject: func(c cluster) {
			needContainers(c.t)
			c.startContainerd("n3")
			c.awaitContainerd("n3")
			c.killContainerd("n3")
		},
		mend: func(c cluster, _ string) { c.startContainerd("n3") },
	}, {
		name: "API dropped there", says: `node n3 .* is down: .*4747/tcp.*` + rule + "OUTPUT", quick: true,
		inject: on("n3", "iptables -A OUTPUT -p tcp --dport 4747 -j DROP"),
	}, {
		name: "API dropped on the manager", says: `node n3 .* is down: .*4747/tcp.*` + rule + "INPUT .* on n1",
		inject: on("n1", "iptables -A INPUT -s 192.0.2.3 -p tcp --dport 4747 -j DROP"),
	}, {
		name: "dead name server", says: `name-server no answer from the name server 192.0.2.254.*/etc/resolv.conf`,
		inject: on("n3", "echo nameserver 192.0.2.254 >/run/resolv; mount --bind /run/resolv /etc/resolv.conf"),
		mend:   byHand(lab.Outside, "swarmnet probe nameserver >/dev/null 2>&1 &"), quick: true,
	}, {
		name: "stub without name servers", says: `name-server no answer from the name server 127.0.0.53`,
		inject: func(c cluster) {
			c.sh("n3", `echo nameserver 127.0.0.53 >/run/resolv; mount --bind /run/resolv /etc/resolv.conf
				swarmnet probe nameserver --listen 127.0.0.53:53 .=SERVFAIL a.test=SERVFAIL >/dev/null 2>&1 &`)
			c.healthy("n1")
			c.sh("n3", "for i in 1 2 3; do swarmnet run --rm -- swarmnet probe dns a.test; done")
		},
		mend: byHand("n3", `swarmnet probe nameserver --listen 127.0.0.54:53 >/dev/null 2>&1 &
			echo nameserver 127.0.0.54 >/run/resolv`),
	}, {
		name: "address in use", says: `address IP conflict: another host, with MAC 02:00:00:00:00:99, answers for 192.0.2.3`,
		inject: on(lab.Outside, takeAddress), mend: byHand(lab.Outside, "ip link del twin"), quick: true,
	}, {
		name: "address stolen", says: `address IP conflict: another host, with MAC 02:00:00:00:00:99`,
		inject: func(c cluster) {
			c.sh(lab.Outside, takeAddress)
			for _, n := range []string{"n1", "n2"} {
				c.sh(n, "ip neigh replace 192.0.2.3 lladdr 02:00:00:00:00:99 dev eth0")
			}
			c.awaitOutput("n1", "swarmnet node ls", "n3 +Down")
		},
		mend: func(c cluster, _ string) {
			c.sh(lab.Outside, "ip link del twin")
			for _, n := range []string{"n1", "n2"} {
				c.sh(n, "ip neigh del 192.0.2.3 dev eth0")
			}
		},
	}, {
		name: "VXLAN dropped inwards", says: `node n3 .* and n1, n2 fail on 4789/udp \(VXLAN\); ` + rule + "INPUT",
		inject: on("n3", "iptables -A INPUT -p udp --dport 4789 -j DROP"),
	}, {
		name: "VXLAN dropped outwards", says: `node n3 .* fail on 4789/udp \(VXLAN\); ` + rule + "out ",
		inject: on("n3", nftDrop("out", "output", "udp dport 4789")),
	}, {
		name: "VXLAN dropped on the way", says: `node n3 .* fail on 4789/udp \(VXLAN\) fix: .*security groups`,
		inject: on("n3", nftDrop("wire", "prerouting", "udp dport 4789")),
		mend:   byHand("n3", "nft delete table inet admin"),
	}, {
		name: "gossip dropped", says: `node n3 .* fail on 7946/tcp \(gossip\); ` + rule + "INPUT",
		inject: on("n3", "iptables -A INPUT -p tcp --dport 7946 -j DROP"),
	}, {
		name: "forwarding dropped", says: `firewall .*chain through.* fix: on n3: `,
		inject: on("n3", nftDrop("through", "forward", "")),
	}, {
		name: "daemon stopped", says: "node n3 .*its daemon is not running fix: on n3: `systemctl start swarmnet`",
		inject: func(c cluster) { c.stopDaemon("n3") }, mend: start,
	}, {
		name: "daemon hangs", says: "node n3 .*does not answer fix: on n3: `systemctl restart swarmnet`",
		inject: func(c cluster) {
			nodes, err := c.Nodes()
			c.succeeds(err)
			c.sh("n3", fmt.Sprint("kill -STOP ", nodes[2].Daemon.PID))
		},
		mend: func(c cluster, _ string) { c.succeeds(c.Stop("n3", true)); c.startDaemon("n3") },
	}, {
		name: "power cut", says: `node n3 .*its host is unreachable, even by ping fix: check that the node is up`,
		inject: func(c cluster) { c.succeeds(c.Kill("n3")) }, mend: start,
	}, {
		name: "link cut", says: `node n3 .* is down: its host is unreachable, even by ping fix: .*connected`,
		inject: func(c cluster) { c.succeeds(c.Cut("n3")) },
		mend:   func(c cluster, _ string) { c.succeeds(c.Heal("n3")) },
	}, {
		name: "large packets lost", says: `path-mtu MTU black hole on the path to n3 .*above 1400 bytes are dropped`,
		inject: func(c cluster) { c.succeeds(c.Narrow("n3", 1400)) },
		mend:   func(c cluster, _ string) { c.succeeds(c.Narrow("n3", lab.DefaultMTU)) },
	}, {
		name: "route overlaps", object: "cluster", says: `subnets .*network spare overlaps the host route 10.98.0.0/25.* n3`,
		inject: func(c cluster) {
			c.must("n1", "network", "create", "-d", "overlay", "--subnet", "10.98.0.0/24", "spare")
			c.sh("n3", "ip route add 10.98.0.0/25 via 192.0.2.254")
		},
	}}
	for i := range all {
		all[i].object = cmp.Or(all[i].object, "node n3")
	}
	return append(all, symptomFaults()...)
}

// takeAddress gives the address of n3 to a further MAC. Its routes are left out, so that the host's own work on.
const takeAddress = `echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore
	ip link add twin link eth0 address 02:00:00:00:00:99 type macvlan
	ip address add 192.0.2.3/32 dev twin; ip link set twin up`

func nftDrop(chain, hook, match string) string {
	return fmt.Sprintf("nft 'add table inet admin; add chain inet admin %[1]s { type filter hook %s priority 0; }; "+
		"add rule inet admin %[1]s %[3]s drop'", chain, hook, match)
}
