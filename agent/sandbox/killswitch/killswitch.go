// Package killswitch keeps the traffic of sidecars in the tunnel of their owner. A tunnel's routes vanish with its process,
// sooner than a daemon could stop the sidecars, and the default route of the sandbox would then take over. The package
// also tells the resolver which sandboxes have a tunnel, with or without sidecars.
package killswitch

import (
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// far has an address of each family that stands for the Internet. Only its route is looked up.
var far = []netip.Addr{netip.MustParseAddr("198.19.255.254"), netip.MustParseAddr("2001:2::fffe")}

// Arm examines the namespace at path, whose ordinary interfaces are ours. closed means that none of them has a route to
// the Internet, and device that the workload has brought up another. If a tunnel has the default route, Arm keeps
// packets and DNS queries from bypassing it.
func Arm(path string, ours []string) (closed, device bool, err error) {
	c, err := nl.Open(path)
	if err != nil {
		return false, false, err
	}
	defer c.Close()
	links, err := c.Links()
	if err != nil {
		return false, false, err
	}
	isTunnel := func(l nl.Link) bool { return l.Up && l.Name != "lo" && !slices.Contains(ours, l.Name) }
	closed = true
	diverted := false
	for _, addr := range far {
		switch dev, _, err := c.RouteTo(addr, netip.Addr{}, ""); {
		case meansNoRoute(err):
		case err != nil:
			return false, false, err
		case slices.Contains(ours, dev):
			closed = false
		default:
			diverted = true
		}
	}
	if closed || diverted {
		err = errors.Join(c.SealTunnels(), mark(path))
	}
	return closed, slices.ContainsFunc(links, isTunnel), err
}

// meansNoRoute covers missing routes, the types unreachable, prohibit and blackhole, and kernels without IPv6.
func meansNoRoute(err error) bool {
	all := []error{unix.ENETUNREACH, unix.EHOSTUNREACH, unix.EACCES, unix.EINVAL, unix.EOPNOTSUPP, unix.EAFNOSUPPORT}
	return slices.ContainsFunc(all, func(e error) bool { return errors.Is(err, e) })
}

// markFile is beside the namespace, so that it outlasts the tunnel and the daemon.
func markFile(path string) string {
	return filepath.Join(filepath.Dir(path), "armed-"+filepath.Base(path))
}

func mark(path string) error { return os.WriteFile(markFile(path), nil, 0o600) }

// Armed reports whether the DNS queries of a namespace must not leave from the host.
func Armed(path string) bool {
	_, err := os.Stat(markFile(path))
	return !errors.Is(err, fs.ErrNotExist)
}

// Forget removes the record of a namespace.
func Forget(path string) error { return os.RemoveAll(markFile(path)) }

// Device returns the interface by which a namespace reaches an address, or "". ok is false unless it is Armed.
func Device(path string, to netip.Addr) (name string, ok bool) {
	c, err := nl.Open(path)
	if err != nil {
		return "", false
	}
	defer c.Close()
	name, _, _ = c.RouteTo(to, netip.Addr{}, "")
	return name, Armed(path)
}

// Tunnel returns the device by which a namespace reaches the Internet, or "" if that is an ordinary interface.
func Tunnel(path string) string {
	name, _ := Device(path, far[0])
	if strings.HasPrefix(name, "eth") {
		return ""
	}
	return name
}
