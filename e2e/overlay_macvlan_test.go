package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

func TestE2EMacvlan(t *testing.T) {
	long(t)
	t.Parallel()
	c := hosts(t, 1)
	create := func(name, parent string, more ...string) []string {
		return append(append([]string{"network", "create", "-d", "macvlan", "--opt", "parent=" + parent}, more...), name)
	}
	host := decode[probe.Stack](t, c.must("n1", "probe", "stack"))
	parent, mac := "", ""
	for _, i := range host.Interfaces {
		if slices.ContainsFunc(i.Addrs, func(a string) bool { return strings.HasPrefix(a, lab.Addr("n1").String()+"/") }) {
			parent, mac = i.Name, i.MAC
		}
	}
	c.refused("n1", 1, []string{"nosuch0"}, create("m", "nosuch0", "--subnet", "192.0.2.0/24")...)
	c.refused("n1", 1, []string{"parent"}, "network", "create", "-d", "macvlan", "--subnet", "192.0.2.0/24", "m")
	c.refused("n1", 1, []string{"--subnet"}, create("m", parent)...)
	c.refused("n1", 1, []string{"macvlan_mode", "vepa"}, create("m", parent, "--subnet", "192.0.2.0/24", "--opt", "macvlan_mode=mesh")...)
	for _, mode := range []string{"bridge", "vepa", "private", "passthru"} {
		c.must("n1", create("m", parent, "--subnet", "192.0.2.0/24", "--ip-range", "192.0.2.128/25", "--opt", "macvlan_mode="+mode)...)
		c.refused("n1", 125, []string{"m", "publishes no ports"}, "run", "-d", "--network", "m", "-p", "8080:80", "--", "sleep", "1")
		if mode == "passthru" { // the sandbox would take over the node's only interface
			c.must("n1", "network", "rm", "m")
			continue
		}
		c.must("n1", "run", "-d", "--name", "web", "--network", "m", "--", "swarmnet", "whoami")
		addr := c.addr("web", "m")
		c.answers("http://" + addr)
		if slices.ContainsFunc(c.stack("web").Interfaces, func(i probe.Interface) bool { return i.MAC == mac }) {
			t.Errorf("%s: the sandbox has the host's Ethernet address %s", mode, mac)
		}
		if r := decode[[]probe.Reply](t, c.must("n1", "probe", "ask", "--timeout", "500ms", "http://"+addr))[0]; r.Err == "" {
			t.Errorf("%s: the parent's own host reaches it, which macvlan never allows", mode)
		}
		c.must("n1", "rm", "-f", "web")
		c.must("n1", "network", "rm", "m")
	}
}

func TestE2ERestartChecksFirst(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	ip := func(args string) {
		if r, err := c.Run(t.Context(), "n1", strings.Fields("ip link "+args)...); err != nil || r.Code != 0 {
			t.Fatalf("%+v %v", r, err)
		}
	}
	ip("add lan0 up type veth peer name lan1")
	ip("set lan1 up")
	c.must("n1", "network", "create", "-d", "macvlan", "--opt", "parent=lan0", "--subnet", "10.9.0.0/24", "lan")
	c.box("wired", "--network", "lan")
	c.box("owner")
	c.box("sharer", "--network", "container:owner")
	ip("delete lan0")
	c.must("n1", "rm", "-f", "owner")
	for name, why := range map[string]string{"wired": "lan0", "sharer": "gone"} {
		c.refused("n1", 1, []string{name, why}, "restart", "-t", "0", name)
		c.inside(name, "true")
	}
}
