package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"time"
)

const (
	// newServices is the number of services that are measured at each size.
	newServices = 8
	// aftermath is the time after a service is up that still counts for it: kernel events follow, and sets are saved.
	aftermath = 300 * time.Millisecond
)

// growNetworks measures the CPU time of three daemons for a new service with its own network and published port, beside
// many such services. The daemons' regular work in the same time is included, and also measured by itself.
func growNetworks(ctx context.Context, sizes []int) ([]series, error) {
	l, err := newLab(ctx, os.Getenv("SWARMNET_BIN"), "networks")
	if err != nil {
		return nil, err
	}
	defer l.down()
	daemons, err := l.findDaemons(ctx, "n1", "n2", "n3")
	if err != nil {
		return nil, err
	}
	one := series{what: "a new service with its network and port", unit: "ms", goal: ofOneChange}
	idle := series{what: "three idle daemons, of a core", unit: "%", goal: ofEverything}
	have := 0
	for _, size := range sizes {
		if err := l.addServices(ctx, have, size, 0); err != nil {
			return nil, err
		}
		if err := sleep(ctx, 4*time.Second); err != nil {
			return nil, err
		}
		const idleFor = 8 * time.Second // twice the interval of the regular checks
		rest, err := daemons.cpuDuring(ctx, func() error { return sleep(ctx, idleFor) })
		if err != nil {
			return nil, err
		}
		have = size + newServices
		busy, err := daemons.cpuDuring(ctx, func() error { return l.addServices(ctx, size, have, aftermath) })
		if err != nil {
			return nil, err
		}
		one.costs, idle.costs = append(one.costs, 1000*busy/newServices), append(idle.costs, 100*rest/idleFor.Seconds())
	}
	return []series{one, idle}, nil
}

// addServices adds the services with the numbers from first to before end, each when the one before is up and a
// pause is over. Without a pause it only waits for every eighth.
func (l *lab) addServices(ctx context.Context, first, end int, pause time.Duration) error {
	const script = `for i in $(seq $1 $2); do
		detach=; [ $3 = 0 ] && [ $((i % 8)) != 7 ] && detach=--detach
		swarmnet network create -d overlay --subnet 10.$((100 + i / 256)).$((i % 256)).0/24 net$i &&
		swarmnet service create $detach --name s$i --network net$i --publish $((10000 + i)):80 -- swarmnet whoami &&
		sleep $3 || exit
	done`
	from, to := strconv.Itoa(first), strconv.Itoa(end-1)
	_, err := l.on(ctx, "n1", "sh", "-c", script, "sh", from, to, fmt.Sprint(pause.Seconds()))
	return err
}

// labDaemons has the process ids of daemons by node. They are looked up once, because that takes seconds among hundreds
// of tasks, and the daemons' work meanwhile would count.
type labDaemons struct {
	lab  *lab
	pids map[string]string
}

func (l *lab) findDaemons(ctx context.Context, nodes ...string) (d labDaemons, err error) {
	d = labDaemons{l, map[string]string{}}
	for _, n := range nodes {
		if d.pids[n], err = l.on(ctx, n, "pgrep", "-of", "^[^ ]*swarmnet daemon"); err != nil {
			return d, err
		}
	}
	return d, nil
}

// cpu returns the CPU time of the daemons so far, in seconds.
func (d labDaemons) cpu(ctx context.Context) (seconds float64, err error) {
	for node, pid := range d.pids {
		text, err := d.lab.on(ctx, node, "awk", "{ print ($14 + $15) / 100 }", "/proc/"+pid+"/stat") // proc(5)
		if err != nil {
			return 0, err
		}
		used, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return 0, err
		}
		seconds += used
	}
	return seconds, nil
}

// cpuDuring returns the CPU time that the daemons take while fn runs, in seconds.
func (d labDaemons) cpuDuring(ctx context.Context, fn func() error) (float64, error) {
	before, err := d.cpu(ctx)
	if err != nil {
		return 0, err
	}
	if err := fn(); err != nil {
		return 0, err
	}
	after, err := d.cpu(ctx)
	return after - before, err
}
