package ipvs

import (
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"
)

// readSize is the size of one read, about ten destinations. The kernel returns the destinations of one service at a
// time, with all their statistics, and that takes most of the time. /proc/net/ip_vs would be four times as fast, but
// it has neither flags nor limits. The older socket options only support IPv4.
const readSize = 4 << 10

// Observe returns the services for which ours returns true.
func (c *Conn) Observe(ours func(Key) bool) (Table, error) {
	out := Table{}
	err := c.dump(ours, func(k Key, s Service) {
		s.Dests = map[netip.AddrPort]Dest{}
		out[k] = s
	}, func(k Key, a netip.AddrPort, d Dest) { out[k].Dests[a] = d })
	return out, err
}

// Digest returns the digest of the table that Observe returns, in a fraction of the time.
func (c *Conn) Digest(ours func(Key) bool) (Digest, error) {
	var d digester
	err := c.dump(ours, d.addService, d.addDest)
	return d.sum, err
}

// dump passes each service for which ours returns true to service, and then their destinations to dest.
func (c *Conn) dump(ours func(Key) bool, service func(Key, Service), dest func(Key, netip.AddrPort, Dest)) error {
	var keys []Key
	err := c.netlink.Dump(getService, version, nil, func(msg []byte) {
		k, s := parseService(msg)
		if ours(k) {
			keys = append(keys, k)
			service(k, s)
		}
	})
	if err != nil {
		return fmt.Errorf("cannot list IPVS services: %w", err)
	}
	var request []byte
	for _, k := range keys {
		request = appendKey(request[:0], k)
		err := c.netlink.Dump(getDest, version, request, func(msg []byte) {
			a, d := parseDest(msg, k.V6)
			dest(k, a, d)
		})
		if err != nil && !errors.Is(err, unix.ESRCH) { // the service has just been removed
			return fmt.Errorf("cannot list the destinations of IPVS service %s: %w", k, err)
		}
	}
	return nil
}
