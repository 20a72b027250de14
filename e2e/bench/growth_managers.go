package main

import (
	"context"
	"time"
)

// changeOnManager measures a manager's CPU time for the replacement of one task, from the call to the new task's
// report. Ten stand-ins know all services, because these share a network.
func changeOnManager(ctx context.Context, sizes []int) ([]series, error) {
	const nodes, changes = 10, 40
	s := series{what: "a task is replaced: CPU of the manager, for each node", unit: "ms", goal: ofOneChange}
	err := withCrowd(ctx, 1, func(c *crowdLab) error {
		if _, err := c.order("nodes", nodes); err != nil {
			return err
		}
		for _, services := range sizes {
			if _, err := c.order("services", services); err != nil {
				return err
			}
			if err := sleep(ctx, time.Second); err != nil { // for the last rounds of their creation
				return err
			}
			before := c.cpu()
			for i := range changes {
				if _, err := c.order("change", services-1-i); err != nil {
					return err
				}
			}
			s.costs = append(s.costs, (c.cpu()-before)*1000/changes/nodes)
		}
		return nil
	})
	return []series{s}, err
}
