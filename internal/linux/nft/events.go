package nft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"syscall"

	"github.com/mdlayher/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
)

// Event is a change of a table.
type Event struct {
	Table TableID
	// Set names the set that was created or deleted, or whose Elements have changed. It is empty for other objects.
	Set string
	// Elements has the attributes of each added or Deleted element. They are only valid during the call that gets them.
	Elements [][]byte
	Deleted  bool
}

// eventSocket queues the events of nftables in the kernel, until they are asked for.
type eventSocket struct {
	conn *netlink.Conn
	buf  []byte
}

func openEventSocket(ns *netns.Handle) (*eventSocket, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{NetNS: ns.FD(), Groups: 1 << (unix.NFNLGRP_NFTABLES - 1)})
	if err != nil {
		return nil, fmt.Errorf("cannot receive the events of nftables: %w", err)
	}
	_ = conn.SetReadBuffer(wantBuffer) // a smaller one only loses events sooner
	return &eventSocket{conn, make([]byte, largestDatagram)}, nil
}

// ignore makes the kernel discard the events that a connection causes, instead of those of the last one.
func (s *eventSocket) ignore(c *Conn) error {
	const senderOffset = 12 // nlmsg_pid
	sender := binary.BigEndian.Uint32(native(c.c.PID()))
	filter, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: senderOffset, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: sender, SkipFalse: 1},
		bpf.RetConstant{Val: 0},
		bpf.RetConstant{Val: largestDatagram},
	})
	if err != nil {
		return err
	}
	return s.conn.SetBPF(filter)
}

func (s *eventSocket) drain(fn func(Event)) (isComplete bool, err error) {
	isComplete = true
	err = rawfd.Use(s.conn, func(fd int) error {
		for {
			n, _, err := unix.Recvfrom(fd, s.buf, unix.MSG_DONTWAIT)
			switch {
			case errors.Is(err, unix.EAGAIN):
				return nil
			case errors.Is(err, unix.ENOBUFS):
				isComplete = false
				continue
			case err != nil:
				return fmt.Errorf("cannot receive the events of nftables: %w", err)
			}
			messages, err := syscall.ParseNetlinkMessage(s.buf[:n])
			isComplete = isComplete && err == nil
			for _, m := range messages {
				if typ := m.Header.Type &^ subsys; typ != unix.NFT_MSG_NEWGEN && len(m.Data) > 4 {
					fn(parseEvent(typ, Family(m.Data[0]), m.Data[4:]))
				}
			}
		}
	})
	return isComplete && err == nil, err
}

func parseEvent(typ uint16, family Family, attrs []byte) Event {
	const destroySet, destroyElements = 29, 30 // NFT_MSG_DESTROYSET and NFT_MSG_DESTROYSETELEM, since Linux 6.3
	e := Event{Table: TableID{family, str(nl.Nested(attrs, unix.NFTA_TABLE_NAME))}}
	switch typ {
	case unix.NFT_MSG_NEWSET, unix.NFT_MSG_DELSET, destroySet:
		e.Set = str(nl.Nested(attrs, unix.NFTA_SET_NAME))
	case unix.NFT_MSG_NEWSETELEM, unix.NFT_MSG_DELSETELEM, destroyElements:
		e.Set, e.Deleted = str(nl.Nested(attrs, unix.NFTA_SET_ELEM_LIST_SET)), typ != unix.NFT_MSG_NEWSETELEM
		nl.EachAttr(nl.Nested(attrs, unix.NFTA_SET_ELEM_LIST_ELEMENTS), func(_ uint16, a []byte) { e.Elements = append(e.Elements, a) })
	}
	return e
}
