package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

func TestE2ESandboxNames(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	c.must("n1", "network", "create", "one")
	c.box("asker", "--network", "one")
	c.box("db", "--network", "one,alias=store")
	want := c.addr("db", "one")
	id := c.must("n1", "ps", "-q", "--filter", "name=db")
	for _, name := range []string{"db", "DB", "Store", "store", id, strings.ToUpper(id)} {
		c.names("asker", name, want)
	}
}

// TestE2ENoNamesOnDefaultBridge shows that sandboxes on the default bridge resolve only their own names and names
// outside.
func TestE2ENoNamesOnDefaultBridge(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1, "--dns", lab.Addr(lab.Outside).String())
	upstream := c.nameserver(lab.Outside, "far.example=198.51.100.7")
	c.box("x")
	c.box("y", "--hostname", "host-y")
	id := c.must("n1", "ps", "-q", "--filter", "name=y")
	for _, name := range []string{"y", "y.bridge", id} {
		c.names("x", name)
	}
	c.names("x", "far.example", "198.51.100.7")
	addr := strings.Split(c.addr("y", "bridge"), ".")
	slices.Reverse(addr)
	reverse := strings.Join(addr, ".") + ".in-addr.arpa"
	if r := c.resolve("x", reverse, "--type", "PTR"); len(r.Answers) > 0 || len(upstream.asked(reverse+".")) == 0 {
		t.Errorf("PTR of another member: %+v, want it forwarded", r)
	}
	if got := c.inside("y", "getent", "hosts", "host-y"); !strings.HasPrefix(got, c.addr("y", "bridge")) {
		t.Errorf("its own name is %q", got)
	}
	// A user-defined network next to the default bridge has names, whichever of the two was connected first.
	c.must("n1", "network", "create", "--subnet", "10.9.0.0/24", "one")
	c.must("n1", "network", "connect", "one", "x")
	c.must("n1", "network", "connect", "one", "y")
	c.names("x", "y", c.addr("y", "one"))
}

func TestE2ENamesNeedASharedNetwork(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	c.must("n1", "network", "create", "one")
	c.must("n1", "network", "create", "two")
	c.box("a", "--network", "one")
	c.box("b", "--network", "two,alias=nick")
	c.box("both", "--network", "one,alias=left", "--network", "two,alias=nick")
	c.names("a", "b")
	c.names("a", "nick") // an alias on the other network
	c.names("a", "left", c.addr("both", "one"))
	c.names("b", "left")
	nicks := []string{c.addr("b", "two"), c.addr("both", "two")}
	slices.Sort(nicks)
	c.names("b", "nick", nicks...)
	c.names("both", "b", c.addr("b", "two"))
}

func TestE2EQualifiedNames(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	c.must("n1", "network", "create", "--subnet", "10.9.1.0/24", "aaa")
	c.must("n1", "network", "create", "--subnet", "10.9.2.0/24", "bbb")
	c.box("asker", "--network", "aaa", "--network", "bbb")
	c.box("db", "--network", "aaa", "--network", "bbb")
	c.names("asker", "db.aaa", c.addr("db", "aaa"))
	c.names("asker", "db.bbb", c.addr("db", "bbb"))
	c.names("asker", "db", c.addr("db", "aaa")) // the network that sorts first by name
}

func TestE2EOverlayNamesFirst(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	c.must("n1", "cluster", "init")
	c.must("n1", "network", "create", "--subnet", "10.9.1.0/24", "aaa")
	c.must("n1", "network", "create", "--subnet", "10.9.2.0/24", "bbb")
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "zzz")
	for _, n := range []string{"asker", "db"} {
		c.box(n, "--network", "name=aaa,gw-priority=-1", "--network", "bbb", "--network", "zzz")
	}
	c.names("asker", "db", c.addr("db", "zzz"))
	c.must("n1", "network", "disconnect", "zzz", "asker")
	c.names("asker", "db", c.addr("db", "bbb")) // aaa sorts first by name, but has a lower priority
	c.names("asker", "db.aaa", c.addr("db", "aaa"))
}

func TestE2EOtherRecordTypes(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	upstream := c.nameserver(lab.Outside, "db=192.0.2.77")
	c.must("n1", "network", "create", "one")
	c.box("asker", "--network", "one", "--dns", lab.Addr(lab.Outside).String())
	c.box("db", "--network", "one")
	for _, qtype := range []string{"AAAA", "MX", "TXT"} {
		if r := c.resolve("asker", "db", "--type", qtype); r.Rcode != "NOERROR" || len(r.Answers) > 0 || r.Err != "" {
			t.Errorf("%s of a known name: %+v, want NOERROR and nothing", qtype, r)
		}
	}
	if asked := upstream.asked("db."); len(asked) > 0 {
		t.Errorf("a known name was forwarded: %+v", asked)
	}
}

