package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/swarmnet/swarmnet/client/ops"
)

const (
	// verifyEnv sets the default of --verify.
	verifyEnv     = "SWARMNET_VERIFY"
	defaultVerify = 5 * time.Second
	// pollPeriod is the interval between two checks of a command that waits.
	pollPeriod = 50 * time.Millisecond
	// leastPatience is the time without progress after which a command without a terminal stops waiting.
	leastPatience = 30 * time.Second
)

// waitFlags are the flags of commands that wait until a service has converged.
type waitFlags struct {
	detach, quiet bool
	verify        time.Duration
}

// timeoutValue is the value of --timeout. It stays 0 unless the flag is given.
type timeoutValue time.Duration

func (v *timeoutValue) Type() string { return "duration" }

func (v *timeoutValue) String() string { return cmp.Or(time.Duration(*v), ops.DefaultTimeout).String() }

func (v *timeoutValue) Set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return errors.New("expected a duration above 0, such as 90s or 10m")
	}
	*v = timeoutValue(d)
	return nil
}

// addTimeoutFlag adds the limit for all waits of a command.
func (a *app) addTimeoutFlag(cmd *cobra.Command) {
	cmd.Flags().Var((*timeoutValue)(&a.timeout), "timeout", "time without progress after which the command fails")
}

func (w *waitFlags) add(a *app, cmd *cobra.Command) {
	a.addTimeoutFlag(cmd)
	cmd.Flags().BoolVarP(&w.detach, "detach", "d", false, "do not wait for the tasks")
	cmd.Flags().BoolVarP(&w.quiet, "quiet", "q", false, "show no progress")
	cmd.Flags().DurationVar(&w.verify, "verify", defaultVerify,
		"time for which new tasks must keep running until the command succeeds ("+verifyEnv+")")
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) (err error) {
		if w.verify < 0 {
			return usagef("--verify %v: expected a duration of 0 or more", w.verify)
		}
		if !cmd.Flags().Changed("verify") {
			w.verify, err = envDuration(verifyEnv, defaultVerify)
		}
		return err
	}
}

// wait shows the progress of a service until it has converged. changed is the service as the command left it.
func (a *app) wait(ctx context.Context, w waitFlags, changed ops.Change) error {
	a.warn(changed.GetStatus().GetWarnings())
	if !w.quiet {
		for _, note := range changed.GetStatus().GetNotes() {
			a.note(note)
		}
		defer a.noteFullNetworks(ctx, changed)
	}
	if w.detach {
		return nil
	}
	out := a.stdout
	if w.quiet {
		out = io.Discard
	}
	p := progress{w: out, live: isTerminal(out)}
	err := a.ops().WaitForService(ctx, changed,
		ops.Waiting{Verify: w.verify, Live: p.live, Show: p.show, End: p.end, Note: a.note})
	switch {
	case err != nil && ctx.Err() != nil:
		p.end("interrupted: the service keeps converging in the background")
		return exitError{fmt.Errorf("interrupted while waiting for the service: it keeps converging"), 130}
	case err != nil && p.live && p.last != "":
		p.end(p.last)
	}
	return err
}

func (a *app) note(line string) { fmt.Fprintln(a.stderr, "note: "+printable(line)) }

// isTerminal reports whether a standard stream is a terminal.
func isTerminal(w any) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// progress shows a status line. On a terminal the line is overwritten. Otherwise each status is a new line.
type progress struct {
	w    io.Writer
	live bool
	last string
}

func (p *progress) show(s string) {
	s = printable(s)
	if s == p.last {
		return
	}
	p.last = s
	if p.live {
		fmt.Fprintf(p.w, "\r\033[K%s", s)
		return
	}
	fmt.Fprintln(p.w, s)
}

func (p *progress) end(s string) {
	s, p.last = printable(s), ""
	if p.live {
		fmt.Fprintf(p.w, "\r\033[K%s\n", s)
		return
	}
	fmt.Fprintln(p.w, s)
}

// warn prints warnings about data, which --quiet does not suppress.
func (a *app) warn(lines []string) {
	for _, line := range lines {
		fmt.Fprintln(a.stderr, "warning: "+printable(line))
	}
}

// meter shows the progress of a transfer once that has lasted a while: every ten seconds, or more often on a terminal.
type meter struct {
	progress
	began, shown time.Time
	bytes        uint64
}

func newMeter(w io.Writer) *meter {
	return &meter{progress: progress{w: w, live: isTerminal(w)}, began: time.Now(), shown: time.Now()}
}

func (m *meter) Write(p []byte) (int, error) {
	m.reach(m.bytes + uint64(len(p)))
	return len(p), nil
}

func (m *meter) reach(bytes uint64) {
	m.bytes = bytes
	if since := time.Since(m.shown); since > 10*time.Second || m.live && since > time.Second/2 {
		rate := uint64(float64(bytes) / time.Since(m.began).Seconds())
		m.shown = time.Now()
		m.show(fmt.Sprintf("%s copied, %s/s", decimalSize(bytes), decimalSize(rate)))
	}
}

// close clears the line of a terminal.
func (m *meter) close() {
	if m.live {
		m.show("")
	}
}
