// Package kernel carries out the elections of package floating on a host: addresses, rules of nftables, and frames of
// ARP and NDP.
package kernel

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ingress/floating"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// Host is the network namespace of a node.
type Host struct {
	NS     string           // its path; empty: the caller's own
	Clocks *nft.Clocks      // shared with the other users of our tables there
	Budget *floating.Budget // shared by the elections and Who
}

// Desired is the state of all floating addresses on a host.
type Desired struct {
	Wants []floating.Want
	// Renew has the addresses whose lifetime begins again.
	Renew []netip.Addr
	// Spare reports whether an address that is not wanted stays until its lifetime ends. It may be nil.
	Spare func(netip.Addr) bool
}

// Apply changes the host to a desired state, and adds the changes to the plan of the context. refused has the addresses
// that the kernel does not take. They are held despite any other error.
func (h Host) Apply(ctx context.Context, d Desired) (refused map[netip.Addr]error, err error) {
	c, err := nl.OpenIn(ctx, h.NS)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	have, err := c.FloatingAddrs()
	if err != nil {
		return nil, err
	}
	// The rules come first, because the host would reset the segments that they pass on.
	errs := []error{h.ensureTables(ctx, c, d.Wants)}
	refused = map[netip.Addr]error{}
	var added []netip.Addr
	for _, w := range d.Wants {
		for _, ip := range w.IPs {
			at := slices.IndexFunc(have, func(a nl.Addr) bool { return a.Index == w.Link && a.Prefix.Addr() == ip })
			set := func() error { return c.SetFloating(w.Link, ip, w.Lifetime()) }
			var err error
			switch {
			case !w.Hold:
			case at < 0:
				added, err = append(added, ip), set()
			default:
				have = slices.Delete(have, at, at+1)
				if slices.Contains(d.Renew, ip) {
					err = c.Quietly(set)
				}
			}
			if err != nil {
				refused[ip] = err
			}
		}
	}
	for _, a := range have {
		if d.Spare == nil || !d.Spare(a.Prefix.Addr()) {
			errs = append(errs, c.DelAddr(a.Index, a.Prefix))
		}
	}
	if len(added) > 0 && !plan.From(ctx).IsDry() {
		// The host has forwarded untranslated flows to another holder; with their entries, they would miss the
		// published ports. A closed flow's entry would catch the former holder's connection from the same port.
		_, err := c.DeleteFlows(func(f nl.Flow) bool {
			return (!f.Translated() || f.Closed) && slices.Contains(added, f.Dst.Addr())
		})
		errs = append(errs, err)
	}
	return refused, errors.Join(errs...)
}

// Renew begins the lifetime of all floating addresses of the host again.
func (h Host) Renew(ctx context.Context, wants []floating.Want) error {
	c, err := nl.OpenIn(ctx, h.NS)
	if err != nil {
		return err
	}
	defer c.Close()
	have, err := c.FloatingAddrs()
	for _, a := range have {
		lifetime := floating.Lifetime
		for _, w := range wants {
			if slices.Contains(w.IPs, a.Prefix.Addr()) {
				lifetime = w.Lifetime()
			}
		}
		err = errors.Join(err, c.SetFloating(a.Index, a.Prefix.Addr(), lifetime))
	}
	return err
}

// Remove removes all floating addresses and their rules.
func (h Host) Remove(ctx context.Context) error {
	_, err := h.Apply(ctx, Desired{})
	return err
}
