package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	labs "github.com/swarmnet/swarmnet/lab"
)

const (
	removalRuns = 3
	beaconPort  = ":9000"
)

// removal measures how long the members accept the packets and the gossip key of a removed worker. Its daemon is
// stopped, so it does not learn of the removal and its sandbox keeps sending.
func removal(ctx context.Context, _ *lab, out io.Writer) error {
	var packets, keys sample
	for range removalRuns {
		p, k, err := removeWorker(ctx)
		if err != nil {
			return err
		}
		packets, keys = append(packets, p.Seconds()), append(keys, k.Seconds())
	}
	table(out, row{"its last VXLAN packet is delivered (goal: 2)", "s", packets},
		row{"no node accepts its gossip key (goal: 10)", "s", keys})
	return nil
}

func removeWorker(ctx context.Context) (packets, key time.Duration, err error) {
	l, err := newLab(ctx, os.Getenv("SWARMNET_BIN"), "removal")
	if err != nil {
		return 0, 0, err
	}
	defer l.down()
	nodes, err := labs.Open(l.name)
	if err != nil {
		return 0, 0, err
	}
	worker, err := nodes.Add(ctx, false)
	if err != nil {
		return 0, 0, err
	}
	members := []string{"n1", "n2", "n3"}
	accepting := func(want int) error {
		return until(ctx, time.Minute, fmt.Sprint(want, " nodes accept the key"), func() (bool, error) {
			data := filepath.Join(nodes.Dir(), worker, "data")
			n, err := nodes.Swarmnet(ctx, worker, "probe", "gossip", "--timeout", "200ms", data)
			return n == strconv.Itoa(want), err
		})
	}
	err = errors.Join(l.startBeacon(ctx, worker, members), nodes.Stop(worker, false), accepting(len(members)))
	if err != nil {
		return 0, 0, err
	}
	start := time.Now()
	if _, err := l.swarm(ctx, "node", "rm", "--force", worker); err != nil {
		return 0, 0, err
	}
	if err := accepting(0); err != nil {
		return 0, 0, err
	}
	key = time.Since(start)
	for _, n := range members {
		last, err := l.lastBeacon(ctx, n)
		if err != nil {
			return 0, 0, err
		}
		packets = max(packets, last.Sub(start))
	}
	if packets == 0 || packets >= key {
		return 0, 0, fmt.Errorf("packets ended before the removal, or did not end: the last came after %v", packets)
	}
	return packets, key, nil
}

// startBeacon makes a sandbox on one node send to a sandbox on each other node, and waits until all receive that.
func (l *lab) startBeacon(ctx context.Context, from string, to []string) error {
	_, err := l.swarm(ctx, "network", "create", "-d", "overlay", "--attachable", "app")
	run := func(node string, helper ...string) {
		if err == nil {
			argv := []string{"swarmnet", "run", "-d", "--name", "on-" + node, "--network", "app", "--", l.self}
			_, err = l.on(ctx, node, append(argv, helper...)...)
		}
	}
	sender := []string{"beacon"}
	for _, n := range to {
		run(n, "arrivals")
		sender = append(sender, "on-"+n)
	}
	run(from, sender...)
	for _, n := range to {
		if err == nil {
			err = until(ctx, time.Minute, "a packet on "+n, func() (bool, error) {
				last, err := l.lastBeacon(ctx, n)
				return !last.IsZero(), err
			})
		}
	}
	return err
}

// lastBeacon returns the time at which the last packet arrived on a node, or zero.
func (l *lab) lastBeacon(ctx context.Context, node string) (time.Time, error) {
	line, err := l.on(ctx, node, "swarmnet", "logs", "--tail", "1", "on-"+node)
	if err != nil || line == "" {
		return time.Time{}, err
	}
	return time.Parse(time.RFC3339Nano, line)
}

// beacon sends a UDP packet to each host every 10 ms.
func beacon(ctx context.Context, hosts []string, _ io.Writer) error {
	conns := map[string]net.Conn{}
	return until(ctx, time.Hour, "the end of the lab", func() (bool, error) {
		for _, h := range hosts {
			if conns[h] == nil {
				conns[h], _ = net.Dial("udp", h+beaconPort) // the name may not be known yet
			} else {
				conns[h].Write([]byte{0}) //nolint:errcheck // only arrivals count
			}
		}
		return false, nil
	})
}

// arrivals prints the time of each packet from beacon.
func arrivals(ctx context.Context, _ []string, out io.Writer) error {
	c, err := net.ListenPacket("udp", beaconPort)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { c.Close() })
	for {
		if _, _, err := c.ReadFrom(make([]byte, 1)); err != nil {
			return err
		}
		fmt.Fprintln(out, time.Now().Format(time.RFC3339Nano))
	}
}
