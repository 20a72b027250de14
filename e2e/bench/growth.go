package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
)

// Goals for the exponent of a cost.
const (
	ofOneChange  = 0.3 // also of one node's share: ten times the size, twice the cost
	ofEverything = 1.1
)

// series is a cost at growing sizes.
type series struct {
	what, unit string
	goal       float64 // 0 if there is none
	costs      sample  // one for each size
}

// growthCase measures some series at its sizes, which are N, 2N, 4N and 8N.
type growthCase struct {
	name, of string // of names what the sizes count
	n        int
	measure  func(ctx context.Context, sizes []int) ([]series, error)
}

var growthCases = []growthCase{
	{"networks", "services", 40, growNetworks},
	{"fabric", "networks", 50, growFabric},

	{"managers", "services", 200, changeOnManager},
	{"deploy", "services", 25, deployOnOneVolume},

	{"nodes", "nodes", 5, growingNodes},

	{"addresses", "crash loops", 1, besideCrashLoops},
}

// growth measures how costs grow with the cluster. SWARMNET_GROWTH selects cases by name, separated by commas.
func growth(ctx context.Context, _ *lab, out io.Writer) error {
	only := strings.FieldsFunc(os.Getenv("SWARMNET_GROWTH"), func(r rune) bool { return r == ',' })
	for _, name := range only {
		if !slices.ContainsFunc(growthCases, func(c growthCase) bool { return c.name == name }) {
			return fmt.Errorf("SWARMNET_GROWTH names %q, which is no case of e2e/bench/growth.go", name)
		}
	}
	for _, c := range growthCases {
		if len(only) > 0 && !slices.Contains(only, c.name) {
			continue
		}
		sizes := []int{c.n, 2 * c.n, 4 * c.n, 8 * c.n}
		all, err := c.measure(ctx, sizes)
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
		fmt.Fprintf(w, "%s, by %s", c.name, c.of)
		for _, n := range sizes {
			fmt.Fprintf(w, "\t%d", n)
		}
		fmt.Fprintln(w, "\tunit\texponent\tgoal")
		for _, s := range all {
			fmt.Fprint(w, s.what)
			for _, cost := range s.costs {
				fmt.Fprintf(w, "\t%.2f", cost)
			}
			e := exponent(s.costs)
			fmt.Fprintf(w, "\t%s\t%.2f\t%s\n", s.unit, e, verdict(e, s.goal))
		}
		fmt.Fprintln(w)
		w.Flush()
	}
	return nil
}

// exponent fits cost = c × size^e by least squares, and returns e. Each size is twice the one before.
func exponent(costs sample) float64 {
	var products, squares float64
	for i, cost := range costs {
		x := float64(i) - float64(len(costs)-1)/2
		products, squares = products+x*math.Log2(cost), squares+x*x
	}
	return products / squares
}

func verdict(exponent, goal float64) string {
	switch {
	case goal == 0:
		return ""
	case exponent <= goal:
		return fmt.Sprint("≤ ", goal)
	}
	return fmt.Sprint("≤ ", goal, ": missed")
}