func TestE2EReverseRecords(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	upstream := c.nameserver(lab.Outside)
	c.must("n1", "network", "create", "--subnet", "10.9.0.0/24", "one")
	c.box("asker", "--network", "one", "--dns", lab.Addr(lab.Outside).String())
	c.box("db", "--network", "one", "--ip", "10.9.0.77")
	if r := c.resolve("asker", "77.0.9.10.in-addr.arpa", "--type", "PTR"); !slices.Equal(r.Answers, []string{"db.one."}) {
		t.Errorf("PTR of a member: %+v, want db.one.", r)
	}
	c.resolve("asker", "1.2.3.4.in-addr.arpa", "--type", "PTR")
	if len(upstream.asked("1.2.3.4.in-addr.arpa.")) == 0 {
		t.Error("PTR of another address was not forwarded")
	}
	if len(upstream.asked("77.0.9.10.in-addr.arpa.")) > 0 {
		t.Error("PTR of a member was forwarded")
	}
}

func TestE2EUpstreams(t *testing.T) {
	t.Parallel()
	c := hosts(t, 2)
	var many []string
	for i := range 100 {
		many = append(many, fmt.Sprintf("many.example=198.51.100.%d", i+1))
	}
	good := c.nameserver(lab.Outside, append(many, "far.example=198.51.100.7", "half.example=198.51.100.8")...)
	c.nameserver("n2", "half.example=SERVFAIL", "far.example=REFUSED", "broken.example=SERVFAIL")
	c.box("one", "--dns", lab.Addr(lab.Outside).String())
	c.names("one", "far.example", "198.51.100.7")
	r := c.resolve("one", "none.example")
	if r.Rcode != "NXDOMAIN" || !slices.Contains(r.Authority, "SOA") {
		t.Errorf("an unknown name: %+v, want NXDOMAIN and its SOA", r)
	}
	if r := c.resolve("one", "many.example"); !r.Truncated {
		t.Errorf("a large answer over plain UDP: %d of 100, truncated %v", len(r.Answers), r.Truncated)
	}
	for _, flags := range [][]string{{"--tcp"}, {"--edns", "4096"}} {
		if r := c.resolve("one", "many.example", flags...); r.Truncated || len(r.Answers) != 100 {
			t.Errorf("a large answer with %v: %d of 100, truncated %v", flags, len(r.Answers), r.Truncated)
		}
	}
	// If the first upstream answers SERVFAIL or REFUSED, or does not answer, the next one is queried.
	c.box("two", "--dns", lab.Addr("n2").String(), "--dns", lab.Addr(lab.Outside).String())
	c.names("two", "half.example", "198.51.100.8")
	c.names("two", "far.example", "198.51.100.7")
	c.box("silent", "--dns", "192.0.2.200", "--dns", lab.Addr(lab.Outside).String())
	for range 3 {
		if r := c.resolve("silent", "far.example"); !slices.Equal(r.Answers, []string{"198.51.100.7"}) {
			t.Errorf("with a silent upstream: %+v", r)
		}
	}
	c.box("none", "--dns", lab.Addr("n2").String())
	if r := c.resolve("none", "broken.example"); r.Rcode != "SERVFAIL" {
		t.Errorf("no upstream left: %+v, want SERVFAIL", r)
	}
	if len(good.asked("far.example.")) == 0 {
		t.Error("the upstream was never asked")
	}
}

