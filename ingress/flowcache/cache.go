// Package flowcache is the flow cache: two eBPF programs in the fabric, which let the packets of busy TCP connections over
// IPv4 skip its routing, conntrack and rules.
//
// The cache decides nothing, and knows no services, balancers or policies. For at most a second, it repeats what the
// fabric has done to an earlier packet with the same headers. So it may be emptied or removed at any moment.
// docs/reference/datapath.md describes what conntrack misses because of it.
package flowcache

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"

	"github.com/cilium/ebpf"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

//go:embed bpf/cache.o
var object []byte

// filterName is the name under which tc(8) lists the programs.
const filterName = "swarmnet_flow_cache"

// BusyAfter is the number of packets in one direction and one second that take the usual path. Shorter and quieter
// connections never enter the cache, so conntrack follows them exactly.
const BusyAfter = 16

// Cache is the flow cache of one fabric. The zero value is not loaded. Only one goroutine may use it at a time, except
// for Empty.
type Cache struct {
	loaded   *ebpf.Collection
	attached []string // the devices that may have programs; nil: any, because another daemon may have left them

	mu         sync.Mutex
	generation *ebpf.Variable // nil if the cache is not loaded
}

// Load loads the programs, unless it has done so before. They are attached to no device yet.
func (c *Cache) Load(busyAfter uint16) error {
	if c.loaded != nil {
		return nil
	}
	spec, err := ebpf.LoadCollectionSpecFromReader(bytes.NewReader(object))
	if err != nil {
		return err
	}
	if err := spec.Variables["busy_after"].Set(busyAfter); err != nil {
		return err
	}
	if c.loaded, err = ebpf.NewCollection(spec); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.generation = c.loaded.Variables["generation"]
	return nil
}

// Close releases the programs. Where they are attached, they go on working.
func (c *Cache) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.loaded != nil {
		c.loaded.Close()
	}
	c.loaded, c.attached, c.generation = nil, nil, nil
}

// Empty makes the next packet of each connection take the usual path. Call it after each change of the fabric. It is
// as cheap as a write to memory, and may be called at any time.
func (c *Cache) Empty() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.generation == nil {
		return nil
	}
	var generation uint32
	err := c.generation.Get(&generation)
	if err == nil {
		err = c.generation.Set(generation + 1)
	}
	if err != nil {
		return fmt.Errorf("cannot empty the flow cache: %w", err)
	}
	return nil
}

// Devices names the devices of the fabric whose packets are cached. Packets only leave by the Exits.
type Devices struct{ Edges, Exits []string }

// Attach puts the programs on the devices that exist, and removes them from all others. Without devices, the cache need
// not be loaded. A dry pass changes nothing. A missing program is no fault, so the plan never lists one.
func (c *Cache) Attach(fabric *nl.Conn, d Devices) error {
	if fabric.Plan().IsDry() {
		return nil
	}
	wanted := append(append([]string{}, d.Edges...), d.Exits...)
	if err := c.detachOthers(fabric, wanted); err != nil {
		return err
	}
	c.attached = wanted
	for _, name := range wanted {
		link, exists, err := fabric.Link(name)
		if exists {
			err = fabric.EnsureProgram(link.Index, nl.Egress, filterName, c.program("leave"))
		}
		if exists && err == nil && slices.Contains(d.Edges, name) {
			err = fabric.EnsureProgram(link.Index, nl.Ingress, filterName, c.program("enter"))
		}
		if err != nil {
			return fmt.Errorf("cannot attach the flow cache to %s: %w", name, err)
		}
	}
	return nil
}

// Detached reports whether the fabric is known to have no programs.
func (c *Cache) Detached() bool { return c.attached != nil && len(c.attached) == 0 }

func (c *Cache) program(name string) nl.Program {
	p := c.loaded.Programs[name]
	var id ebpf.ProgramID // without it, the program is attached again
	if info, err := p.Info(); err == nil {
		id, _ = info.ID()
	}
	return nl.Program{FD: p.FD(), ID: int(id)}
}

func (c *Cache) detachOthers(fabric *nl.Conn, wanted []string) error {
	unwanted := func(name string) bool { return !slices.Contains(wanted, name) }
	if c.attached != nil && !slices.ContainsFunc(c.attached, unwanted) {
		return nil
	}
	links, err := fabric.Links()
	for _, link := range links {
		isSandboxPort := link.Master != 0 && link.VXLAN == nil
		if err == nil && !isSandboxPort && unwanted(link.Name) {
			err = fabric.RemovePrograms(link.Index, filterName)
		}
	}
	return err
}

// Probe returns the reason why this process cannot have a flow cache, or nil. It uses a namespace of its own.
func Probe() error {
	var c Cache
	defer c.Close()
	if err := c.Load(BusyAfter); errors.Is(err, fs.ErrPermission) && !errors.As(err, new(*ebpf.VerifierError)) {
		return errors.New("the daemon may not load eBPF programs, as in a user namespace")
	} else if err != nil {
		reason, _, _ := strings.Cut(err.Error(), "\n")
		return fmt.Errorf("this kernel refuses its eBPF programs: %s", reason)
	}
	// The settings only exist once a rule has made the kernel load conntrack.
	tracking := nft.Chain{Name: "tracking", Rules: []nft.Rule{nft.R(nft.INet, nft.CTReply())}}
	if err := nft.Try(nft.Table{Family: nft.INet, Name: "probe", Chains: []nft.Chain{tracking}}); err != nil {
		return err
	}
	ns, err := netns.New()
	if err != nil {
		return err
	}
	defer ns.Close()
	conn, err := nl.Open(ns.Path())
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := conn.OtherSysctls(Sysctls); err != nil {
		return errors.New("it needs Linux 5.14")
	}
	return c.Attach(conn, Devices{Edges: []string{"lo"}})
}
