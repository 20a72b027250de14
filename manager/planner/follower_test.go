package planner

import (
	"reflect"
)

// run returns the plan for the current state, and checks that the Follower agrees with the plan from nothing.
func (c *cluster) run() Result {
	c.t.Helper()
	got, want := c.follower.Run(c.s, c.now, c.leaderSince), Run(c.s, c.now, c.leaderSince)
	if !reflect.DeepEqual(got, want) {
		c.t.Fatalf("the Follower plans\n%+v\nbut from nothing the plan is\n%+v", got, want)
	}
	return want
}
