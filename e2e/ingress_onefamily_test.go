package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// servedBy waits until the whoami server with a hostname answers the host outside at a port, over TCP and UDP.
func (c policyLab) servedBy(hostname string, addr netip.Addr, port uint16) {
	c.t.Helper()
	labtest.Eventually(c.t, hostname+" to answer", func() error {
		for _, r := range c.replies(policyClient{node: lab.Outside}, askTimeout, []string{at6(addr, port)}) {
			if r.Err != "" || r.Answer.Hostname != hostname {
				return fmt.Errorf("%+v", r)
			}
		}
		return nil
	})
}

// publishAt returns the flags that publish a port of a whoami server at an address.
func publishAt(ip, mode string, port uint16) string {
	flag := fmt.Sprintf("-p ip=%s,mode=%s,published=%d,target=80", ip, mode, port)
	return flag + " " + flag + ",protocol=udp "
}

// A port on 0.0.0.0 or [::] is open to that family alone. The other is free for another container, a service or a
// program of the host.
func TestE2EPortOfOneFamily(t *testing.T) {
	t.Parallel()
	c := newPolicyLab(t)
	outside, four, six := policyClient{node: lab.Outside}, lab.Addr("n1"), lab.Addr6("n1")
	run := func(name, flags string) {
		t.Helper()
		c.do("run -d --network app --name " + name + " --hostname " + name + " " + flags + " -- swarmnet whoami")
	}
	service := func(name, flags string) {
		t.Helper()
		c.service(name, "--network app --hostname "+name+" "+flags)
	}

	run("four", "-p 0.0.0.0:8001:80 -p 0.0.0.0:8001:80/udp")
	run("six", "-p [::]:8002:80 -p [::]:8002:80/udp")
	c.servedBy("four", four, 8001)
	c.servedBy("six", six, 8002)
	c.denied(outside, at6(six, 8001), at6(four, 8002))
	c.denied(policyClient{"n1", "four"}, at6(six, 8001), at6(four, 8002))
	c.denied(policyClient{node: "n1"}, "[::1]:8001", "127.0.0.1:8002")
	c.scriptSays("n1", "swarmnet port four 80 | xargs; swarmnet port six 80 | xargs", "0.0.0.0:8001\n[::]:8002\n")
	c.refused("n1", 125, []string{"taken by container four"}, "run", "-p", "8001:80", "--", "true")
	run("twin", "-p [::]:8001:80 -p [::]:8001:80/udp")
	c.servedBy("twin", six, 8001)
	c.servedBy("four", four, 8001)
	c.start("n1", "probe", "nameserver", "--listen", at6(four, 8002), "who.example=198.51.100.1")
	c.resolvesOnPort(at6(four, 8002))

	service("mesh4", policyOnWorker+publishAt("0.0.0.0", "ingress", 8003))
	service("host6", "--constraint node.hostname==n1 "+publishAt("::", "host", 8004))
	c.servedBy("mesh4", four, 8003)
	c.servedBy("host6", six, 8004)
	c.denied(outside, at6(six, 8003), at6(lab.Addr6("n2"), 8003), at6(four, 8004))
	service("mesh6", policyOnWorker+publishAt("::", "ingress", 8003))
	service("host4", "--constraint node.hostname==n1 "+publishAt("0.0.0.0", "host", 8004))
	c.servedBy("mesh6", six, 8003)
	c.servedBy("host4", four, 8004)
	c.servedBy("mesh4", four, 8003)
	c.sh("n1", "swarmnet service ls", "0.0.0.0:8003->80/tcp", "[::]:8003->80/tcp", "[::]:8004->80/tcp (host)")

	c.do("service rm mesh6")
	c.do("service update mesh4 --publish-rm 80 --publish-rm 80/udp " +
		strings.ReplaceAll(publishAt("::", "ingress", 8003), "-p ", "--publish-add "))
	c.servedBy("mesh4", six, 8003)
	c.reachesNone(outside, at6(four, 8003))
	c.agree("n1", "n2")

	c.do("network create -d overlay only4")
	c.says("n1", "service create --network only4 -p ip=::,target=80 -- true", 1, "network only4 has no IPv6")
	c.says("n1", "run --rm -p '[::]:8005:80' -- true", 0, "port 8005:80/tcp (host) on :: stays closed")
}

// resolvesOnPort waits until the name server at HOST:PORT answers the host outside, over UDP and TCP.
func (c policyLab) resolvesOnPort(server string) {
	c.t.Helper()
	for _, transport := range []string{"", "--tcp"} {
		c.scriptSays(lab.Outside, "swarmnet probe dns who.example --server "+server+" "+transport, "198.51.100.1")
	}
}
