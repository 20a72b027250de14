package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	labs "github.com/swarmnet/swarmnet/internal/lab"
)

// banList has the commands of a firewall with a list of bans. fill reads the list's addresses, and the others take $1.
type banList struct {
	name, fill, ban, unban, dropPort, admitPort string
}

func banLists() []banList {
	lists := []banList{{
		name: "nftables",
		fill: `nft 'table inet host { set bans { type ipv4_addr; flags timeout; }
				chain ports {}; chain in { type filter hook input priority 0; ip saddr @bans drop; jump ports; }; }'
			xargs -n 2000 sh -c 'nft add element inet host bans { $(printf "%s timeout 4h, " "$@") }' -`,
		ban: "nft add element inet host bans { $1 timeout 4h }", unban: "nft delete element inet host bans { $1 }",
		dropPort: "nft add rule inet host ports tcp dport $1 drop", admitPort: "nft flush chain inet host ports",
	}}
	for _, tool := range []string{"iptables-nft", "iptables-legacy"} {
		lists = append(lists, banList{
			name: "an ipset, " + tool,
			fill: `ipset create bans hash:net timeout 14400 maxelem 200000; sed 's/^/add bans /' | ipset restore
				` + tool + " -A INPUT -m set --match-set bans src -j DROP",
			ban: "ipset add bans $1", unban: "ipset del bans $1",
			dropPort: tool + " -w -A INPUT -p tcp --dport $1 -j DROP", admitPort: tool + " -w -D INPUT 2",
		})
	}
	return lists
}

// banCosts measures a daemon with a published port beside lists of bans. The labs of a list's sizes run side by side.
func banCosts(ctx context.Context, _ *lab, out io.Writer) error {
	sizes := []int{100, 100_000}
	for _, list := range banLists() {
		var both errgroup.Group
		rows := make([][]row, len(sizes))
		for i, size := range sizes {
			both.Go(func() (err error) {
				rows[i], err = measureBans(ctx, list, size)
				return err
			})
		}
		if err := both.Wait(); err != nil {
			return fmt.Errorf("%s: %w", list.name, err)
		}
		for i, size := range sizes {
			fmt.Fprintf(out, "%d bans in %s:\n", size, list.name)
			table(out, rows[i]...)
			fmt.Fprintln(out)
		}
	}
	return nil
}

// banLab is a lab of one node, and the CPU time that its daemon takes at rest.
type banLab struct {
	*lab
	pids []int
	idle float64 // of one core
}

// banWindow is the time for which a change is measured. It has one of the daemon's periodic checks.
const banWindow = 4 * time.Second

func measureBans(ctx context.Context, list banList, size int) ([]row, error) {
	l, err := newLab(ctx, os.Getenv("SWARMNET_BIN"), fmt.Sprintf("bans%d-", size), "--managers", "1")
	if err != nil {
		return nil, err
	}
	defer l.down()
	b := &banLab{lab: l}
	b.pids, err = membersOf(l.name + "/")
	if err != nil {
		return nil, err
	}
	const addresses = `awk 'BEGIN { for (i = 0; i < %d; i++) printf "10.%%d.%%d.%%d\n", i / 16384, i / 128 %% 128, i %% 128 * 2 }'`
	setUp := "swarmnet service create --name web -p 8080:80 -- swarmnet whoami; " + fmt.Sprintf(addresses, size) + " | { " + list.fill + "\n}"
	if _, err := l.on(ctx, "n1", "sh", "-ec", setUp); err != nil {
		return nil, err
	}
	if err := sleep(ctx, 10*banWindow); err != nil { // the daemon verifies its caches after 30 s
		return nil, err
	}
	const idleTime = 15 * banWindow
	before := cpuOfAll(b.pids)
	if err := sleep(ctx, idleTime); err != nil {
		return nil, err
	}
	b.idle = (cpuOfAll(b.pids) - before) / idleTime.Seconds()

	const rounds = 5
	client := labs.Addr(labs.Outside).String()
	var banCPU, banTime, ruleTime, portCPU, portTime, ignored sample
	for i := range rounds {
		port := strconv.Itoa(9000 + i)
		for _, step := range []struct {
			script, argument, port, state string
			cpu, took                     *sample
		}{
			{list.ban, client, "8080", "closed", &banCPU, &banTime},
			{list.unban, client, "8080", "open", &banCPU, &banTime},
			{list.dropPort, "8080", "8080", "closed", &ignored, &ruleTime},
			{list.admitPort, "", "8080", "open", &ignored, &ruleTime},
			{"swarmnet service update -d --publish-add $1:80 web", port, port, "open", &portCPU, &portTime},
		} {
			cpu, took, err := b.change(ctx, step.script, step.argument, step.port, step.state)
			if err != nil {
				return nil, err
			}
			*step.cpu, *step.took = append(*step.cpu, 1000*cpu), append(*step.took, took)
		}
	}

	const busyBans = 40
	before, began := cpuOfAll(b.pids), time.Now()
	busy := fmt.Sprintf("for i in $(seq %d); do set -- 10.99.0.$i; %s; sleep 0.5; done", busyBans, list.ban)
	if _, err := l.on(ctx, "n1", "sh", "-ec", busy); err != nil {
		return nil, err
	}
	busyShare := (cpuOfAll(b.pids) - before) / time.Since(began).Seconds()
	return []row{
		{"CPU at rest", "% of a core", sample{100 * b.idle}}, {"CPU with two bans a second", "% of a core", sample{100 * busyShare}},
		{"a ban or its end: CPU", "ms", banCPU}, {"a ban or its end: until it applies", "s", banTime},
		{"a new port: CPU", "ms", portCPU}, {"a new port: until it is open", "s", portTime},
		{"a rule: until it applies", "s", ruleTime},
	}, nil
}

// change runs a script. It returns the daemon's CPU time beyond that at rest, and the time until a port is in a state for
// a client outside.
func (b *banLab) change(ctx context.Context, script, argument, port, state string) (cpu, took float64, err error) {
	before, began := cpuOfAll(b.pids), time.Now()
	var client errgroup.Group
	client.Go(func() error {
		text, err := b.helper(ctx, "outside", "reach", "192.0.2.1:"+port, state)
		at, _ := strconv.ParseInt(text, 10, 64) // the helper fails or prints a time
		took = time.Unix(0, at).Sub(began).Seconds()
		return err
	})
	if _, err := b.on(ctx, "n1", "sh", "-ec", script, "-", argument); err != nil {
		return 0, 0, err
	}
	if err := client.Wait(); err != nil {
		return 0, 0, err
	}
	err = sleep(ctx, banWindow-time.Since(began))
	return cpuOfAll(b.pids) - before - b.idle*time.Since(began).Seconds(), took, err
}

// awaitPortState connects to an address until it is open, or closed. It prints that time in Unix nanoseconds.
func awaitPortState(ctx context.Context, args []string, out io.Writer) error {
	var tried time.Time
	err := until(ctx, 2*time.Minute, args[0]+" is "+args[1], func() (bool, error) {
		tried = time.Now()
		c, err := net.DialTimeout("tcp", args[0], 100*time.Millisecond)
		if err == nil {
			c.Close()
		}
		return (err == nil) == (args[1] == "open"), nil
	})
	if err == nil {
		fmt.Fprintln(out, tried.UnixNano())
	}
	return err
}
