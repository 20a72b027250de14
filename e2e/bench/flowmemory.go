package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	tallykernel "github.com/swarmnet/swarmnet/overlay/tally/kernel"
)

const flowClients, flowSandboxes = 100_000, 15

// rememberClients measures the kernel's memory for the counters of sandboxes. They have no conntrack: such sandboxes
// have the most sets, and no other memory for a client. The figures are those of the whole machine, so only their
// median tells something.
func rememberClients(ctx context.Context, _ []string, out io.Writer) (err error) {
	s, err := newStage()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close(ctx)) }()
	if err := s.host("client", netip.MustParseAddr("10.9.0.1")); err != nil {
		return err
	}
	var kib [2]sample
	for i := range flowSandboxes {
		name, addr := fmt.Sprint("box", i), netip.AddrFrom4([4]byte{10, 9, 0, byte(2 + i)})
		if err := errors.Join(s.host(name, addr), s.gateway(name, netip.MustParseAddr("10.9.0.1"))); err != nil {
			return err
		}
		want := &tallykernel.Sandbox{Subnets: []netip.Prefix{netip.PrefixFrom(addr, 24).Masked()}}
		before, err1 := kernelKiB()
		err2 := tallykernel.Apply(ctx, &nft.Clocks{}, &tallykernel.Memo{}, s.path(name), want)
		empty, err3 := kernelKiB()
		err4 := netns.Do(s.path("client"), func() error { return sendAsClients(addr) })
		full, err5 := kernelKiB()
		counters, _, err6 := tallykernel.Read(&nft.Clocks{}, s.path(name), time.Time{})
		if err := errors.Join(err1, err2, err3, err4, err5, err6); err != nil {
			return err
		}
		var sum uint64
		for _, c := range counters {
			if c.Protocol == "tcp" {
				sum += c.Count
			}
		}
		if sum != flowClients {
			return fmt.Errorf("%d of %d connections were counted", sum, flowClients)
		}
		kib[0], kib[1] = append(kib[0], empty-before), append(kib[1], full-before)
	}
	return json.NewEncoder(out).Encode(kib)
}

// sendAsClients sends a SYN and a datagram to port 80 from each client. The sandbox counts them, and then drops them
// for their checksums, so nothing is answered.
func sendAsClients(to netip.Addr) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	headers := map[byte][]byte{
		unix.IPPROTO_TCP: {0: 0x80, 3: targetPort, 12: 0x50, 13: 0x02, 14: 1, 19: 0},
		unix.IPPROTO_UDP: {0: 0x80, 3: targetPort, 5: 8, 7: 1},
	}
	from := netip.MustParseAddr("10.128.0.0")
	for range flowClients {
		from = from.Next()
		for proto, header := range headers {
			packet := slices.Concat([]byte{0: 0x45, 8: 64, 9: proto, 11: 0}, from.AsSlice(), to.AsSlice(), header)
			if err := unix.Sendto(fd, packet, 0, &unix.SockaddrInet4{Addr: to.As4()}); err != nil {
				return err
			}
		}
	}
	return nil
}

// kernelKiB returns the memory of the kernel's allocators, after a pause for deferred frees.
func kernelKiB() (sum float64, err error) {
	time.Sleep(200 * time.Millisecond)
	text, err := os.ReadFile("/proc/meminfo")
	for line := range strings.Lines(string(text)) {
		var name string
		var kib float64
		if _, err := fmt.Sscan(line, &name, &kib); err == nil && (name == "SUnreclaim:" || name == "Percpu:") {
			sum += kib
		}
	}
	return sum, err
}
