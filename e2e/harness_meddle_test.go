package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// With the arguments meddleArg KIND SEED|everywhere, the test binary damages the node that it runs on: in one
// namespace, which the seed selects, or in all.
const (
	meddleArg  = "meddle"
	everywhere = "everywhere"
)

// meddlers damage the network state of swarmnet in the calling namespace, as other programs might. rand selects the
// object.
var meddlers = map[string]func(*rand.Rand) error{
	"flush-tables": func(*rand.Rand) error { return flushTables() },
	"delete-link":  func(r *rand.Rand) error { return withSomeLink(r, netlink.LinkDel) },
	"link-down":    func(r *rand.Rand) error { return withSomeLink(r, netlink.LinkSetDown) },
	"link-mtu": func(r *rand.Rand) error {
		return withSomeLink(r, func(l netlink.Link) error { return netlink.LinkSetMTU(l, 1280) })
	},
	"flush-addresses":  func(r *rand.Rand) error { return withSomeLink(r, flushAddrs) },
	"flush-neighbours": func(*rand.Rand) error { return flushNeighs() },
	"flush-routes":     func(*rand.Rand) error { return flushRoutes() },
	"delete-rules":     func(*rand.Rand) error { return deleteRules() },
	"sysctl":           func(*rand.Rand) error { return stopForwarding() },
	"all":              func(*rand.Rand) error { return errors.Join(flushTables(), flushRoutes(), flushNeighs(), deleteRules()) },
}

// meddleMain is the main function of a process that damages its node. It prints its changes.
func meddleMain(args []string) int {
	var r *rand.Rand
	seed, err := strconv.ParseUint(args[1], 10, 64)
	if err == nil {
		r = rand.New(rand.NewPCG(seed, 4))
	}
	if err == nil || args[1] == everywhere {
		err = meddle(args[0], r)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// meddle causes damage in a random namespace with state of swarmnet: that of the host, the fabric or a sandbox. If r
// is nil, it does so in all of them.
func meddle(kind string, r *rand.Rand) error {
	const dir = "/run/swarmnet/netns"
	if kind == "unmount-fabric" {
		err := unix.Unmount(filepath.Join(dir, "fabric"), unix.MNT_DETACH)
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) {
			return nil // an earlier damage has not been repaired yet
		}
		return err
	}
	do := meddlers[kind]
	if do == nil {
		do = ipvsMeddlers[kind]
	}
	if do == nil {
		return fmt.Errorf("no such damage: %s", kind)
	}
	places := []string{"", filepath.Join(dir, "fabric"), filepath.Join(dir, "fabric")}
	if boxes, err := filepath.Glob(filepath.Join(dir, "sb-*")); err == nil {
		places = append(places, boxes...)
	}
	if r != nil {
		i := r.IntN(len(places))
		places = places[i : i+1]
	}
	var errs []error
	for _, place := range places {
		err := netns.Do(place, func() error { return do(r) })
		fmt.Printf("%s in %q\n", kind, place)
		if !errors.Is(err, os.ErrNotExist) { // the sandbox ended in the meantime
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// withSomeLink calls do with a random link of swarmnet in the namespace, if there is any.
func withSomeLink(r *rand.Rand, do func(netlink.Link) error) error {
	all, err := netlink.LinkList()
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(l netlink.Link) bool {
		name := l.Attrs().Name
		return name != "uplink" && !strings.HasPrefix(name, "br-") && !strings.HasPrefix(name, "vx-") && !strings.HasPrefix(l.Attrs().Alias, "swarmnet ")
	})
	if len(all) == 0 {
		return nil
	}
	l := all[r.IntN(len(all))]
	fmt.Printf("%s: ", l.Attrs().Name)
	return gone(do(l))
}

// gone ignores errors about objects that were removed in the meantime.
func gone(err error) error {
	if errors.Is(err, unix.ENODEV) || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EADDRNOTAVAIL) {
		return nil
	}
	return err
}

func flushTables() error {
	c, err := nftables.New()
	if err != nil {
		return err
	}
	c.FlushRuleset()
	return c.Flush()
}

func flushAddrs(l netlink.Link) error {
	list, err := netlink.AddrList(l, netlink.FAMILY_ALL)
	for _, a := range list {
		err = errors.Join(err, gone(netlink.AddrDel(l, &a)))
	}
	return err
}

func flushRoutes() error {
	list, err := netlink.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Table: unix.RT_TABLE_UNSPEC, Protocol: nl.RouteProtocol}, netlink.RT_FILTER_TABLE|netlink.RT_FILTER_PROTOCOL)
	for _, r := range list {
		err = errors.Join(err, gone(netlink.RouteDel(&r)))
	}
	return err
}

func flushNeighs() error {
	links, err := netlink.LinkList()
	for _, l := range links {
		for _, family := range []int{unix.AF_INET, unix.AF_BRIDGE} {
			list, lerr := netlink.NeighList(l.Attrs().Index, family)
			err = errors.Join(err, gone(lerr))
			for _, n := range list {
				if n.State&(unix.NUD_PERMANENT|unix.NUD_NOARP) == 0 || !strings.HasPrefix(n.HardwareAddr.String(), "02:42:") || n.HardwareAddr.String() == l.Attrs().HardwareAddr.String() {
					continue
				}
				if family == unix.AF_BRIDGE && n.Flags&unix.NTF_SELF == 0 {
					n.Flags |= unix.NTF_MASTER
				}
				err = errors.Join(err, gone(netlink.NeighDel(&n)))
			}
		}
	}
	return err
}

func deleteRules() error {
	list, err := netlink.RuleList(unix.AF_INET)
	for _, r := range list {
		if r.Protocol == nl.RouteProtocol {
			err = errors.Join(err, gone(netlink.RuleDel(&r)))
		}
	}
	return err
}

// stopForwarding turns ip_forward on first, because only a change of it reaches the interfaces.
func stopForwarding() error {
	const path = "/proc/sys/net/ipv4/ip_forward"
	return errors.Join(os.WriteFile(path, []byte("1"), 0), os.WriteFile(path, []byte("0"), 0))
}
