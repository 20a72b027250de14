package flowcache

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// slot and header have the layout of their namesakes in bpf/cache.c.
type slot struct {
	_             [8]byte
	Until         int64
	Before, After header
	_             [32]byte
	Largest       uint32
	_             [4]byte
}

type header struct {
	_                           [16]byte
	Source, Destination         [4]byte
	SourcePort, DestinationPort [2]byte
	_                           [4]byte
}

func (h header) ends() Ends {
	end := func(addr [4]byte, port [2]byte) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom4(addr), binary.BigEndian.Uint16(port[:]))
	}
	return Ends{end(h.Source, h.SourcePort), end(h.Destination, h.DestinationPort)}
}

// Ends are the source and destination of a packet.
type Ends struct{ From, To netip.AddrPort }

// Entry is one direction of a connection: its packets as they enter the fabric, and as they leave it.
type Entry struct{ Before, After Ends }

// Entries returns what the cache on a device of the fabric has learned within the last second.
func Entries(fabric *nl.Conn, device string) ([]Entry, error) {
	link, exists, err := fabric.Link(device)
	if err != nil || !exists {
		return nil, err
	}
	id, err := fabric.ProgramID(link.Index, nl.Ingress, filterName)
	if err != nil || id == 0 {
		return nil, err
	}
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // the programs' clock, which every Linux has
	slots, err := slotsOf(ebpf.ProgramID(id))
	if err != nil {
		return nil, fmt.Errorf("cannot read the flow cache: %w", err)
	}
	var entries []Entry
	for _, s := range slots {
		if s.Largest > 0 && s.Until > now.Nano() {
			entries = append(entries, Entry{s.Before.ends(), s.After.ends()})
		}
	}
	return entries, nil
}

func slotsOf(id ebpf.ProgramID) ([]slot, error) {
	program, err := ebpf.NewProgramFromID(id)
	if err != nil {
		return nil, err
	}
	defer program.Close()
	info, err := program.Info()
	if err != nil {
		return nil, err
	}
	maps, _ := info.MapIDs()
	for _, id := range maps {
		m, err := ebpf.NewMapFromID(id)
		if err != nil {
			return nil, err
		}
		defer m.Close()
		if info, err := m.Info(); err != nil || info.Name != "slots" {
			continue
		}
		indices, slots := make([]uint32, m.MaxEntries()), make([]slot, m.MaxEntries())
		_, err = m.BatchLookup(new(ebpf.MapBatchCursor), indices, slots, nil)
		if errors.Is(err, ebpf.ErrKeyNotExist) { // the end of the map
			err = nil
		}
		return slots, err
	}
	return nil, errors.New("its program has no slots")
}
