package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestContainersOfCNIToolAreMembers(t *testing.T) {
	longContainers(t)
	program := filepath.Join(os.Getenv("SWARMNET_CNI"), "cnitool")
	needContainers(t, "ip", program)
	t.Parallel()
	c := upForEngines(t)
	c.write("n2", "net.d/app.conflist", podmanNetwork)
	cnitool := func(verb string) string {
		return fmt.Sprintf(`NETCONFPATH=net.d CNI_PATH=%s CAP_ARGS='{"aliases":["pal"],"ips":["10.7.0.77/24"]}' `+
			"%s %s app /run/netns/a", filepath.Dir(ownPlugin(t)), program, verb)
	}
	c.do("n2", `mount -t tmpfs none /var/lib; ip netns add a
		setsid nsenter --net=/run/netns/a swarmnet whoami >/dev/null 2>&1 </dev/null &`)
	c.do("n2", cnitool("add"), "10.7.0.77/24")
	c.do("n2", cnitool("check"))
	c.named("10.7.0.77", "pal", "web")
	c.published("n1", 8080, 1)
	c.do("n2", cnitool("del"))
	c.nothingLeft()
}

func TestContainersOfNerdctlAreMembers(t *testing.T) {
	longContainers(t)
	program := os.Getenv("SWARMNET_NERDCTL")
	if program == "" {
		t.Skip("SWARMNET_NERDCTL is not set: make e2e SUITE=nerdctl builds the program")
	}
	needContainers(t, program)
	t.Parallel()
	c := upForEngines(t)
	c.write("n2", "net.d/app.conflist", podmanNetwork)
	plugins := filepath.Dir(ownPlugin(t))
	c.do("n2", "mount -t tmpfs none /var/lib; ln -s /usr/lib/cni/* "+plugins)
	c.ok(c.StartContainerd(t.Context(), "n2"))
	nerdctl := program + ` --address /run/containerd/containerd.sock --cgroup-manager cgroupfs ` +
		`--cni-netconfpath "$1/net.d" --cni-path ` + plugins + " "
	c.do("n2", "ctr images import "+whoamiArchive(t)) // `nerdctl load` needs a newer containerd
	c.do("n2", nerdctl+"run -d --pull never --name one --hostname one --network app --ip 10.7.0.77 -p 8085:80 "+
		"--dns 127.0.0.11 "+whoamiImage)
	c.do("n2", nerdctl+"exec one wget -qO- http://db", "10.7.0.77")
	c.named("10.7.0.77", "one", "web")
	c.published("n1", 8080, 1)
	c.do("n2", nerdctl+"stop one")
	c.nothingLeft()
	c.do("n2", nerdctl+"start one")
	c.published("n2", 8085, 1)
	c.do("n2", nerdctl+"rm -f one")
	c.nothingLeft()
}
