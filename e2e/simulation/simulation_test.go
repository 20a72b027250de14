package simulation

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

var (
	shrink   = flag.Bool("shrink", false, "shrink the script of a seed that fails")
	failFast = flag.Int("failures", 1, "the number of failed seeds after which no further ones begin")
	script   = flag.String("script", "testdata/*.txt", "the files that TestScripts runs")
)

func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(1)   // one goroutine runs at a time, so further threads would only wake each other
	debug.SetGCPercent(800) // a run keeps little memory for long
	runtime.MemProfileRate = 0
	m.Run()
}

func report(r Result) string {
	return fmt.Sprintf("%s\nwhat was done:\n%s\nits script:\n%s", strings.Join(r.Failures, "\n"), strings.Join(r.Trace, "\n"), r.Script)
}

// TestSeeds runs the scripts that seeds draw.
func TestSeeds(t *testing.T) {
	count, failed := 250, 0
	if testenv.Quick() {
		count = 3
	}
	var counts Counts
	for _, seed := range seeds.Take(t, count) {
		r := generate(t, seed)
		counts.Add(r.Counts)
		if len(r.Failures) == 0 {
			continue
		}
		if *shrink {
			r = Shrink(r, func(s Script) Result { return replay(t, s) })
		}
		t.Errorf("seed %d: %s", seed, report(r))
		failed++
		if failed == *failFast {
			break
		}
	}
	t.Logf("%d kinds of commands have changed the state: %v", len(counts.Commands), counts.Commands)
	t.Logf("%d of %d plans were refused, and at most %d in a row", counts.Refused, counts.Plans, counts.MostRefused)
}

// TestScripts runs the scripts of faults that seeds have found. Each says what was wrong.
func TestScripts(t *testing.T) {
	files, _ := filepath.Glob(*script)
	if len(files) == 0 {
		t.Fatalf("there is no %s", *script)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			s, err := ParseScript(string(must(os.ReadFile(file))))
			if err != nil {
				t.Fatal(err)
			}
			if r := replay(t, s); len(r.Failures) > 0 {
				t.Error(report(r))
			}
		})
	}
}

// isRepeated reports whether a pair of runs is equal in one of a few tries. Go's scheduler may decide a tie within a daemon,
// but a choice that does not follow from the seed changes every run.
func isRepeated(pair func() (first, second []string)) (difference string, ok bool) {
	for range 6 {
		first, second := pair()
		if slices.Equal(first, second) {
			return "", true
		}
		difference = strings.Join(first, "\n") + "\nand\n" + strings.Join(second, "\n")
	}
	return difference, false
}

// A run depends on its seed, and its script repeats it.
func TestSameSeedSameRun(t *testing.T) {
	var last, r Result
	for _, seed := range seeds.Take(t, 2) {
		difference, ok := isRepeated(func() (_, _ []string) {
			r = generate(t, seed)
			return r.Trace, replay(t, must(ParseScript(r.Script.String()))).Trace
		})
		if !ok {
			t.Errorf("seed %d gave two runs:\n%s", seed, difference)
		}
		if slices.Equal(r.Trace, last.Trace) {
			t.Errorf("seeds %d and %d gave one run", seed-1, seed)
		}
		last = r
	}
}
