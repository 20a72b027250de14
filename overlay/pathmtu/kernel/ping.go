package kernel

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/util/inet"
)

// Ping sends ICMP echo requests for two seconds, until one is answered. ns is the path of the namespace; empty: the
// caller's own. Ping needs a raw socket.
func Ping(ctx context.Context, ns string, to netip.Addr) error {
	ctx, cancel := context.WithTimeout(ctx, tries*pause)
	defer cancel()
	family := inet.Echo4
	if to.Is6() && !to.Is4In6() {
		family = inet.Echo6
	}
	return netns.Do(ns, func() error {
		c, err := net.DialIP(family.Network, nil, &net.IPAddr{IP: to.Unmap().AsSlice(), Zone: to.Zone()})
		if err != nil {
			return err
		}
		defer c.Close()
		id := uint16(os.Getpid())
		buf := make([]byte, 1500)
		for seq := uint16(1); ctx.Err() == nil; seq++ {
			if _, err := c.Write(family.Request(id, seq)); err != nil {
				return err
			}
			if err := c.SetReadDeadline(time.Now().Add(500 * time.Millisecond)); err != nil {
				return err
			}
			for {
				n, _, err := c.ReadFrom(buf) // unlike Read, without the IP header
				if errors.Is(err, os.ErrDeadlineExceeded) {
					break
				}
				if err != nil {
					return err
				}
				if got, _, ok := family.Reply(buf[:n]); ok && got == id {
					return nil
				}
			}
		}
		return ctx.Err()
	})
}
