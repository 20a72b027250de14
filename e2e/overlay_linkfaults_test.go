package e2e

import (
	"cmp"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

// role is the place of a node in its cluster when a fault begins.
type role string

const (
	theLeader     role = "leader"
	aFollower     role = "follower"
	otherFollower role = "follower2"
	aWorker       role = "worker"
	otherWorker   role = "worker2"
	allOthers     role = "all"
)

func (r role) manages() bool { return r != aWorker && r != otherWorker }

// linkFault drops the packets that one role sends to a port of another.
type linkFault struct {
	from, to role
	both     bool   // also the other way round
	traffic  string // a key of lossPorts, or "" for all packets
	onlyNew  bool   // established TCP connections stay
}

func (f linkFault) String() string {
	way := map[bool]string{false: "to", true: "and"}[f.both]
	age := map[bool]string{true: "new-"}[f.onlyNew]
	return fmt.Sprintf("%s%s-%s-%s-%s", age, cmp.Or(f.traffic, "link"), f.from, way, f.to)
}

// ofHost reports whether the fault closes a host's port for all other nodes.
func (f linkFault) ofHost() bool { return f.from == allOthers || f.to == allOthers }

// allLinkFaults has each pair of roles and each host, with each port and direction.
func allLinkFaults() (all []linkFault) {
	ways := []linkFault{
		{from: aFollower, to: otherFollower}, {from: aFollower, to: otherFollower, both: true},
		{from: aWorker, to: otherWorker}, {from: aWorker, to: otherWorker, both: true},
	}
	for _, ends := range [][2]role{
		{aFollower, theLeader}, {aWorker, theLeader}, {aWorker, aFollower},
		{theLeader, allOthers}, {aFollower, allOthers}, {aWorker, allOthers},
	} {
		a, b := ends[0], ends[1]
		ways = append(ways, linkFault{from: a, to: b}, linkFault{from: b, to: a}, linkFault{from: a, to: b, both: true})
	}
	for _, f := range ways {
		add := func(traffic string, onlyNew bool) {
			all = append(all, linkFault{f.from, f.to, f.both, traffic, onlyNew})
		}
		if !f.ofHost() {
			add("", false)
		}
		if onlyToManagers := f.to.manages() && (!f.both || f.from.manages()); onlyToManagers {
			add("API", false)
			add("API", true)
		}
		add("gossip", false)
		add("gossip", true)
		add("VXLAN", false)
		add("WireGuard", false)
	}
	return all
}

// breakLink begins a fault. nodes has the node of each role.
func (c cluster) breakLink(f linkFault, nodes map[role]string) {
	c.t.Helper()
	if f.both && f.traffic == "" {
		c.succeeds(c.CutPair(nodes[f.from], nodes[f.to]))
		return
	}
	drop := "drop"
	if f.onlyNew {
		drop = fmt.Sprintf("tcp dport %d tcp flags & (syn | ack) == syn drop", lossPorts[f.traffic])
	} else if f.traffic != "" {
		drop = fmt.Sprintf("meta l4proto { tcp, udp } th dport %d drop", lossPorts[f.traffic])
	}
	block := func(from, to role) {
		switch {
		case to == allOthers:
			c.addRule(nodes[from], "out", drop)
		case from == allOthers:
			c.addRule(nodes[to], "in", drop)
		default:
			c.addRule(nodes[to], "in", fmt.Sprintf("ip saddr %s %s", lab.Addr(nodes[from]), drop))
		}
	}
	block(f.from, f.to)
	if f.both {
		block(f.to, f.from)
	}
}

// addRule filters the packets that enter or leave a node. way is a key of lossHooks.
func (c cluster) addRule(node, way, rule string) {
	c.t.Helper()
	c.sh(node, fmt.Sprintf("echo 'table inet fault { chain way_%s { type filter hook %s eth0 %s; }; }' | nft -f -",
		way, lossHooks[way], rule))
}

// pinSession moves a worker's session to a manager. Agents choose at random, so a test could otherwise pass by luck.
func (c cluster) pinSession(worker, manager string) {
	c.t.Helper()
	c.sh(worker, fmt.Sprintf("echo 'table inet pin { chain others { type filter hook output priority 0; "+
		"ip daddr != %s tcp dport 4747 reject with tcp reset; }; }' | nft -f -", lab.Addr(manager)))
	id := strings.TrimSpace(c.must(manager, "node", "inspect", "--format", "{{.ID}}", manager))
	c.awaitOutput(manager, "swarmnet node inspect --format '{{.Status.Manager}}' "+worker, id)
	c.sh(worker, "nft delete table inet pin")
}

func TestE2ELabCutsAPair(t *testing.T) {
	t.Parallel()
	c := hosts(t, 3)
	c.start("n2", "whoami", "--port", "9090")
	ask := "swarmnet probe ask --timeout 500ms " + web80("n2", 9090)
	types := func(line, want string) {
		t.Helper()
		out, _ := exec.Command(binary, strings.Fields("lab --name "+c.Name+" "+line)...).CombinedOutput()
		if !regexp.MustCompile(want).Match(out) {
			t.Errorf("%s prints %q, want %s", line, out, want)
		}
	}
	types("cut n1 n1", "named twice")
	types("cut n1 n9", "no node n9")
	types("cut n1 n2 n3", "at most two nodes")
	for _, heal := range []string{"heal n2 n1", "heal n2", "heal"} {
		types("cut n1 n2", "^$")
		types("status", `n1 .* cut from n2 .*\nn2 .* cut from n1 .*\nn3 .* up `)
		c.awaitScript(script{node: "n3", text: ask, lacks: `"err"`})
		c.sh("n1", ask, `"err"`)
		types(heal, "^$")
		c.awaitScript(script{node: "n1", text: ask, lacks: `"err"`})
	}
}
