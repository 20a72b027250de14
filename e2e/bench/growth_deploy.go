package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
)

// deployScript deploys the stack in its argument, and prints the CPU time of the client in user and in kernel mode.
const deployScript = `TIMEFORMAT='%U %S'
exec 3>&2 2>&1
time swarmnet stack deploy --detach --resolve-image never -c - app <<<"$1" >/dev/null 2>&3`

// deployOnOneVolume measures the CPU time of deploying a new stack in which all services write to one volume. The
// measurement ends when the stand-in nodes have reported the tasks. Each size has its own cluster.
func deployOnOneVolume(ctx context.Context, sizes []int) ([]series, error) {
	client := series{what: "a stack on one volume: CPU of the client", unit: "ms", goal: ofEverything}
	manager := series{what: "CPU of the manager", unit: "ms", goal: ofEverything}
	for _, services := range sizes {
		err := withCrowd(ctx, 1, func(c *crowdLab) error {
			if _, err := c.order("nodes", 3); err != nil {
				return err
			}
			before := c.cpu()
			times, err := c.on(ctx, "n1", "bash", "-c", deployScript, "bash", stackOnOneVolume(services))
			if err != nil {
				return err
			}
			if _, err := c.order("tasks", services); err != nil {
				return err
			}
			manager.costs = append(manager.costs, 1000*(c.cpu()-before))
			var user, system float64
			_, err = fmt.Sscan(times, &user, &system)
			client.costs = append(client.costs, 1000*(user+system))
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return []series{client, manager}, nil
}

func stackOnOneVolume(services int) string {
	lines := []string{"networks: {default: {name: shared, external: true}}", "volumes: {data: {}}", "services:"}
	for i := range services {
		lines = append(lines, "  s"+strconv.Itoa(i)+": {image: localhost/app:1, volumes: [data:/data]}")
	}
	return strings.Join(lines, "\n")
}
