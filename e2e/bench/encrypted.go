package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

// encryptedStream compares a stream on an encrypted network with two manual setups on the same nodes: VXLAN inside a
// WireGuard tunnel, and that tunnel alone. SWARMNET_MIB sets the size of a transfer, for slow machines.
func encryptedStream(ctx context.Context, _ *lab, out io.Writer) error {
	mib, err := strconv.Atoi(os.Getenv("SWARMNET_MIB"))
	if err != nil {
		mib = 128
	}
	l, err := newLab(ctx, os.Getenv("SWARMNET_BIN"), "crypt-bench")
	if err != nil {
		return err
	}
	defer l.down()
	if _, err := l.swarm(ctx, "network", "create", "-d", "overlay", "--attachable", "--encrypted", "bench"); err != nil {
		return err
	}
	nodes := [2]string{"n1", "n2"}
	var pairs [3][2]string
	for i, node := range nodes {
		id, err := l.on(ctx, node, "swarmnet", "run", "-d", "--network", "bench", "--", "sleep", "86400")
		if err != nil {
			return err
		}
		if _, err := l.helper(ctx, node, "tunnel", strings.TrimPrefix(node, "n")); err != nil {
			return err
		}
		pairs[0][i] = "/run/swarmnet/netns/sb-" + id
		pairs[1][i], pairs[2][i] = filepath.Join(handDir, handName), filepath.Join(handDir, handTunnelName)
	}
	var rate, cpu [3]sample
	for range streamRuns {
		for i, pair := range pairs {
			r, err := l.transfer(ctx, nodes, pair, mib<<20)
			if err != nil {
				return err
			}
			rate[i] = append(rate[i], float64(r.Bytes)*8/1e6/r.Wall)
			cpu[i] = append(cpu[i], r.CPU*1024/float64(mib))
		}
	}
	var rows []row
	for i, name := range []string{"encrypted network", "hand-made VXLAN in WireGuard", "hand-made WireGuard alone"} {
		rows = append(rows, row{name, "Mbit/s", rate[i]}, row{"  CPU", "s/GiB", cpu[i]})
		if i > 0 {
			rows = append(rows, row{"  our rate, ratio", "x", ratios(rate[0], rate[i])},
				row{"  our CPU, ratio", "x", ratios(cpu[0], cpu[i])})
		}
	}
	fmt.Fprintln(out, "WireGuard:", wireguard.Implementation())
	table(out, rows...)
	return nil
}

const handTunnelName = "tunnel"

// handTunnel creates end 1 or 2 of a WireGuard tunnel in a namespace, and the setup of handLinks over it.
func handTunnel(_ context.Context, args []string, _ io.Writer) error {
	self := args[0][0] - '0'
	peer := 3 - self
	addr := func(net, host byte) netip.Addr { return netip.AddrFrom4([4]byte{10, net, 0, host}) }
	var conns [2]*nl.Conn
	for i, name := range []string{handTunnelName, handName} {
		_, err := netns.Create(handDir, name)
		if err == nil {
			conns[i], err = nl.Open(filepath.Join(handDir, name))
		}
		if err != nil {
			return err
		}
		defer conns[i].Close()
	}
	c, path := conns[0], filepath.Join(handDir, handTunnelName)
	t := overlay.Tunnel{Port: 51999, MTU: 1440, Peers: []overlay.TunnelPeer{{
		Addr: addr(98, peer), Key: wgtypes.Key{1: peer}.PublicKey(),
		Endpoint: netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 0, 2, peer}), 51999),
	}}}
	l, _, err := wireguard.Device{NS: path, Socket: path + ".sock"}.Ensure(c, t, wgtypes.Key{1: self})
	if err != nil {
		return err
	}
	return errors.Join(c.Rename(l.Index, "eth0"), c.SetMTU(l.Index, t.MTU),
		c.AddAddr(l.Index, netip.PrefixFrom(addr(98, self), 24)), c.SetUp(l.Index),
		handLinks(c, conns[1], [4]netip.Addr{addr(98, self), addr(98, peer), addr(99, self), addr(99, peer)}, 1390))
}

// serveTunnel is the process of wireguard-go for handTunnel.
func serveTunnel(_ context.Context, args []string, _ io.Writer) error {
	if wireguard.Main(args, os.Stderr) != 0 {
		return errors.New("wireguard-go has failed")
	}
	return nil
}
