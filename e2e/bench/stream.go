package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// helpers are the parts of this program that run inside the lab's nodes.
var helpers = map[string]func(ctx context.Context, args []string, out io.Writer) error{
	"serve":    serveStream,
	"pull":     pullStream,
	"probe":    probeAll,
	"names":    askForNames,
	"datagram": awaitDatagram,
	"reach":    awaitPortState,
	"write":    writeLoad,

	"crowd":   runCrowd,
	"program": programNode,
	"know":    knowEndpoints,
	"publish": publish,
	"filter":  filterConnections,
	"compare": compareWays,
	"measure": measureWays,
	"count":   countConnections,
	"fill":    rememberClients,
	"look":    lookAtFabric,
	"meter":   meterCommand,

	"tunnel":    handTunnel,
	"wireguard": serveTunnel,
}

// serveStream sends BYTES zeros to each client, in the namespace at -netns.
func serveStream(ctx context.Context, args []string, out io.Writer) error {
	fs := flag.NewFlagSet("serve", flag.ContinueOnError)
	ns := fs.String("netns", "", "")
	port := fs.Int("port", 9000, "")
	n := fs.Int64("bytes", 1<<30, "")
	if err := fs.Parse(args); err != nil {
		return err
	}
	var l net.Listener
	if err := netns.Do(*ns, func() error {
		addr, err := ownAddr()
		if err != nil {
			return err
		}
		lc := net.ListenConfig{Control: cubic}
		l, err = lc.Listen(ctx, "tcp", netip.AddrPortFrom(addr, uint16(*port)).String())
		return err
	}); err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { l.Close() })
	defer stop()
	fmt.Fprintln(out, l.Addr())
	for {
		c, err := l.Accept()
		if err != nil {
			return nil // the listener is closed: the measurement is over
		}
		buf := make([]byte, 256<<10)
		for left := *n; left > 0; {
			k, err := c.Write(buf[:min(int64(len(buf)), left)])
			if err != nil {
				return err
			}
			left -= int64(k)
		}
		c.Close()
	}
}

// ownAddr returns the address of eth0 in the current namespace.
func ownAddr() (netip.Addr, error) {
	i, err := net.InterfaceByName("eth0")
	if err != nil {
		return netip.Addr{}, err
	}
	addrs, err := i.Addrs()
	if err != nil {
		return netip.Addr{}, err
	}
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Is4() {
			return p.Addr(), nil
		}
	}
	return netip.Addr{}, errors.New("eth0 has no IPv4 address")
}

// cubic selects the same congestion control for both sides of a comparison. Others use pacing, which would hide
// differences.
func cubic(_, _ string, c syscall.RawConn) error {
	var serr error
	err := c.Control(func(fd uintptr) {
		serr = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "cubic")
	})
	return errors.Join(err, serr)
}

// streamResult has the bytes and the elapsed seconds of a transfer, and the CPU time of the whole machine meanwhile,
// because softirqs do not belong to a process.
type streamResult struct {
	Bytes     int64
	Wall, CPU float64
}

// pullStream reads all data from -from, in the namespace at -netns.
func pullStream(ctx context.Context, args []string, out io.Writer) error {
	fs := flag.NewFlagSet("pull", flag.ContinueOnError)
	ns := fs.String("netns", "", "")
	from := fs.String("from", "", "")
	if err := fs.Parse(args); err != nil {
		return err
	}
	var c net.Conn
	if err := netns.Do(*ns, func() (err error) {
		c, err = (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, "tcp", *from)
		return err
	}); err != nil {
		return err
	}
	defer c.Close()
	busy, start := busySeconds(), time.Now()
	buf := make([]byte, 256<<10)
	var total int64
	for {
		n, err := c.Read(buf)
		total += int64(n)
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
	}
	return json.NewEncoder(out).Encode(streamResult{total, time.Since(start).Seconds(), busySeconds() - busy})
}

// busySeconds returns the machine's CPU time that was not idle, from /proc/stat (proc(5), in USER_HZ of 1/100 s).
func busySeconds() float64 {
	b, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0
	}
	line, _, _ := strings.Cut(string(b), "\n")
	var busy float64
	for i, f := range strings.Fields(line)[1:] {
		if v, err := strconv.ParseFloat(f, 64); err == nil && i != 3 && i != 4 { // idle, iowait
			busy += v
		}
	}
	return busy / 100
}
