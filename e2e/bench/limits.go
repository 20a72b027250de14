package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
)

const (
	// limitGoal is the most that a change may cost at a limit, in multiples of its cost at a tenth of the limit.
	limitGoal   = 15
	limitRounds = 3
)

// limitPrelude comes before the script of each step, which has the number of entries in $n. `each FORMAT` prints a
// text for each entry, with its number for %d, and two bytes of an address for %a.
const limitPrelude = `n=$1 TIMEFORMAT='%U %S'
each() {
	awk -v n=$n -v f="$*" 'BEGIN { for (i = 1; i <= n; i++) {
		s = f; gsub("%d", i, s); gsub("%a", int(i / 250) "." i % 250 + 1, s); print s } }'
}
service() { swarmnet service create --name s --constraint node.hostname==n2 --stop-signal KILL "$@"; }
container() { swarmnet run -d --node n2 --name c --stop-signal KILL "$@"; }
exec 3>&2 2>&1
`

// costs has the CPU time of a step in milliseconds, by the names in costParts.
type costs [3]float64

var costParts = [...]string{"manager", "worker", "client"}

// atLimits measures changes of objects at a tenth of a limit and at the limit. SWARMNET_LIMITS selects cases by name,
// separated by commas.
func atLimits(ctx context.Context, _ *lab, out io.Writer) error {
	only := strings.FieldsFunc(os.Getenv("SWARMNET_LIMITS"), func(r rune) bool { return r == ',' })
	for _, name := range only {
		if !slices.ContainsFunc(limitCases, func(c limitCase) bool { return c.name == name }) {
			return fmt.Errorf("SWARMNET_LIMITS names %q, which is no case of e2e/bench/limits_cases.go", name)
		}
	}
	for _, c := range limitCases {
		if len(only) > 0 && !slices.Contains(only, c.name) {
			continue
		}
		if err := c.report(ctx, out); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return nil
}

// report measures both sizes in turns, in a new lab, and prints the medians.
func (c limitCase) report(ctx context.Context, out io.Writer) error {
	l, err := newPairLab(ctx)
	if err != nil {
		return err
	}
	defer l.down()
	sizes := [2]int{(c.limit + 5) / 10, c.limit}
	if _, err := l.script(ctx, c.prepare, c.limit); err != nil {
		return err
	}
	measured := make([][len(costParts)][len(sizes)]sample, len(c.steps))
	for range limitRounds {
		for size, n := range sizes {
			if _, err := l.script(ctx, c.before, n); err != nil {
				return err
			}
			for i, s := range c.steps {
				used, err := l.script(ctx, s.script, n)
				if err != nil {
					return fmt.Errorf("%s, with %d: %w", s.name, n, err)
				}
				for part, ms := range used {
					measured[i][part][size] = append(measured[i][part][size], ms)
				}
			}
			if _, err := l.script(ctx, c.after, n); err != nil {
				return err
			}
		}
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "%s, %d → %d, in ms\t%s\tgoal\n", c.name, sizes[0], sizes[1], strings.Join(costParts[:], "\t"))
	for i, s := range c.steps {
		fmt.Fprint(w, s.name)
		worst := 0.0
		for _, part := range measured[i] {
			ratio := part[1].median() / part[0].median()
			worst = max(worst, ratio)
			fmt.Fprintf(w, "\t%.0f → %.0f, %.1f ×", part[0].median(), part[1].median(), ratio)
		}
		fmt.Fprintf(w, "\t%s\n", verdict(worst, limitGoal))
	}
	fmt.Fprintln(w)
	return w.Flush()
}

// pairLab has the manager n1 and the worker n2.
type pairLab struct {
	*lab
	manager, worker int // process ids of the daemons
}

func newPairLab(ctx context.Context) (*pairLab, error) {
	l, err := newLab(ctx, os.Getenv("SWARMNET_BIN"), "limits", "--managers", "1", "--workers", "1", "--",
		"--memory-budget", "16g")
	if err != nil {
		return nil, err
	}
	managers, _ := membersOf(l.name + "/n1/")
	workers, _ := membersOf(l.name + "/n2/")
	if len(managers) != 1 || len(workers) != 1 {
		l.down()
		return nil, fmt.Errorf("expected one daemon on each node, found %v and %v", managers, workers)
	}
	return &pairLab{l, managers[0], workers[0]}, nil
}

// script runs a script on the manager. Its costs count until the daemons are calm again.
func (l *pairLab) script(ctx context.Context, text string, n int) (costs, error) {
	if text == "" {
		return costs{}, nil
	}
	manager, worker := cpuSeconds(l.manager), cpuSeconds(l.worker)
	times, err := l.on(ctx, "n1", "bash", "-ec", limitPrelude+"time {\n"+text+"\n} >/dev/null 2>&3", "bash",
		strconv.Itoa(n))
	if err != nil {
		return costs{}, err
	}
	var user, system float64
	if _, err := fmt.Sscan(times, &user, &system); err != nil {
		return costs{}, err
	}
	err = awaitCalm(ctx, []int{l.manager, l.worker})
	manager, worker = cpuSeconds(l.manager)-manager, cpuSeconds(l.worker)-worker
	return costs{1000 * manager, 1000 * worker, 1000 * (user + system)}, err
}
