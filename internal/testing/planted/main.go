// Command planted proves that the tests find bugs. It plants one bug at a time, outside the source tree, and runs the
// test that must then fail. Usage: go run ./internal/testing/planted [-v] [NAME…]. NAME is the name of a bug or its
// beginning. The exit status is 1 unless every bug is found.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "planted:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("planted", flag.ContinueOnError)
	verbose := flags.Bool("v", false, "print what the tests say, and each bug's sentence")
	parallel := flags.Int("p", runtime.NumCPU(), "how many bugs at a time")
	pattern := flags.String("run", "", "only bugs whose name or test matches this `regexp`")
	if err := flags.Parse(args); err != nil {
		return err
	}
	chosen, err := choose(bugs(), flags.Args(), *pattern)
	if err != nil {
		return err
	}
	l, err := newLab(ctx)
	if err != nil {
		return err
	}
	defer l.close()

	begin := time.Now()
	var missed []string
	var reporting sync.Mutex
	var g errgroup.Group
	g.SetLimit(*parallel)
	for _, b := range chosen {
		g.Go(func() error {
			v := l.try(ctx, b)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			reporting.Lock()
			defer reporting.Unlock()
			v.print(out, b, *verbose)
			if !v.caught {
				missed = append(missed, b.Name+" ("+v.word+")")
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	fmt.Fprintf(out, "%d of %d planted bugs are caught (%s)\n", len(chosen)-len(missed), len(chosen), time.Since(begin).Round(time.Second))
	if len(missed) > 0 {
		return fmt.Errorf("%s: write a test that fails with them, or bring the list up to date", strings.Join(missed, ", "))
	}
	return nil
}

func (v verdict) print(out io.Writer, b Bug, verbose bool) {
	fmt.Fprintf(out, "%-10s %-32s %s\n", v.word, b.Name, b.Test)
	if v.caught && !verbose {
		return
	}
	fmt.Fprintf(out, "           %s\n", b.Why)
	if v.output != "" {
		fmt.Fprintln(out, indent(v.output))
	}
}

func indent(s string) string {
	lines := strings.Split(strings.TrimSpace(s), "\n")
	if n := len(lines); n > 15 {
		lines = append(append(lines[:10:10], fmt.Sprintf("… %d lines", n-15)), lines[n-5:]...)
	}
	return "           | " + strings.Join(lines, "\n           | ")
}
