package nl

import (
	"errors"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Hook is the place of a filter on an interface (tc(8), clsact).
type Hook uint32

// The hooks for received and for sent packets.
const (
	Ingress Hook = netlink.HANDLE_MIN_INGRESS
	Egress  Hook = netlink.HANDLE_MIN_EGRESS
)

// Program is a loaded eBPF program whose result is the action.
type Program struct{ FD, ID int }

// programPriority leaves room for the filters of an administrator before and after ours.
const programPriority = 77

func programFilter(index int, hook Hook) netlink.FilterAttrs {
	return netlink.FilterAttrs{
		LinkIndex: index, Parent: uint32(hook), Handle: 1, Priority: programPriority, Protocol: unix.ETH_P_ALL,
	}
}

// ProgramID returns the id of the program that has a name on a hook, or 0.
func (c *Conn) ProgramID(index int, hook Hook, name string) (int, error) {
	link := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: index}}
	filters, err := dump("filters", func() ([]netlink.Filter, error) { return c.h.FilterList(link, uint32(hook)) })
	for _, f := range filters {
		if bpf, ok := f.(*netlink.BpfFilter); ok && bpf.Name == name {
			return bpf.Id, nil
		}
	}
	return 0, err
}

// EnsureProgram attaches a program to a hook, in place of an earlier one. It ignores the plan.
func (c *Conn) EnsureProgram(index int, hook Hook, name string, p Program) error {
	if id, err := c.ProgramID(index, hook, name); err != nil || id != 0 && id == p.ID {
		return err
	}
	qdisc := netlink.QdiscAttrs{LinkIndex: index, Handle: tcIngress, Parent: netlink.HANDLE_CLSACT}
	err := c.h.QdiscAdd(&netlink.Clsact{QdiscAttrs: qdisc})
	if err == nil || errors.Is(err, unix.EEXIST) {
		filter := netlink.BpfFilter{FilterAttrs: programFilter(index, hook), Fd: p.FD, Name: name, DirectAction: true}
		err = c.h.FilterReplace(&filter)
	}
	if errors.Is(err, unix.ENODEV) { // the interface has just been deleted
		return nil
	}
	return err
}

// RemovePrograms removes the programs with a name from both hooks. It ignores the plan.
func (c *Conn) RemovePrograms(index int, name string) error {
	for _, hook := range []Hook{Ingress, Egress} {
		id, err := c.ProgramID(index, hook, name)
		if id != 0 {
			err = c.h.FilterDel(&netlink.BpfFilter{FilterAttrs: programFilter(index, hook)})
		}
		if err != nil && !absent(err) {
			return err
		}
	}
	return nil
}
