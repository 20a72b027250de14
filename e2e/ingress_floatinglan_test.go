package e2e

import (
	byteorder "encoding/binary"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// inSwitch calls a function in the namespace of the lab's switch br0, whose ports have the names of the nodes.
func (c cluster) inSwitch(do func() error) {
	c.t.Helper()
	err := netns.Do(fmt.Sprintf("/proc/%d/ns/net", c.SupervisorPID()), do)
	if errors.Is(err, unix.EPERM) {
		c.t.Skipf("this user cannot enter the lab's switch: %v", err)
	}
	c.succeeds(err)
}

func (c cluster) configureSwitch(script string) {
	c.t.Helper()
	c.inSwitch(func() error {
		if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

// createAddresses creates the addresses a1, a2, … on the workers.
func (c cluster) createAddresses(n int) {
	c.t.Helper()
	for i := 1; i <= n; i++ {
		c.must("n1", "address", "create", "--ip", fmt.Sprint("192.0.2.", 100+i), onWorkers, fmt.Sprint("a", i))
	}
}

// neverTook checks that the daemon of a node has not taken the address.
func (c cluster) neverTook(node string) {
	c.t.Helper()
	c.awaitMetrics([]string{node}, `floating_takeovers_total{address="front"} = 0`)
}

// withStandby returns a cluster in which n2 holds the address, and n3 has never held it.
func withStandby(t *testing.T) cluster {
	t.Helper()
	c := withFront(t, 1, 2, onWorkers, "--constraint", "node.hostname==n2")
	c.must("n1", "address", "update", "--constraint-rm", "node.hostname==n2", "front")
	c.watchFront().settlesOn("n2")
	return c
}

func TestE2EFloatingWithTwoLinksOnOneLAN(t *testing.T) {
	long(t)
	t.Parallel()
	c := withStandby(t)
	c.sh("n2", "ip link add eth1 link eth0 up type macvlan; ip address add 192.0.2.77/24 dev eth1")
	c.diagnoses("n3", 0, "floating ok n2 answers")
	c.must("n1", "address", "move", "front", "n3")
	c.must("n1", "address", "move", "front", "n2")
	c.answers(frontURLs()[0])
}

func TestE2EFloatingBehindARPSuppression(t *testing.T) {
	slow(t)
	c := withStandby(t)
	c.configureSwitch(fmt.Sprintf(`bridge link set dev n2 neigh_suppress on
		ip neighbour replace %s lladdr %s dev br0`, front4, c.macOf("n2")))
	c.succeeds(c.Stop("n2", true))
	c.awaitMetrics([]string{"n3"}, `gossip_members{state="dead"} = 1`)
	c.neverTook("n3")
	c.sh("n2", "ip address flush dev eth0") // the host is gone, but the switch keeps its port
	c.frontGoesTo("n3", "the end of the holder")
}

func TestE2EFloatingWhereProbesAreDropped(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "nft")
	c := withStandby(t)
	c.configureSwitch(`nft 'add table bridge lan; add chain bridge lan pass { type filter hook forward priority 0; }
		add rule bridge lan pass arp saddr ip 0.0.0.0 drop; add rule bridge lan pass ether type 0x88b5 drop
		add rule bridge lan pass icmpv6 type nd-neighbor-solicit ip6 daddr ff02::1 drop'`)
	c.frontReported("n2", "n3: its probes on eth0 do not reach the holder")
	c.neverTook("n3")
	c.succeeds(c.Kill("n2"))
	c.frontGoesTo("n3", "a power cut")
}

func TestE2EFloatingWithADeadPortOnASecondLAN(t *testing.T) {
	slow(t)
	c := managerWithWorkers(t, 2)
	c.sh(lab.Outside, "ip link add lan2 up type bridge; ip address add 198.51.100.1/24 dev lan2")
	for i, n := range []string{"n2", "n3"} { // tunnels are the cables
		const cable = "ip link add %s up type vxlan id %d dstport 8472 remote %s; "
		c.sh(lab.Outside, fmt.Sprintf(cable+"ip link set %[1]s master lan2", n, i+1, lab.Addr(n)))
		c.sh(n, fmt.Sprintf(cable+"ip address add 198.51.100.%d/24 dev eth1", "eth1", i+1, lab.Addr(lab.Outside), i+2))
	}
	c.sh("n1", `swarmnet service create --name web --publish 8080:80 -- swarmnet whoami
		swarmnet address create --ip 198.51.100.100 --constraint node.hostname==n2 front
		swarmnet address update --constraint-rm node.hostname==n2 front`)
	load := c.load(20, "http://198.51.100.100:8080")

	c.sh(lab.Outside, "ip link set n3 nomaster")
	c.frontReported("n2", "n3: its probes on eth1 do not reach the holder")
	c.succeeds(c.Stop("n2", true))
	c.awaitMetrics([]string{"n3"}, `gossip_members{state="dead"} = 1`)
	c.succeeds(c.Start(t.Context(), "n2"))
	c.awaitMetrics([]string{"n2"}, `floating_held{address="front"} = 1`, `agent_connected = 1`)
	c.sh(lab.Outside, "ip link set n3 master lan2")
	c.frontReported("n2", `"Problem":""`)
	c.awaitMetrics([]string{"n3"}, `gossip_members{state="dead"} = 0`)
	c.neverTook("n3")

	began := time.Now()
	c.sh(lab.Outside, "ip link set n2 nomaster")
	c.frontReported("n3", "")
	t.Logf("n3 has the address %.1f s after the holder's port died", time.Since(began).Seconds())
	c.awaitMetrics([]string{"n2"}, `floating_held{address="front"} = 0`)
	load.row(time.Now(), 5)
}

// countARP returns a function that ends the count. Its result has the most ARP frames in a second from each node.
func (c cluster) countARP() func() map[string]int {
	var fd int
	var ports []net.Interface
	c.inSwitch(func() (err error) {
		if ports, err = net.Interfaces(); err != nil {
			return err
		}
		all := byteorder.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL})
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, int(all))
		return err
	})
	c.t.Cleanup(func() { unix.Close(fd) })
	c.succeeds(errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 128<<20),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS_NEW, 1),
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1)))
	return func() map[string]int {
		most, recent := map[string]int{}, map[string][]uint64{}
		for frame, control := make([]byte, 14), make([]byte, 64); ; {
			_, _, _, from, err := unix.Recvmsg(fd, frame, control, unix.MSG_DONTWAIT)
			if err != nil {
				return most
			}
			stamp := control[unix.CmsgLen(0):]
			at := byteorder.NativeEndian.Uint64(stamp)*1e9 + byteorder.NativeEndian.Uint64(stamp[8:])
			for _, p := range ports {
				if p.Index == from.(*unix.SockaddrLinklayer).Ifindex && strings.HasPrefix(p.Name, "n") &&
					byteorder.BigEndian.Uint16(frame[12:]) == unix.ETH_P_ARP {
					old := func(t uint64) bool { return t+1e9 < at }
					recent[p.Name] = append(slices.DeleteFunc(recent[p.Name], old), at)
					most[p.Name] = max(most[p.Name], len(recent[p.Name]))
				}
			}
		}
	}
}

func TestE2EFloatingStaysBelowARPInspection(t *testing.T) {
	slow(t)
	c := managerWithWorkers(t, 2)
	count := c.countARP()
	c.createAddresses(8)
	c.must("n1", "node", "update", "--availability", "drain", "n3")
	const held = "ip address | grep -c 'metric 7777'"
	c.awaitOutput("n2", held, "8")
	c.must("n1", "node", "update", "--availability", "active", "n3")
	c.look("n3", "doctor")
	c.succeeds(c.Stop("n2", true))
	c.awaitMetrics([]string{"n3"}, `gossip_members{state="dead"} = 1`)
	c.succeeds(c.Start(t.Context(), "n2"))
	c.awaitMetrics([]string{"n2"}, `floating_held{address="a8"} = 1`, `agent_connected = 1`)
	c.awaitOutput("n2", held, "8")
	c.succeeds(c.Kill("n2"))
	began := time.Now()
	c.awaitOutput("n3", held, "8")
	most := count()
	t.Logf("8 addresses failed over in %.1f s; most ARP frames in a second: %v", time.Since(began).Seconds(), most)
	if most["n3"] == 0 || max(most["n1"], most["n2"], most["n3"]) > 15 {
		t.Error("want 1 to 15")
	}
}