func TestE2EInternalNetworkQueriesNoUpstream(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1, "--dns", lab.Addr(lab.Outside).String())
	upstream := c.nameserver(lab.Outside, "far.example=198.51.100.7")
	c.must("n1", "network", "create", "--internal", "--subnet", "10.9.0.0/24", "inner")
	c.must("n1", "network", "create", "outer")
	c.box("a", "--network", "inner")
	if c.gateway("a") != "" {
		t.Errorf("an internal network has the default route %s", c.gateway("a"))
	}
	if r := c.resolve("a", "far.example"); r.Rcode != "NXDOMAIN" {
		t.Errorf("inside alone: %+v, want NXDOMAIN", r)
	}
	if asked := upstream.asked("far.example."); len(asked) > 0 {
		t.Errorf("the name leaked: %+v", asked)
	}
	c.must("n1", "network", "connect", "outer", "a")
	c.names("a", "far.example", "198.51.100.7")
	c.must("n1", "network", "disconnect", "outer", "a")
	if r := c.resolve("a", "far2.example"); r.Rcode != "NXDOMAIN" || len(upstream.asked("far2.example.")) > 0 {
		t.Errorf("inside alone again: %+v", r)
	}
	// A name server in a sandbox can be an upstream.
	c.must("n1", "run", "-d", "--name", "ns", "--network", "inner", "--ip", "10.9.0.53", "--", "swarmnet", "probe", "nameserver", "--listen", "10.9.0.53:53", "near.example=198.51.100.9")
	c.box("b", "--network", "inner", "--dns", "10.9.0.53")
	labtest.Eventually(t, "the name server inside to answer", func() error {
		if r := c.resolve("b", "near.example"); !slices.Equal(r.Answers, []string{"198.51.100.9"}) {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}

func TestE2EResolverFiles(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1, "--dns", lab.Addr(lab.Outside).String())
	upstream := c.nameserver(lab.Outside, "www.corp.example=198.51.100.7", "far.example=198.51.100.8")
	c.must("n1", "network", "create", "one")
	c.box("a", "--network", "one", "--dns-search", "corp.example", "--dns-option", "ndots:2", "--add-host", "db:192.0.2.99", "--hostname", "host-a")
	resolv := c.inside("a", "cat", "/etc/resolv.conf")
	for _, want := range []string{"search corp.example", "ndots:2", "nameserver 127.0.0.11"} {
		if !strings.Contains(resolv, want) {
			t.Errorf("resolv.conf %q lacks %q", resolv, want)
		}
	}
	if hosts := c.inside("a", "cat", "/etc/hosts"); !strings.Contains(hosts, "db") || !strings.Contains(hosts, "192.0.2.99") || !strings.Contains(hosts, "host-a") {
		t.Errorf("hosts %q", hosts)
	}
	if got := c.inside("a", "cat", "/etc/hostname") + c.inside("a", "uname", "-n"); got != "host-ahost-a" {
		t.Errorf("hostname %q", got)
	}
	// The search domain and the daemon's default name server take effect.
	c.must("n1", "run", "-d", "--name", "prober", "--network", "one", "--dns-search", "corp.example", "--", "swarmnet", "probe", "serve")
	url := "http://" + c.addr("prober", "one") + "/lookup?name=www"
	labtest.Eventually(t, "www to be found by the search domain", func() error {
		l := decode[probe.Looked](t, c.inside("a", "swarmnet", "probe", "get", url))
		if !slices.Equal(l.Addrs, []string{"198.51.100.7"}) {
			return fmt.Errorf("%+v", l)
		}
		return nil
	})
	c.names("a", "far.example", "198.51.100.8")
	if len(upstream.asked("far.example.")) == 0 {
		t.Error("the daemon's default name server was not asked")
	}
	// Changes that users make to the file are kept.
	c.inside("a", "sh", "-c", "echo '# mine' >> /etc/resolv.conf")
	c.must("n1", "network", "create", "two")
	c.must("n1", "network", "connect", "two", "a")
	if got := c.inside("a", "cat", "/etc/resolv.conf"); !strings.Contains(got, "# mine") {
		t.Errorf("an edited resolv.conf is now %q", got)
	}
}

// TestE2EQueryStorm has one sandbox send more queries than its limit, for names that no server answers. The excess is
// refused and counted, while queries of another sandbox are answered.
func TestE2EQueryStorm(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	c.must("n1", "network", "create", "one")
	c.box("calm", "--network", "one")
	c.must("n1", "run", "-d", "--name", "stormy", "--network", "one", "--dns", "192.0.2.200", "--", "sleep", "100000")
	storm := c.start("n1", "exec", "stormy", "--", "swarmnet", "probe", "storm", "--count", "1200", "--quiet", "2s", "silent.example")
	for ended := false; !ended; {
		c.names("calm", "stormy", c.addr("stormy", "one"))
		select {
		case <-storm.done:
			ended = true
		default:
		}
	}
	codes := decode[map[string]int](t, storm.finish(t))
	refused := codes["REFUSED"]
	if refused == 0 || refused > 1200-1024 {
		t.Errorf("of 1200 at once the answers are %v, want 176 refused or, on a slow machine, fewer", codes)
	}
	got, _ := c.look("n1", "doctor")
	if !slices.ContainsFunc(got, func(v verdict) bool {
		return v.Check == "resolver" && strings.HasPrefix(v.Found, fmt.Sprintf("%d DNS queries of stormy were refused", refused))
	}) {
		t.Errorf("doctor says %+v", got)
	}
	c.names("stormy", "calm", c.addr("calm", "one"))
}

func (n *nameserver) Write(b []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.text += string(b)
	return len(b), nil
}

// asked returns the queries for a name so far. The server records each query before it answers, and the records
// arrive in order. So after one more query of the test itself has arrived, all earlier ones have too.
func (n *nameserver) asked(name string) []probe.Asked {
	n.c.t.Helper()
	n.told++
	last := fmt.Sprintf("last%d.example.", n.told)
	n.c.must(n.node, "probe", "dns", "--server", "127.0.0.1:53", last)
	var got []probe.Asked
	labtest.Eventually(n.c.t, "what "+n.node+" was asked to be told", func() error {
		got = n.noted()
		if !slices.ContainsFunc(got, func(a probe.Asked) bool { return a.Name == last }) {
			return fmt.Errorf("%d questions are told", len(got))
		}
		return nil
	})
	return slices.DeleteFunc(got, func(a probe.Asked) bool { return a.Name != name })
}

// noted returns the queries whose records have arrived completely.
func (n *nameserver) noted() []probe.Asked {
	n.mu.Lock()
	defer n.mu.Unlock()
	return lines[probe.Asked](n.c.t, whole(n.text))
}
