package ipvs

import (
	"context"
	"errors"
	"fmt"

	"github.com/moby/ipvs"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// Conn accesses IPVS in one network namespace. Only one goroutine may use it at a time.
type Conn struct {
	handle  *ipvs.Handle // for changes
	netlink *nl.Generic  // for reading
}

// Open connects to IPVS in the namespace at path. If the kernel has no IPVS, the error names the missing option.
func Open(path string) (*Conn, error) {
	id, err := familyID()
	if err != nil {
		return nil, err
	}
	g, err := nl.OpenGeneric(path, id, readSize)
	if err != nil {
		return nil, fmt.Errorf("cannot open IPVS: %w", err)
	}
	h, err := ipvs.New(path)
	if err != nil {
		g.Close()
		return nil, fmt.Errorf("cannot open IPVS: %w", err)
	}
	return &Conn{h, g}, nil
}

// Close closes the sockets. The services stay.
func (c *Conn) Close() {
	c.handle.Close()
	c.netlink.Close()
}

// Apply applies the ops in their order and returns their number. It adds them to the plan of the context. If the plan
// is dry, it changes nothing.
func (c *Conn) Apply(ctx context.Context, ops []Op) (int, error) {
	p := plan.From(ctx)
	for i, o := range ops {
		if !p.IsDry() {
			if err := c.apply(o); err != nil {
				return i, fmt.Errorf("cannot change %s: %w", o, err)
			}
		}
		if o.Removes() {
			p.Remove("%s", o)
		} else {
			p.Add("%s", o)
		}
	}
	return len(ops), nil
}

func (c *Conn) apply(o Op) error {
	s := libraryService(o.Key, o.Service)
	d := &ipvs.Destination{Address: o.Addr.Addr().AsSlice(), Port: o.Addr.Port(), Weight: o.Dest.Weight, ConnectionFlags: o.Dest.Method,
		UpperThreshold: o.Dest.Upper, LowerThreshold: o.Dest.Lower}
	switch o.Kind {
	case AddService:
		return c.handle.NewService(s)
	case SetService:
		return c.handle.UpdateService(s)
	case DelService:
		return ignoreNotFound(c.handle.DelService(s))
	case AddDest:
		return c.handle.NewDestination(s, d)
	case DelDest:
		return ignoreNotFound(c.handle.DelDestination(s, d))
	}
	return c.handle.UpdateDestination(s, d)
}

// ignoreNotFound ignores errors that mean that a removed object did not exist.
func ignoreNotFound(err error) error {
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}

// libraryService converts a service to the library's type.
func libraryService(k Key, s Service) *ipvs.Service {
	out := &ipvs.Service{
		FWMark: k.Mark, AddressFamily: uint16(addressFamily(k.V6)), SchedName: string(s.Scheduler), Flags: s.Flags,
		Netmask: 0xffffffff, // netmask of persistence, which is not used: each client on its own
	}
	if k.V6 {
		out.Netmask = 128
	}
	if k.Mark == 0 {
		out.Protocol, out.Address, out.Port = uint16(k.Proto), k.Addr.Addr().AsSlice(), k.Addr.Port()
	}
	return out
}
