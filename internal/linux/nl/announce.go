package nl

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/mdlayher/ndp"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
	"github.com/swarmnet/swarmnet/model"
)

// announcements is the number of times that each announcement is sent (RFC 5227 section 1.1, ANNOUNCE_NUM).
const announcements = 2

// allNodes is the multicast address of all IPv6 hosts on a link (RFC 4291 section 2.7.1), and allNodesMAC its
// Ethernet address (RFC 2464 section 7).
var (
	allNodes    = netip.MustParseAddr("ff02::1")
	allNodesMAC = model.MAC{0x33, 0x33, 0, 0, 0, 1}
	broadcast   = model.MAC{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
)

// Announce announces the MAC of each entry's address on the link of its interface, by a gratuitous ARP request (RFC
// 5227 section 3) or an unsolicited neighbour advertisement (RFC 4861 section 7.2.6). This corrects existing
// neighbour entries of other hosts, but adds none. The frames have the MAC of the entry as their source. A frame that
// cannot be sent now is skipped, because other hosts will notice the change later anyway.
func (c *Conn) Announce(list []Neigh) error {
	if len(list) == 0 {
		return nil
	}
	return c.ns.Do(func() error {
		fd, err := rawfd.OpenPacket(unix.SOCK_RAW)
		if errors.Is(err, unix.EAFNOSUPPORT) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("cannot open a packet socket: %w", err)
		}
		defer rawfd.ClosePacket(fd)
		if err := unix.SetNonblock(fd, false); err != nil { // a long list may fill its buffer
			return err
		}
		for range announcements {
			for _, n := range list {
				frame, err := Announcement(n.MAC, n.Addr)
				if err != nil {
					return err
				}
				err = unix.Sendto(fd, frame, 0, &unix.SockaddrLinklayer{Ifindex: n.Index, Halen: 6})
				if err != nil && !unsent(err) {
					return fmt.Errorf("cannot announce %s: %w", n, err)
				}
			}
		}
		return nil
	})
}

// unsent reports whether the interface is down or gone, or its queue is full.
func unsent(err error) bool {
	return errors.Is(err, unix.ENETDOWN) || errors.Is(err, unix.ENXIO) || errors.Is(err, unix.ENODEV) || errors.Is(err, unix.ENOBUFS)
}

// Announcement returns the Ethernet frame that announces an address.
func Announcement(mac model.MAC, addr netip.Addr) ([]byte, error) {
	if addr.Is4() {
		return gratuitousARP(mac, addr), nil
	}
	return unsolicitedNA(mac, addr)
}

func ethernet(to, from model.MAC, kind uint16) []byte {
	return binary.BigEndian.AppendUint16(append(append(make([]byte, 0, 96), to[:]...), from[:]...), kind)
}

// gratuitousARP returns an ARP request (RFC 826) for its own source address.
func gratuitousARP(mac model.MAC, addr netip.Addr) []byte {
	out := ethernet(broadcast, mac, unix.ETH_P_ARP)
	out = append(out, 0, 1, 8, 0, 6, 4, 0, 1) // Ethernet, IPv4, their lengths, request
	out = append(append(out, mac[:]...), addr.AsSlice()...)
	return append(append(out, make([]byte, 6)...), addr.AsSlice()...)
}

// unsolicitedNA returns a neighbour advertisement that overrides existing entries.
func unsolicitedNA(mac model.MAC, addr netip.Addr) ([]byte, error) {
	message, err := ndp.MarshalMessageChecksum(&ndp.NeighborAdvertisement{
		Override: true, TargetAddress: addr,
		Options: []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: mac[:]}},
	}, addr, allNodes)
	if err != nil {
		return nil, fmt.Errorf("neighbour advertisement of %s: %w", addr, err)
	}
	out := ethernet(allNodesMAC, mac, unix.ETH_P_IPV6)
	out = append(out, 6<<4, 0, 0, 0)
	out = binary.BigEndian.AppendUint16(out, uint16(len(message)))
	out = append(out, unix.IPPROTO_ICMPV6, 255) // the hop limit proves that it was not forwarded
	out = append(append(out, addr.AsSlice()...), allNodes.AsSlice()...)
	return append(out, message...), nil
}
