package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// resolvesAt waits until a name server, asked from a node, returns one address over both UDP and TCP.
func (c cluster) resolvesAt(node, server, name, want string) {
	c.t.Helper()
	for _, tcp := range []string{"--tcp=false", "--tcp"} {
		labtest.Eventually(c.t, server+" to know "+name, func() error {
			got := decode[probe.Resolved](c.t, c.must(node, "probe", "dns", name, tcp, "--server", server+":53"))
			if !slices.Equal(got.Answers, []string{want}) {
				return fmt.Errorf("%s: %+v", tcp, got)
			}
			return nil
		})
	}
}

// resolvesIn waits until a sandbox of n1 resolves a name to one address, over both UDP and TCP.
func (c cluster) resolvesIn(box, name, want string) {
	c.t.Helper()
	for _, tcp := range []string{"--tcp=false", "--tcp"} {
		labtest.Eventually(c.t, box+" to resolve "+name, func() error {
			if got := c.resolve(box, name, tcp); !slices.Equal(got.Answers, []string{want}) {
				return fmt.Errorf("%s: %+v, want %s", tcp, got, want)
			}
			return nil
		})
	}
}

// A name server runs in a sandbox and is published, although the host has a stub resolver like systemd-resolved.
func TestE2ENameServerInASandbox(t *testing.T) {
	long(t)
	t.Parallel()
	testenv.NeedsPrograms(t, "nft")
	c := hosts(t, 1)
	sh := func(line string) string { t.Helper(); return c.must("n1", strings.Fields(line)...) }
	sh("run -d --name stub --network host -- swarmnet probe nameserver --listen 127.0.0.53:53 who.example=198.51.100.1")
	c.resolvesAt("n1", "127.0.0.53", "who.example", "198.51.100.1")
	sh("network create one")
	sh("run -d --name ns --network one -p 53:53 -p 53:53/udp -- swarmnet probe nameserver who.example=198.51.100.2")
	c.box("sidecar", "--network", "container:ns")
	c.box("other", "--network", "one")
	for _, change := range []string{"ps", "restart -t 0 ns", "restart -t 0 stub", "exec ns -- nft flush ruleset"} {
		sh(change)
		c.resolvesAt(lab.Outside, lab.Addr("n1").String(), "who.example", "198.51.100.2")
		c.resolvesAt("n1", "127.0.0.1", "who.example", "198.51.100.2")
		c.resolvesAt("n1", "127.0.0.53", "who.example", "198.51.100.1")
		c.resolvesIn("ns", "other", c.addr("other", "one"))
	}
	if r, _ := c.Run(t.Context(), "n1", "swarmnet", "doctor"); !strings.Contains(r.Stdout, "53/udp is not published on 127.0.0.53") {
		t.Errorf("doctor: %s", r.Stdout)
	}
	sh("stop -t 0 ns")
	c.resolvesIn("sidecar", "other", c.addr("other", "one"))
}

func TestE2EMusl(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, "musl-gcc")
	lookup := filepath.Join(t.TempDir(), "lookup")
	if out, err := exec.Command("musl-gcc", "-static", "-o", lookup, "testdata/lookup.c").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c := hosts(t, 1, "--dns", lab.Addr(lab.Outside).String())
	c.nameserver(lab.Outside, "nas.corp.example=198.51.100.7", "open.corp.example=198.51.100.8")
	c.must("n1", "network", "create", "one")
	c.must("n1", "network", "create", "--internal", "inner")
	c.box("open", "--network", "one", "--dns-search", "corp.example")
	c.box("shut", "--network", "inner")
	for _, x := range [][3]string{
		{"open", "nas", "198.51.100.7"}, {"open", "open", c.addr("open", "one")}, {"shut", "nas.corp.example", "unknown"},
	} {
		if got := c.inside(x[0], lookup, x[1]); got != x[2] {
			t.Errorf("%s in %s is %q, want %q", x[1], x[0], got, x[2])
		}
	}
}

// A sandbox that the first version has created resolves names after an upgrade, and after its own restart.
func TestE2EResolverAcrossVersions(t *testing.T) {
	slow(t)
	old := releasedProgram(t, "SWARMNET_LEVEL1")
	c := hosts(t, 1)
	c.stopDaemon("n1")
	c.succeeds(c.StartVersion(t.Context(), "n1", old))
	c.sh("n1", old+" network create one; "+old+" run -d --name a --network one -- sleep 1d")
	c.stopDaemon("n1")
	c.succeeds(c.StartVersion(t.Context(), "n1", binary))
	want := c.addr("a", "one")
	c.resolvesIn("a", "a", want)
	c.must("n1", "restart", "-t", "0", "a")
	c.resolvesIn("a", "a", want)
}

func TestE2EResolverSettings(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	c.must("n1", "run", "-d", "--name", "web", "--network", "host", "--dns", "192.0.2.53", "--", "swarmnet", "whoami")
	if got := c.inside("web", "grep", "nameserver", "/etc/resolv.conf"); got != "nameserver 192.0.2.53" {
		t.Errorf("on the host's stack: %q", got)
	}
	c.must("n1", "cluster", "init")
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "app")
	for _, network := range []string{"bridge", "app"} {
		c.box("on-"+network, "--network", network, "--add-host", "home:host-gateway")
		labtest.Eventually(t, "the host to answer", func() error {
			return answeredBy(c.inside("on-"+network, "swarmnet", "probe", "ask", "http://home"), 1)
		})
	}
	for _, flag := range []string{"--add-host=a\nb:192.0.2.1", "--dns-search=a\nb", "--dns-option=a\rb"} {
		c.refused("n1", 125, []string{"line break"}, "run", flag, "--", "true")
		flag = strings.Replace(flag, "add-host", "host", 1)
		c.refused("n1", 1, []string{"line break"}, "service", "create", "--name", "s", flag, "--", "true")
	}
}
