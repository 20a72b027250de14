package sandbox

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// adoptedMetric is the metric of our default routes in an adopted namespace. It is above the kernel's defaults. So
// the routes of others are not replaced, take precedence, and can be added at any time.
const adoptedMetric = 2000

// Identify returns the name of the sandbox with the namespace at path, or an empty string. It returns an error if the
// path is no network namespace, or one that cannot be a sandbox.
func (s *Sandboxes) Identify(path string) (string, error) {
	switch {
	case !netns.Exists(path) || netns.Do(path, func() error { return nil }) != nil:
		return "", fmt.Errorf("the daemon finds no network namespace at %q", path)
	case netns.Same(path, cmp.Or(s.cfg.HostNS, "/proc/thread-self/ns/net")), netns.Same(path, s.cfg.FabricNS):
		return "", fmt.Errorf("%q is the network namespace of the host or its fabric: name a container's", path)
	}
	names, err := s.List()
	for _, name := range names {
		if netns.Same(path, s.Path(name)) {
			return name, nil
		}
	}
	return "", err
}

// Adopt mounts the namespace at path under the name of a sandbox.
func (s *Sandboxes) Adopt(name, path string) error {
	if has, err := s.Identify(path); err != nil || has == name {
		return err
	} else if has != "" {
		return fmt.Errorf("%q is the network namespace of container %s", path, has)
	}
	h, err := netns.Open(path)
	if err != nil {
		return err
	}
	defer h.Close()
	if err := s.forgetGiven(name); err != nil {
		return err
	}
	return netns.Restore(s.cfg.NetnsDir, prefix+name, h)
}

// Abandoned reports whether the maker of an adopted namespace no longer has it at path.
func (s *Sandboxes) Abandoned(name, path string) bool {
	return !netns.Exists(path) || netns.Exists(s.Path(name)) && !netns.Same(path, s.Path(name))
}

// AwaitNamespace blocks until there is a namespace at path, or until ctx ends.
func AwaitNamespace(ctx context.Context, path string) error { return netns.Await(ctx, path) }

// CheckFree returns an error if the namespace at path has an interface with this name.
func CheckFree(path, name string) error {
	in, err := nl.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	_, taken, err := in.Link(name)
	if taken {
		return errTaken(name)
	}
	return err
}

// HasOtherGateway reports whether the namespace at path has a default route through an interface that is not ours.
func HasOtherGateway(path string) bool {
	in, err := nl.Open(path)
	if err != nil {
		return false // the engine has not made it yet
	}
	defer in.Close()
	links, _ := in.Links()
	routes, _ := in.AllRoutes()
	return slices.ContainsFunc(routes, func(r nl.Route) bool {
		theirs := func(l nl.Link) bool { return l.Index == r.Index && !isOurs(l) }
		return r.Dst.Bits() == 0 && slices.ContainsFunc(links, theirs)
	})
}

func errTaken(name string) error {
	return fmt.Errorf("the namespace has an interface %s already: choose another name", name)
}

// HandOver connects an interface of an adopted sandbox to its network, and leaves it on the host under i.Name. The
// engine moves it into the sandbox, renames it and sets its addresses. With i.Closed, it gets no packets before Ensure.
func (s *Sandboxes) HandOver(ctx context.Context, sandbox string, i Interface) error {
	w, err := s.openAt(ctx, s.cfg.HostNS)
	if err != nil {
		return err
	}
	defer w.close()
	if w.fabric == nil {
		return fmt.Errorf("the fabric is not there yet")
	}
	w.adopted = true
	bridge, err := w.bridge(i.VNI)
	if err != nil {
		return err
	}
	_, port, err := w.connect(sandbox, i, nl.Link{}, nl.Link{})
	if err != nil {
		return err
	}
	port.Up = i.Closed // so that it stays down
	return w.ensurePort(i, port, bridge)
}

// openPort lets packets pass to an interface of HandOver, if that has connected it.
func (w *wiring) openPort(sandbox string, i Interface) error {
	if w.fabric == nil {
		return nil
	}
	port, ok, err := w.fabric.Link(portName(sandbox, i.VNI))
	if err != nil || !ok || port.Up || port.Master == 0 {
		return err
	}
	return w.fabric.SetUp(port.Index)
}

// TakeBack deletes an interface of HandOver if it is on the host.
func (s *Sandboxes) TakeBack(name string) error {
	host, err := nl.Open(s.cfg.HostNS)
	if err != nil {
		return err
	}
	defer host.Close()
	if l, _, err := host.Link(name); err != nil || !isOurs(l) {
		return err
	}
	return host.DelLink(name)
}

// belongs reports whether a link in an adopted namespace is the interface i. Its name tells nothing, because the engine
// may choose it. A link without an alias remains if a daemon ends while it creates the link.
func belongs(l nl.Link, sandbox string, i Interface) bool {
	return l.Alias == aliasIn(sandbox, i) || l.Alias == "" && l.Kind == "veth" && l.MAC == i.MAC && l.Name == i.Name
}

// withActualNames returns the interfaces of an adopted sandbox with the names of their links. A missing interface
// without a name gets the first free one.
func withActualNames(spec Spec, links []nl.Link) []Interface {
	out, taken := slices.Clone(spec.Interfaces), map[string]bool{"": true}
	for _, l := range links {
		taken[l.Name] = true
	}
	for k, i := range out {
		if at := slices.IndexFunc(links, func(l nl.Link) bool { return belongs(l, spec.Name, i) }); at >= 0 {
			out[k].Name = links[at].Name
		} else if i.Name == "" {
			for n := 0; taken[out[k].Name]; n++ {
				out[k].Name = "eth" + strconv.Itoa(n)
			}
		}
		taken[out[k].Name] = true
	}
	return out
}

// deleteRules removes our routing rules from a namespace that outlives its sandbox.
func deleteRules(in *nl.Conn) error {
	rules, err := in.Rules()
	for _, r := range rules {
		err = cmp.Or(err, in.DelRule(r))
	}
	return err
}

// interfaceSysctls returns the settings of an interface. In an adopted namespace they replace those of prepare. The
// kernel uses the higher rp_filter of all and the interface, and 2 is the loose mode.
func (w *wiring) interfaceSysctls(i Interface) [][2]string {
	v4, v6 := "net/ipv4/conf/"+i.Name, "net/ipv6/conf/"+i.Name
	var out [][2]string
	if w.adopted {
		out = [][2]string{{v4 + "/rp_filter", "2"}, {v6 + "/accept_dad", "0"}, {v6 + "/accept_ra", "0"}}
	}
	return append(out, [2]string{v6 + "/disable_ipv6", disableIPv6(i)})
}
