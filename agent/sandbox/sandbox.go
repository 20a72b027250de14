package sandbox

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/swarmnet/swarmnet/agent/sandbox/killswitch"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/model"
)

// Spec is the desired state of a sandbox.
type Spec struct {
	// Name is unique on the node and is part of the namespace's name. For a task it is the task's id.
	Name       string
	Interfaces []Interface
	// Adopted means that another program has made the namespace. Its interfaces, routes and settings are left alone.
	Adopted bool
	// Administered means that the workload may change its interfaces and routes, and that such changes stay. This holds
	// from then on, and for every adopted namespace.
	Administered bool
	// WithoutIPv6 means that the workload turns IPv6 off, which then stays so.
	WithoutIPv6 bool
}

// Interface is the interface of an endpoint in a sandbox.
type Interface struct {
	Name  string // in the sandbox: eth0, eth1, …
	MAC   model.MAC
	Addrs []netip.Prefix
	MTU   int // octets; 0 is only valid with Macvlan and means the parent's MTU
	// VNI is the network's VNI. The interface is connected to its bridge in the fabric.
	VNI model.VNI
	// OnLink are the network's other subnets, in which the interface has no address.
	OnLink []netip.Prefix
	// Multicast is set if the network carries multicast and broadcast between nodes.
	Multicast bool
	// Isolated isolates the port from other isolated ports of the bridge, so that members of the network cannot reach
	// each other.
	Isolated bool
	// Macvlan is set if the interface is on a network of the host. Then VNI and Isolated are not used.
	Macvlan Macvlan
	// Via are the gateways of the network, at most one of each family. If several interfaces have gateways, packets
	// with an address of this interface use these, regardless of the default routes. So connections survive if
	// another network is added or removed and the default routes change.
	Via []netip.Addr
	// Foreign means that another program creates the interface and everything of it except for the default routes.
	Foreign bool
	// DefaultVia are the gateways of the default routes, at most one of each family. Only one interface has them.
	DefaultVia []netip.Addr
	// Moving means that a container engine is moving the interface. It is neither changed nor removed.
	Moving bool
	// Closed means that the sandbox needs a filter first. Only HandOver uses it.
	Closed bool
}

// Macvlan has the parent device and the mode of a macvlan interface.
type Macvlan struct {
	// Parent is a device of the host. If PARENT.ID is missing, it is created as the VLAN ID of PARENT.
	Parent string
	// Mode is bridge (the default), vepa, private or passthru, as in ip-link(8). In passthru mode, the interface has
	// the parent's MAC address.
	Mode string
	// LAN means that the addresses move between hosts, so they are probed first and announced regularly. Parent may
	// then be a subnet, which stands for the host's device in it.
	LAN bool
}

// Config has the locations of the namespaces.
type Config struct {
	HostNS   string // path of the host's namespace; empty: the caller's
	NetnsDir string // directory of the sandboxes' namespaces
	FabricNS string // path of the fabric's namespace
	Logger   *slog.Logger
}

// Sandboxes creates and deletes sandboxes. Several goroutines may use it, but only one at a time for the same
// sandbox.
type Sandboxes struct {
	cfg     Config
	adopted sync.Map // names of the sandboxes with Spec.Adopted
	sysctls sync.Map // *nl.SysctlFiles by name, from Ensure until Delete
}

// New returns a Sandboxes. It changes nothing yet.
func New(cfg Config) *Sandboxes {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Sandboxes{cfg: cfg}
}

// prefix distinguishes sandboxes from the fabric and other files in the directory.
const prefix = "sb-"

// Path returns the path of a sandbox's namespace.
func (s *Sandboxes) Path(name string) string { return filepath.Join(s.cfg.NetnsDir, prefix+name) }

// There reports whether the sandbox's namespace exists under its name. intact is true if those settings are unchanged
// for which the kernel sends no events.
func (s *Sandboxes) There(name string) (there, intact bool) {
	h, err := netns.Open(s.Path(name))
	if err != nil {
		return false, false
	}
	defer h.Close()
	settings := silent
	if _, adopted := s.adopted.Load(name); adopted || s.readGiven(name) != nil {
		settings = conntrack
	}
	files, kept := s.sysctls.Load(name)
	if !kept {
		files = &nl.SysctlFiles{}
		defer files.(*nl.SysctlFiles).Close()
	}
	ok, err := files.(*nl.SysctlFiles).Are(h, settings)
	return true, ok && err == nil
}

// Restore gives the namespace of a running sandbox its name again. sock is a socket in it.
func (s *Sandboxes) Restore(ctx context.Context, name string, sock syscall.Conn) error {
	if err := checkName(name); err != nil {
		return err
	}
	plan.From(ctx).Add("netns %s", s.Path(name))
	h, err := netns.OfSocket(sock)
	if err != nil {
		return fmt.Errorf("sandbox %s: %w", name, err)
	}
	defer h.Close()
	return netns.Restore(s.cfg.NetnsDir, prefix+name, h)
}

