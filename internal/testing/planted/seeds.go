package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strconv"
	"time"
)

// newSeeds is the test of the bugs that the simulation must find by itself. Any seeds must do, so SWARMNET_SEED may
// choose the first.
var newSeeds = Test{"e2e/simulation", "^TestSeeds$"}

// seedsBudget is the CPU time within which seeds must catch a bug. A busy machine does not shorten it.
const seedsBudget = 5 * time.Minute

// seedRunner runs one seed, and returns its verdict and its CPU time.
type seedRunner func(seed uint64) (verdict, time.Duration)

// trySeeds runs the seeds of a test program with a planted bug.
func (l *lab) trySeeds(ctx context.Context, planted string) verdict {
	first, err := strconv.ParseUint(cmp.Or(os.Getenv("SWARMNET_SEED"), "0"), 10, 63)
	if err != nil {
		return verdict{"BROKEN", false, "SWARMNET_SEED: " + err.Error()}
	}
	runnerOf := func(program string) seedRunner {
		return func(seed uint64) (verdict, time.Duration) {
			args := append(newSeeds.flags(), "-seeds=1", fmt.Sprint("-first=", seed))
			out, cpu, err := l.run(ctx, newSeeds.Pkg, program, args...)
			return judge(out, err), cpu
		}
	}
	return searchSeeds(first, runnerOf(planted), runnerOf(l.soundProgram(newSeeds)))
}

// searchSeeds stops at the first seed that fails with the bug, and passes without it. A seed that fails either way
// proves nothing.
func searchSeeds(first uint64, planted, sound seedRunner) verdict {
	var spent time.Duration
	var unsound []uint64
	seed := first
	for ; spent < seedsBudget; seed++ {
		v, cpu := planted(seed)
		spent += cpu
		if v.word == notCaught {
			continue
		}
		if !v.caught { // the run has ended without a result
			return v
		}
		if control, _ := sound(seed); control.word == notCaught {
			v.output = fmt.Sprintf("seed %d, after %v of CPU time\n%s", seed, spent.Round(time.Second), v.output)
			return v
		}
		unsound = append(unsound, seed)
	}
	output := fmt.Sprintf("seeds %d to %d have taken %v of CPU time", first, seed-1, spent.Round(time.Second))
	if unsound != nil {
		output += fmt.Sprintf("; %v also fail without the bug", unsound)
	}
	return verdict{notCaught, false, output}
}
