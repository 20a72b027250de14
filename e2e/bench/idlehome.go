package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// idleHome compares the traffic of an idle outbound-only worker with that of the last release. The worker is alone in
// its home, and runs a task of a published service.
func idleHome(ctx context.Context, _ *lab, out io.Writer) error {
	const (
		settle = 40 * time.Second
		window = 4 * time.Minute // the longest period of the probes
		month  = 30 * 24 * time.Hour
	)
	var labs []*lab
	for i, program := range []string{"SWARMNET_OLD", "SWARMNET_BIN"} {
		flags := strings.Fields("--home n4 --home n5 --home n6:random")
		l, err := newLab(ctx, os.Getenv(program), fmt.Sprint("idlehome", i, "-"), flags...)
		if err != nil {
			return err
		}
		defer l.down()
		_, err = l.swarm(ctx, "service", "create", "--name", "web", "--mode", "global", "-p", "8080:80", "--",
			"swarmnet", "whoami")
		if err != nil {
			return err
		}
		labs = append(labs, l)
	}
	var bytes [2]float64
	for _, reading := range []struct {
		after time.Duration
		sign  float64
	}{{settle, -1}, {window, 1}} {
		wake.Sleep(ctx, reading.after)
		for i, l := range labs {
			n, err := l.underlayBytes(ctx, "n4")
			if err != nil {
				return err
			}
			bytes[i] += reading.sign * n
		}
	}
	monthly := func(n float64) sample { return sample{n * float64(month/window) / 1e9} }
	table(out, row{"last release", "GB/month", monthly(bytes[0])}, row{"this version", "GB/month", monthly(bytes[1])},
		row{"ratio", "x", sample{bytes[1] / bytes[0]}})
	return nil
}

// underlayBytes returns the bytes that a node has sent and received, with their Ethernet headers.
func (l *lab) underlayBytes(ctx context.Context, node string) (float64, error) {
	devices, err := l.on(ctx, node, "cat", "/proc/net/dev")
	if err != nil {
		return 0, err
	}
	return trafficOf(node, devices)
}

// trafficOf returns the bytes that a node has sent and received, from its /proc/net/dev.
func trafficOf(node, devices string) (float64, error) {
	for line := range strings.Lines(devices) {
		counters, found := strings.CutPrefix(strings.TrimSpace(line), "eth0:")
		if f := strings.Fields(counters); found && len(f) > 8 {
			received, _ := strconv.ParseFloat(f[0], 64)
			sent, _ := strconv.ParseFloat(f[8], 64)
			return received + sent, nil
		}
	}
	return 0, fmt.Errorf("%s has no eth0", node)
}
