package lab

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Config is the configuration of a lab. The zero value of a field means its default.
type Config struct {
	Name     string // default "lab"
	Managers int    // default 3
	Workers  int
	// NoCluster boots the nodes without starting daemons.
	NoCluster bool
	// Containerd starts containerd whenever a node boots, and loads WhoamiImage. It needs root.
	Containerd bool
	// Disks gives each node a file system of its own, whose unsynced data Kill drops. It needs root.
	Disks bool
	// IPv6 adds IPv6 addresses to the underlay, and the cluster uses them. With IPv6Only, the underlay has no IPv4
	// addresses.
	Underlay
	// NAT lists the nodes behind 1:1 NAT, or has AllNodes. They have their PrivateAddr, and advertise their Addr.
	NAT      []string
	Balancer string // load balancer of every daemon
	// Homes are LANs of workers behind routers. With any, all networks are encrypted.
	Homes []Home
	// Cloud puts all nodes outside homes into a private network. Each has its CloudAddr as a /32, and its Addr by 1:1
	// NAT. They advertise the private address, unless NAT lists them or the lab has homes.
	Cloud bool
	// Line is the link of each home, and of each other worker.
	Line Line
	// UntrustedUnderlay leaves out --trusted-underlay, which the daemons otherwise get because Addr is a public address.
	UntrustedUnderlay bool
	// DaemonArgs are additional arguments of every daemon.
	DaemonArgs []string
	// InitArgs are additional arguments of `cluster init`.
	InitArgs []string
	// Binary is the swarmnet program for the nodes. The default is the running program.
	Binary string
	// Bound ends the lab together with the process that created it. This is for tests.
	Bound bool
	// Progress receives a description of each step. It may be nil.
	Progress func(string)
	// BootTimeout bounds each wait of Up: for a daemon to answer, and for all nodes to be ready. The default is 60 s.
	BootTimeout time.Duration
}

// Outside is the name of the host on the underlay that is not a member of the cluster.
const Outside = "outside"

const (
	maxNodes     = 250
	outsideIndex = 254
)

var validName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,31}$`)
})

func (c Config) withDefaults() (Config, error) {
	if c.Name == "" {
		c.Name = DefaultName
	}
	if !validName().MatchString(c.Name) {
		return c, fmt.Errorf("%q is not a name for a lab: expected up to 32 of a-z, 0-9, - and _", c.Name)
	}
	c.IPv6 = c.IPv6 || c.IPv6Only
	if err := c.checkNAT(); err != nil {
		return c, err
	}
	if err := c.Line.check(); err != nil {
		return c, err
	}
	c, err := c.withHomes()
	if err != nil {
		return c, err
	}
	if c.Managers == 0 {
		c.Managers = 3
	}
	if c.Cloud && len(c.Homes) > 0 && !c.NoCluster {
		c.NAT = c.outsideHomes()
	}
	switch {
	case c.Managers < 1 || c.Workers < 0:
		return c, errors.New("a lab needs at least one manager")
	case c.Managers+c.Workers > maxNodes:
		return c, fmt.Errorf("a lab of %d nodes does not fit its underlay: %d is the most", c.Managers+c.Workers, maxNodes)
	}
	if c.Containerd {
		if c.NoCluster {
			return c, errors.New("--containerd cannot be combined with --no-cluster, because daemons load the images")
		}
		if err := CanRunContainerd(); err != nil {
			return c, err
		}
	}
	if c.Disks {
		if err := CanHaveDisks(); err != nil {
			return c, err
		}
	}
	if c.Binary == "" {
		exe, err := os.Executable()
		if err != nil {
			return c, fmt.Errorf("cannot find the swarmnet program (%w): name it", err)
		}
		c.Binary = exe
	}
	abs, err := filepath.Abs(c.Binary)
	if err != nil {
		return c, err
	}
	c.Binary = abs
	if c.Progress == nil {
		c.Progress = func(string) {}
	}
	if c.BootTimeout == 0 {
		c.BootTimeout = time.Minute
	}
	return c, nil
}

// dirFor returns the directory of a lab. Its path is short because it contains unix sockets, and it is not below /run
// because nodes have their own /run.
func dirFor(name string) string { return dirPrefix() + name }

func dirPrefix() string {
	uid := ownerUID()
	if uid == 0 {
		return "/tmp/swarmnet-lab-"
	}
	return "/tmp/swarmnet-lab." + strconv.Itoa(uid) + "-"
}

// ownerEnv is the variable that has the uid of the lab's owner for the programs in a lab, where every user is root.
const ownerEnv = "SWARMNET_LAB_OWNER"

// ownerUID returns the user to whom the labs of this process belong.
func ownerUID() int {
	if uid, err := strconv.Atoi(os.Getenv(ownerEnv)); err == nil {
		return uid
	}
	return os.Getuid()
}

// nodeName returns the name of the node with a number.
func nodeName(index int) string {
	if index == outsideIndex {
		return Outside
	}
	return "n" + strconv.Itoa(index)
}

// nodeIndex returns the number of the node with a name.
func nodeIndex(name string) (int, error) {
	if name == Outside {
		return outsideIndex, nil
	}
	i, err := strconv.Atoi(strings.TrimPrefix(name, "n"))
	if err != nil || i < 1 || i > maxNodes || nodeName(i) != name {
		return 0, fmt.Errorf("%q is not a node of a lab: expected n1, n2, … or %s", name, Outside)
	}
	return i, nil
}

// Addr returns the IPv4 underlay address (RFC 5737, TEST-NET-1) of a node.
func Addr(node string) netip.Addr {
	i, err := nodeIndex(node)
	if err != nil {
		return netip.Addr{}
	}
	return netip.AddrFrom4([4]byte{192, 0, 2, byte(i)})
}

// Underlay has the address families of a lab's underlay. The default is only IPv4.
type Underlay struct{ IPv6, IPv6Only bool }

// Addr returns the underlay address of a node that the cluster uses.
func (u Underlay) Addr(node string) netip.Addr {
	if u.IPv6 {
		return Addr6(node)
	}
	return Addr(node)
}

// prefixes returns all underlay addresses of a node. The first one is used by the cluster.
func (u Underlay) prefixes(node string) []netip.Prefix {
	var out []netip.Prefix
	if u.IPv6 {
		out = append(out, netip.PrefixFrom(Addr6(node), 64))
	}
	if !u.IPv6Only {
		out = append(out, netip.PrefixFrom(Addr(node), 24))
	}
	return out
}

// Addr6 returns the IPv6 underlay address (RFC 3849) of a node.
func Addr6(node string) netip.Addr {
	i, err := nodeIndex(node)
	if err != nil {
		return netip.Addr{}
	}
	return netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 15: byte(i)})
}