// List returns the names of the sandboxes on this node.
func (s *Sandboxes) List() ([]string, error) {
	all, err := netns.List(s.cfg.NetnsDir)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, name := range all {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			out = append(out, rest)
		}
	}
	return out, nil
}

// Ensure creates a sandbox or updates an existing one to spec. Correct objects are not changed, so that connections
// survive.
func (s *Sandboxes) Ensure(ctx context.Context, spec Spec) error {
	if err := checkName(spec.Name); err != nil {
		return err
	}
	if spec.Adopted { // a new namespace could not replace a lost one
		s.adopted.Store(spec.Name, true)
	} else if there, err := s.ensureNamespace(ctx, spec.Name); err != nil || !there {
		return err
	}
	w, err := s.openAt(ctx, s.Path(spec.Name))
	if err != nil {
		return fmt.Errorf("sandbox %s: %w", spec.Name, err)
	}
	defer w.close()
	s.sysctls.LoadOrStore(spec.Name, &nl.SysctlFiles{})
	w.given = s.readGiven(spec.Name)
	if w.given == nil && (spec.Administered || spec.Adopted) {
		w.given = &given{}
	}
	if err := w.ensure(spec); err != nil {
		return fmt.Errorf("sandbox %s: %w", spec.Name, err)
	}
	return nil
}

// ensureNamespace creates the namespace of a sandbox. there is false if the pass is dry and there is none.
func (s *Sandboxes) ensureNamespace(ctx context.Context, name string) (there bool, err error) {
	if h, err := netns.Open(s.Path(name)); err == nil {
		return true, h.Close()
	}
	p := plan.From(ctx)
	p.Add("netns %s", s.Path(name))
	if p.IsDry() {
		return false, nil
	}
	if err := s.forgetGiven(name); err != nil { // first, because a retry stops at an existing namespace
		return false, err
	}
	if _, err := netns.Create(s.cfg.NetnsDir, prefix+name); err != nil {
		return false, fmt.Errorf("sandbox %s: %w", name, err)
	}
	return true, completeInheritedForwarding(s.Path(name))
}

// completeInheritedForwarding sets ip_forward in a new namespace that has inherited forwarding only for its interfaces.
// That happens unless the host is a router. VPN servers check the setting, and cannot write it.
func completeInheritedForwarding(path string) error {
	c, err := nl.Open(path)
	if err != nil {
		return err
	}
	defer c.Close()
	if inherited, err := c.GetSysctl(nl.DefaultForwarding); err != nil || inherited != "1" {
		return err
	}
	return c.Sysctl("net/ipv4/ip_forward", "1")
}

// Delete removes a sandbox and both ends of its interfaces, even if a process keeps the namespace alive. A missing
// sandbox is not an error.
func (s *Sandboxes) Delete(_ context.Context, name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	if files, kept := s.sysctls.LoadAndDelete(name); kept {
		files.(*nl.SysctlFiles).Close()
	}
	there, err := s.deleteInterfaces(name)
	if _, adopted := s.adopted.LoadAndDelete(name); err == nil && (!there || adopted) { // an engine moves interfaces out
		err = s.deletePorts(name)
	}
	if err != nil {
		return fmt.Errorf("sandbox %s: %w", name, err)
	}
	return errors.Join(s.forgetGiven(name), killswitch.Forget(s.Path(name)), netns.Delete(s.cfg.NetnsDir, prefix+name))
}

// deleteInterfaces removes the interfaces in a sandbox, which also removes their other ends. It reports whether the
// sandbox exists.
func (s *Sandboxes) deleteInterfaces(name string) (there bool, err error) {
	in, err := nl.Open(s.Path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer in.Close()
	if err := in.DelLinksIf(isOurs); err != nil {
		return true, err
	}
	return true, deleteRules(in)
}

// deletePorts searches the fabric for the ports of a sandbox that has lost its name but is kept alive by a process.
func (s *Sandboxes) deletePorts(name string) error {
	fabric, err := nl.Open(s.cfg.FabricNS)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the kernel has removed the ports together with the fabric
	}
	if err != nil {
		return err
	}
	defer fabric.Close()
	return fabric.DelLinksIf(func(l nl.Link) bool { return OwnerOfPort(l.Alias) == name })
}

// checkName returns an error for a name that would lead out of the directory.
func checkName(name string) error {
	if name == "" || strings.ContainsRune(name, filepath.Separator) {
		return fmt.Errorf("%q is not a name for a sandbox: it must be one file name", name)
	}
	return nil
}
