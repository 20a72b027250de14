package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

// homePaths compares the CPU time of a stream on each kind of path with that of the last release's encrypted network.
// SWARMNET_MIB sets the size of a transfer, for slow machines.
func homePaths(ctx context.Context, _ *lab, out io.Writer) error {
	mib, _ := strconv.Atoi(os.Getenv("SWARMNET_MIB"))
	mib = cmp.Or(mib, 64)
	type path struct {
		name        string
		lab         *lab
		nodes, pair [2]string
		cpu         sample
	}
	var paths []*path
	for i, setup := range []struct {
		program, flags string
		names          []string // of the paths from n2 to n3, n4, …
	}{
		{"SWARMNET_OLD", "--workers 2", []string{"last release"}},
		{"SWARMNET_BIN", "--workers 2", []string{"cluster without homes"}},
		{"SWARMNET_BIN", "--home n2,n3 --home n4 --home n5:random",
			[]string{"direct, on the LAN", "direct, with both routers", "relayed, with both routers"}},
	} {
		flags := strings.Fields("--managers 1 " + setup.flags)
		l, err := newLab(ctx, os.Getenv(setup.program), fmt.Sprint("homes", i, "-"), flags...)
		if err != nil {
			return err
		}
		defer l.down()
		_, err = l.swarm(ctx, "network", "create", "-d", "overlay", "--attachable", "--encrypted", "b")
		if err != nil {
			return err
		}
		for j, name := range setup.names {
			p := &path{name: name, lab: l, nodes: [2]string{"n2", fmt.Sprint("n", 3+j)}}
			for k, node := range p.nodes {
				id, err := l.on(ctx, node, "swarmnet", "run", "-d", "--network", "b", "--", "sleep", "86400")
				if err != nil {
					return err
				}
				p.pair[k] = "/run/swarmnet/netns/sb-" + id
			}
			paths = append(paths, p)
		}
	}
	for run := range 1 + 2*streamRuns {
		for _, p := range paths {
			r, err := p.lab.transfer(ctx, p.nodes, p.pair, mib<<20)
			if err != nil {
				return err
			}
			if run > 0 { // the paths settle during the first
				p.cpu = append(p.cpu, r.CPU*1024/float64(mib))
			}
		}
	}
	rows := []row{{paths[0].name + ", CPU", "s/GiB", paths[0].cpu}}
	for _, p := range paths[1:] {
		rows = append(rows, row{p.name, "x", ratios(p.cpu, paths[0].cpu)})
	}
	kinds, err := paths[2].lab.swarm(ctx, "node", "inspect", "-f", "{{range .Paths}}, {{.Node}} {{.Kind}}{{end}}", "n2")
	fmt.Fprintf(out, "WireGuard: %s%s\n", wireguard.Implementation(), kinds)
	table(out, rows...)
	return err
}
