package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"text/tabwriter"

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
	cmd := exec.CommandContext(ctx, "make", "-s", "bench-swarm")
	cmd.Stdout, cmd.Stderr = out, os.Stderr
	return cmd.Run()
}

// compareWays reads lines of the form SIDE WAY CLIENT-NAMESPACE SERVER-NAMESPACE ADDRESS:PORT. It prints the CPU time
// of each in nanoseconds, and its ratio to the same way of the first side.
func compareWays(_ context.Context, _ []string, out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "side\tway\ta connection\t\ta request\t\ta MB\t\tthe task sees")
	first := map[string]turnCosts{}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		f := strings.Fields(lines.Text())
		if len(f) != 5 {
			return fmt.Errorf("%q: expected five words", lines.Text())
		}
		costs, err := measureWay(f[2], f[3], f[4])
		if err != nil {
			return fmt.Errorf("%s %s: %w", f[0], f[1], err)
		}
		if _, ok := first[f[1]]; !ok {
			first[f[1]] = costs
		}
		fmt.Fprintf(w, "%s\t%s\t", f[0], f[1])
		for k, micros := range costs.Micros {
			fmt.Fprintf(w, "%.0f\t%.3f\t", 1e3*micros.median(), micros.median()/first[f[1]].Micros[k].median())
		}
		fmt.Fprintln(w, costs.Seen)
	}
	return errors.Join(lines.Err(), w.Flush())
}

func measureWay(client, server, address string) (costs turnCosts, err error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return costs, err
	}
	err = netns.Do(client, func() error {
		way, err := newTurnWay(server, to)
		if err != nil {
			return err
		}
		defer way.stopListening()
		all, err := takeTurns([]*turnWay{way}, swarmRounds)
		if err == nil {
			costs = all[0]
		}
		return err
	})
	return costs, err
}
