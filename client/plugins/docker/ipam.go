package docker

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// ipamRequest has the fields of the IPAM driver's calls. A pool's id is NETWORK/SUBNET. The engine stores it, so the
// driver needs no record of the engine's networks.
type ipamRequest struct {
	PoolID  string
	Pool    netip.Prefix
	Address netip.Addr
	Options map[string]string
}

func requestPool(_ context.Context, r ipamRequest) (object, error) {
	if r.Options[networkOption] == "" || !r.Pool.IsValid() {
		return nil, errByHand
	}
	return object{"PoolID": r.Options[networkOption] + "/" + r.Pool.String(), "Pool": r.Pool}, nil
}

func (d *driver) requestAddress(ctx context.Context, r ipamRequest) (object, error) {
	network, subnet, _ := strings.Cut(r.PoolID, "/")
	pool, err := netip.ParsePrefix(subnet)
	if err != nil {
		return nil, fmt.Errorf("%q is not a pool of this driver", r.PoolID)
	}
	if r.Options["RequestAddressType"] == "com.docker.network.gateway" {
		if !r.Address.IsValid() { // the network has none, and Join names none
			r.Address = pool.Addr()
		}
		return object{"Address": netip.PrefixFrom(r.Address, pool.Bits())}, nil
	}
	att := model.NetworkAttachment{Network: model.NetworkID(network)}
	if r.Address.IsValid() {
		att.Addrs = []netip.Addr{r.Address}
	}
	ep, ok := d.reservedWith(r.Address)
	if !ok {
		if ep, err = d.node.Reserve(ctx, att); err != nil {
			return nil, err
		}
	}
	// The address may be in another subnet of the network, even in one that the engine does not know.
	i := slices.IndexFunc(ep.Addrs, func(p netip.Prefix) bool { return p.Addr().Is6() == pool.Addr().Is6() })
	if i < 0 {
		d.node.Unreserve(ctx, ep)
		return nil, fmt.Errorf("the network has no addresses like those of %s", pool)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reserved[ep.Addrs[i].Addr()] = ep
	return object{"Address": ep.Addrs[i]}, nil
}

// reservedWith returns the reservation that holds an address only because it has one of each family. The request for
// a container's IPv4 address may have taken the IPv6 address that it asks for next.
func (d *driver) reservedWith(addr netip.Addr) (model.Endpoint, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, given := d.reserved[addr]; addr.IsValid() && !given {
		for _, ep := range d.reserved {
			if ep.Addr(addr.Is6()) == addr {
				return ep, true
			}
		}
	}
	return model.Endpoint{}, false
}

// releaseAddress only has work if a start has failed before Join. Otherwise the address went with its endpoint.
func (d *driver) releaseAddress(ctx context.Context, r ipamRequest) (object, error) {
	if ep, ok := d.takeReserved(r.Address); ok {
		d.node.Unreserve(ctx, ep)
	}
	return nil, nil
}

func (d *driver) takeReserved(addr netip.Addr) (model.Endpoint, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	ep, ok := d.reserved[addr]
	delete(d.reserved, addr)
	return ep, ok
}
