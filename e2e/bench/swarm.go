package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// Counts of instructions repeat, so few rounds suffice.
const swarmRounds = 21

// againstSwarm runs swarm.sh in a virtual machine.
func againstSwarm(ctx context.Context, _ *lab, out io.Writer) error {
	if os.Geteuid() != 0 {
		fmt.Fprintln(out, "not measured: it needs root, to make a disk with Docker")
		return nil
	}
	cmd := exec.CommandContext(ctx, "make", "-s", "e2e-vm", "SUITE=bench-swarm")
	cmd.Stdout, cmd.Stderr = out, os.Stderr
	return cmd.Run()
}

// swarmKinds are the columns of the comparison: turnKinds, and then a request on a quiet connection.
var swarmKinds = [...]string{"a connection", "a request", "a MB", "a quiet request"}

// switchWay leads through nothing but a switch.
const switchWay = "switch"

// measuredWay is a way on one side, with the CPU time of each of swarmKinds in nanoseconds.
type measuredWay struct {
	Side, Way string
	Crossings float64 // of the switch by each packet
	Nginx     float64 // requests a second; 0: not measured
	Nanos     [len(swarmKinds)]float64
	Seen      netip.Addr
}

// measureWays reads lines of the form SIDE WAY CLIENT-NAMESPACE SERVER-NAMESPACE ADDRESS:PORT CROSSINGS NGINX, and
// prints a measuredWay for each.
func measureWays(_ context.Context, _ []string, out io.Writer) error {
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		var m measuredWay
		var client, server, address string
		_, err := fmt.Sscan(lines.Text(), &m.Side, &m.Way, &client, &server, &address, &m.Crossings, &m.Nginx)
		if err == nil {
			err = netns.Do(client, func() error { return m.measure(server, address) })
		}
		if err == nil {
			err = json.NewEncoder(out).Encode(m)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", lines.Text(), err)
		}
	}
	return lines.Err()
}

func (m *measuredWay) measure(server, address string) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	way, err := newTurnWay(server, to)
	if err != nil {
		return err
	}
	defer way.stopListening()
	costs, err := takeTurns([]*turnWay{way}, swarmRounds)
	if err != nil {
		return err
	}
	quiet, err := quietRequests(way)
	for k, micros := range append(costs[0].Micros[:], quiet) {
		m.Nanos[k] = 1e3 * micros.median()
	}
	m.Seen = costs[0].Seen
	return err
}

// quietRequests returns the CPU time of requests that come too seldom for any cache.
func quietRequests(way *turnWay) (micros sample, err error) {
	for range swarmRounds {
		time.Sleep(300 * time.Millisecond)
		began := threadMicros()
		if err := way.request(way.short); err != nil {
			return nil, err
		}
		micros = append(micros, threadMicros()-began)
	}
	return micros, nil
}

// compareWays reads the output of measureWays. It prints each cost, and its ratio to the same way of the side swarm.
//
// Docker loads br_netfilter, which slows every bridge of the machine, also the switch. Real hosts would not pay for
// that, so each side's costs are reduced by what its switch costs more than the first side's.
func compareWays(_ context.Context, _ []string, out io.Writer) error {
	var all []measuredWay
	for in := json.NewDecoder(os.Stdin); in.More(); {
		var m measuredWay
		if err := in.Decode(&m); err != nil {
			return err
		}
		all = append(all, m)
	}
	measured := map[[2]string]measuredWay{}
	for _, m := range all {
		measured[[2]string{m.Side, m.Way}] = m
	}
	nanos := func(m measuredWay, kind int) float64 {
		own, first := measured[[2]string{m.Side, switchWay}], measured[[2]string{all[0].Side, switchWay}]
		return m.Nanos[kind] - m.Crossings*(own.Nanos[kind]-first.Nanos[kind])
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "side\tway\t%s\t\tnginx, a second\t\tthe task sees\n", strings.Join(swarmKinds[:], "\t\t"))
	for _, m := range all {
		if m.Way == switchWay {
			continue
		}
		swarm := measured[[2]string{"swarm", m.Way}]
		fmt.Fprintf(w, "%s\t%s\t", m.Side, m.Way)
		for kind := range swarmKinds {
			fmt.Fprintf(w, "%.0f\t%.3f\t", nanos(m, kind), nanos(m, kind)/nanos(swarm, kind))
		}
		if m.Nginx > 0 {
			fmt.Fprintf(w, "%.0f\t%.3f\t", m.Nginx, m.Nginx/swarm.Nginx)
		} else {
			fmt.Fprint(w, "\t\t")
		}
		fmt.Fprintln(w, m.Seen)
	}
	return w.Flush()
}
