// Package redirect leads the DNS queries of a sandbox to a resolver that listens on another port. So port 53 stays
// free for a name server in the sandbox.
//
// The table is not reconciled. It belongs to a netlink socket, which is passed on and closed together with the
// resolver's sockets. So the two always match, whichever version of swarmnet has opened them, and a workload that
// flushes its firewall keeps its resolver.
package redirect

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

const (
	// Port is the resolver's real port. IANA has not assigned it, and the kernel does not choose it for clients.
	Port      = 60
	tableName = "swarmnet_resolver"
	// releasedWithin bounds the wait for the table of the sandbox's previous resolver.
	releasedWithin = 3 * time.Second
)

// Resolver redirects queries for the address asked, in the network namespace of the calling thread. It returns the
// address to listen on, and a file that keeps the redirection until it is closed. If the kernel cannot redirect, the
// address is asked itself and the file is nil.
func Resolver(asked netip.AddrPort) (netip.AddrPort, *os.File, error) {
	to := netip.AddrPortFrom(asked.Addr(), Port)
	for _, chain := range []nft.Chain{rewriting(asked, to), translating(asked, to)} {
		keep, err := create(chain)
		if !unsupported(err) {
			return to, keep, err
		}
	}
	return asked, nil, nil
}

// unsupported reports whether the kernel lacks or forbids a part of the table.
func unsupported(err error) bool {
	return slices.ContainsFunc([]error{unix.EPERM, unix.EINVAL, unix.ENOENT, unix.EOPNOTSUPP, unix.EPROTONOSUPPORT},
		func(e error) bool { return errors.Is(err, e) })
}

// create creates the table with one chain. Each attempt has its own connection, because a refused transaction may
// leave unread replies.
func create(chain nft.Chain) (*os.File, error) {
	c, err := nft.OpenHere()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for began := time.Now(); ; time.Sleep(2 * time.Millisecond) {
		old, err := c.Observe(nft.INet, tableName)
		switch {
		case err != nil && !errors.Is(err, unix.ENOENT): // it may vanish while it is read
			return nil, err
		case err == nil && old == nil:
			return c.CreateOwned(nft.Table{Family: nft.INet, Name: tableName, Chains: []nft.Chain{chain}})
		case time.Since(began) > releasedWithin:
			return nil, fmt.Errorf("another resolver has the table %s: %w", tableName, unix.EADDRINUSE)
		}
	}
}

// rewriting changes the port in each packet. It needs no conntrack, which would slow down all packets of the sandbox:
//
//	oif != lo accept
//	meta mark 0x77 accept
//	ip daddr 127.0.0.11 udp dport 53 udp dport set 60 notrack
//	ip saddr 127.0.0.11 udp sport 60 udp sport set 53 notrack
func rewriting(asked, to netip.AddrPort) nft.Chain {
	const loopbackIndex, priorityRaw = 1, -300
	c := nft.Chain{Name: "output", Base: &nft.Base{Type: "filter", Hook: unix.NF_INET_LOCAL_OUT, Priority: priorityRaw}}
	c.Rules = []nft.Rule{nft.R(nft.INet, nft.OIFIsNot(loopbackIndex), nft.Accept()), bypassRule()}
	for _, proto := range []byte{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
		c.Rules = append(c.Rules,
			nft.R(nft.INet, nft.DaddrIn(single(asked)), nft.L4Proto(proto), nft.Dport.Is(asked.Port()),
				nft.Dport.Set(proto, to.Port()), nft.NoTrack()),
			nft.R(nft.INet, nft.SaddrIn(single(to)), nft.L4Proto(proto), nft.Sport.Is(to.Port()),
				nft.Sport.Set(proto, asked.Port()), nft.NoTrack()))
	}
	return c
}

// translating uses NAT, because some kernels let no user namespace write into packets.
func translating(asked, to netip.AddrPort) nft.Chain {
	const beforeDstNAT = -110 // Docker redirects the same address at -100
	c := nft.Chain{Name: "output", Base: &nft.Base{Type: "nat", Hook: unix.NF_INET_LOCAL_OUT, Priority: beforeDstNAT}}
	c.Rules = []nft.Rule{bypassRule()}
	for _, proto := range []byte{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
		c.Rules = append(c.Rules,
			nft.R(nft.INet, nft.DaddrIn(single(asked)), nft.L4Proto(proto), nft.Dport.Is(asked.Port()), nft.DNATPort(to)))
	}
	return c
}

func single(a netip.AddrPort) netip.Prefix { return netip.PrefixFrom(a.Addr(), a.Addr().BitLen()) }

// Tie returns a listener that also closes keep, a file of Resolver, when it is closed. keep may be nil.
func Tie(l net.Listener, keep *os.File) net.Listener { return tied{l, keep} }

type tied struct {
	net.Listener
	keep *os.File
}

func (t tied) Close() error {
	go t.keep.Close() // the last copy waits for an RCU grace period
	return t.Listener.Close()
}
