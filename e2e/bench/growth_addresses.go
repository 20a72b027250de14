package main

import (
	"context"
	"fmt"
	"math/bits"
	"os"
	"time"
)

// crashFor is the time for which the crash loops run first. It is enough for each to use all addresses of its network.
const crashFor = 20 * time.Second

// besideCrashLoops measures the time for two more tasks of a healthy service, on a small network with tasks that crash.
// The network is a /28, or as large as it must be for two addresses of each crash loop.
func besideCrashLoops(ctx context.Context, sizes []int) ([]series, error) {
	l, err := newLab(ctx, os.Getenv("SWARMNET_BIN"), "addresses", "--managers", "1")
	if err != nil {
		return nil, err
	}
	defer l.down()
	const others = 8 // two virtual addresses, three healthy tasks, the gateway, and the ends of the subnet
	for i, loops := range sizes {
		length := min(28, 32-bits.Len(uint(2*loops+others-1)))
		script := fmt.Sprintf(`swarmnet network create -d overlay --subnet 10.77.%[1]d.0/%[2]d net%[1]d
			swarmnet service create --name web%[1]d --network net%[1]d -- sleep 1d
			swarmnet service create -d --name loop%[1]d --network net%[1]d --replicas %[3]d \
				--restart-delay 1s -- false`,
			i, length, loops)
		if _, err := l.on(ctx, "n1", "sh", "-ec", script); err != nil {
			return nil, err
		}
	}
	if err := sleep(ctx, crashFor); err != nil {
		return nil, err
	}
	wait := series{what: "two more tasks of a healthy service", unit: "s", goal: ofOneChange}
	for i := range sizes {
		began := time.Now()
		if _, err := l.swarm(ctx, "service", "scale", fmt.Sprintf("web%d=3", i)); err != nil {
			return nil, err
		}
		wait.costs = append(wait.costs, time.Since(began).Seconds())
	}
	return []series{wait}, nil
}
