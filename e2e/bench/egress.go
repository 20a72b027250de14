package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ingress"
	ingresskernel "github.com/swarmnet/swarmnet/ingress/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	policykernel "github.com/swarmnet/swarmnet/overlay/policy/kernel"
)

// leg leads from the namespace of a client to that of a server.
type leg struct {
	client, server string
	to             netip.AddrPort
}

// switched is a leg whose rules can be turned on and off.
type switched struct {
	turn func(on bool) error
	leg
}

// cpuRatios returns the CPU time of connections with the rules, divided by that without, and leaves them on. Both are
// relative to a leg that the rules do not touch, because the machine's speed varies between two turns.
func (s switched) cpuRatios(reference leg) (out sample, err error) {
	var ways [2]*turnWay
	for i, l := range []leg{s.leg, reference} {
		err := netns.Do(l.client, func() (err error) { ways[i], err = newTurnWay(l.server, l.to); return err })
		if err != nil {
			return nil, err
		}
		defer ways[i].stopListening()
	}
	for range flowRuns {
		var cpu [2]sample
		for k := range policySlices {
			i := (k + k/2) % 2
			if err := s.turn(i == 0); err != nil {
				return nil, err
			}
			for range policySlices {
				own, err1 := stepMicros(s.client, ways[0], (*turnWay).connection)
				other, err2 := stepMicros(reference.client, ways[1], (*turnWay).connection)
				if err := errors.Join(err1, err2); err != nil {
					return nil, err
				}
				cpu[i] = append(cpu[i], own/other)
			}
		}
		out = append(out, cpu[0].median()/cpu[1].median())
	}
	return out, s.turn(true)
}

// egressSwitch turns the longest egress policy of a sandbox on and off.
func egressSwitch(ctx context.Context, n *meshNode, dir string, s overlay.Sandbox) func(bool) error {
	guard := policykernel.NewGuard(n.fabric.Path(), dir, &nft.Clocks{})
	s.AllowTo = []string{netip.AddrPortFrom(clientAddr, askPort).String()}
	for i := 1; i < model.MaxDestinations; i++ {
		s.AllowTo = append(s.AllowTo, fmt.Sprintf("198.18.%d.%d:443", i/256, i%256))
	}
	return func(on bool) error {
		if !on {
			return guard.Release(ctx, s.Name)
		}
		return guard.Restrict(ctx, s)
	}
}

// forwardingSwitch adds and removes the chains with which a sandbox balances forwarded packets.
func forwardingSwitch(ctx context.Context, path string, vips ingress.VIPs) func(bool) error {
	forwards := func(c nft.Chain) bool { return c.Name == "prerouting" || c.Name == "forward" }
	return func(on bool) error {
		if on {
			_, err := ingresskernel.NewNFTables(nil).VIPs(ctx, path, vips)
			return err
		}
		return nft.With(path, &nft.Clocks{}, func(c *nft.Conn) error {
			t, err := c.Observe(nft.INet, "swarmnet_vip")
			if err != nil {
				return err
			}
			t.Chains = slices.DeleteFunc(t.Chains, forwards)
			_, err = c.Ensure(ctx, &nft.Memo{}, *t)
			return err
		})
	}
}
