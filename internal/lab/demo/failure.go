package demo

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

func sorted(s []string) []string { slices.Sort(s); return s }

const victim = "n3"

// enough is the number of requests in a row that must succeed after the lost task has been replaced. Then the service
// has recovered.
const enough = 300

// front returns the floating address, which is a free one of the lab's LAN.
func (t *tour) front() netip.Addr {
	if t.ipv6 {
		return netip.MustParseAddr("2001:db8::100")
	}
	return netip.MustParseAddr("192.0.2.100")
}

func (t *tour) frontURL() string { return "http://" + netip.AddrPortFrom(t.front(), webPort).String() }

// floating creates the floating address, and moves it to the node that will fail unless that holds it already.
func (t *tour) floating(ctx context.Context) error {
	if _, err := t.show(ctx, "n1", "address", "create", "--ip", t.front().String(), "front"); err != nil {
		return err
	}
	holder, err := t.lab.Swarmnet(ctx, "n1", "address", "ls", "--format", "{{.Holder}}")
	if err != nil {
		return err
	}
	if holder != victim {
		if _, err := t.show(ctx, "n1", "address", "move", "front", victim); err != nil {
			return err
		}
	}
	if _, err := t.show(ctx, "n1", "address", "ls"); err != nil {
		return err
	}
	return t.answers(ctx, t.frontURL())
}

// failure cuts the network of n3 and then powers it off, while 100 requests per second go to the floating address that it
// holds.
func (t *tour) failure(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	load := t.startLoad(ctx, t.frontURL())
	if err := load.waitFor(ctx, 200); err != nil {
		return err
	}
	t.say(fmt.Sprintf("100 requests a second go to %s, which %s holds …", t.front(), victim))
	fmt.Fprintf(t.w, "\n$ swarmnet lab cut --name %s %s\n", t.name, victim)
	cut := time.Now()
	if err := t.lab.Cut(victim); err != nil {
		return err
	}
	off := time.Now()
	time.Sleep(time.Second) // the node continues alone for a moment, which is the harder case
	fmt.Fprintf(t.w, "$ swarmnet lab kill --name %s %s\n", t.name, victim)
	if err := t.lab.Kill(victim); err != nil {
		return err
	}
	elsewhere, err := t.rescheduled(ctx, cut)
	if err != nil {
		return err
	}
	whole := load.waitWhole(ctx, time.Now())
	replies, err := load.stop()
	if err != nil {
		return err
	}
	if _, err := t.show(ctx, "n1", "service", "ps", "web"); err != nil {
		return err
	}
	if _, err := t.show(ctx, "n1", "node", "ls"); err != nil {
		return err
	}
	if _, err := t.show(ctx, "n1", "address", "ls"); err != nil {
		return err
	}
	failed, last, why := 0, time.Duration(0), ""
	for _, r := range replies {
		if r.Err == "" {
			continue
		}
		failed++
		if at := r.At.Sub(cut); at >= last {
			last, why = at, ": "+r.Err
		}
	}
	if whole == nil { // failures until the failover are expected, so their errors would only alarm
		why = ""
	}
	t.check(whole == nil, "of %d requests %d failed, the last one made %.1f s after the cut%s; then %d in a row were answered", len(replies), failed, last.Seconds(), why, enough)
	t.measured("requests made while a node was cut off and killed", "%d", len(replies))
	t.measured("of them failed", "%d", failed)
	t.measured("from the cut until the floating IP answered again", "%.1f s",
		firstAnswer(replies, off).Sub(cut).Seconds())
	t.measured("from the cut to the last request that failed", "%.1f s", last.Seconds())
	t.measured("from the cut until the lost task ran elsewhere", "%.1f s", elsewhere.Seconds())
	return nil
}

// firstAnswer returns the time of the first answer to a request that was made after a given time.
func firstAnswer(replies []probe.Reply, since time.Time) (first time.Time) {
	for _, r := range replies {
		if at := r.At.Add(r.Took); r.Err == "" && r.At.After(since) && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}

type taskRow struct{ Name, Node, CurrentState, DesiredState string }

// rescheduled waits until three tasks of web run on the remaining nodes.
func (t *tour) rescheduled(ctx context.Context, since time.Time) (time.Duration, error) {
	for {
		out, err := t.lab.Run(ctx, "n1", "swarmnet", "service", "ps", "web", "--format", "json", "--filter", "desired-state=running")
		if err != nil {
			return 0, err
		}
		running := 0
		for line := range bytes.Lines([]byte(out.Stdout)) {
			var r taskRow
			if json.Unmarshal(line, &r) == nil && r.Node != victim && len(r.CurrentState) >= 7 && r.CurrentState[:7] == "Running" {
				running++
			}
		}
		if running == 3 {
			return time.Since(since), nil
		}
		if time.Since(since) > patience {
			return 0, fmt.Errorf("the lost task does not run elsewhere within %v: %s%s", patience, out.Stdout, out.Stderr)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// back boots the node again.
func (t *tour) back(ctx context.Context) error {
	start := time.Now()
	if err := t.heal(victim); err != nil {
		return err
	}
	fmt.Fprintf(t.w, "$ swarmnet lab start --name %s %s\n", t.name, victim)
	if err := t.lab.Start(ctx, victim); err != nil {
		return err
	}
	if err := t.lab.WaitFormed(ctx, 3, 3, patience); err != nil {
		return err
	}
	// The leader can reach a manager before that has caught up and takes commands.
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if _, err := t.lab.Swarmnet(ctx, victim, "node", "ls"); err == nil || ctx.Err() != nil {
			break
		}
	}
	t.measured("from power on until the node was ready again", "%.1f s", time.Since(start).Seconds())
	if _, err := t.show(ctx, victim, "node", "ls"); err != nil {
		return err
	}
	start = time.Now()
	if err := t.answers(ctx, t.url(victim, webPort)); err != nil {
		return err
	}
	t.measured("and until its published port answered, from then", "%.1f s", time.Since(start).Seconds())
	return nil
}

// load sends requests from the outside host.
type load struct {
	mu     sync.Mutex
	buf    bytes.Buffer
	done   chan struct{}
	err    error
	cancel context.CancelFunc
}

func (l *load) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(b)
}

func (t *tour) startLoad(ctx context.Context, urls ...string) *load {
	ctx, cancel := context.WithCancel(ctx)
	l := &load{done: make(chan struct{}), cancel: cancel}
	go func() {
		defer close(l.done)
		var errs bytes.Buffer
		code, err := t.lab.RunTo(ctx, l, &errs, lab.Command{Node: lab.Outside, Argv: append([]string{
			"swarmnet", "probe", "load", "--rate", "100", "--duration", "1h",
		}, urls...)})
		if err == nil && code != 0 {
			err = fmt.Errorf("the load ended with status %d: %s", code, errs.String())
		}
		l.err = err
	}()
	return l
}

// waitFor waits until there are n replies.
func (l *load) waitFor(ctx context.Context, n int) error {
	for {
		l.mu.Lock()
		got := bytes.Count(l.buf.Bytes(), []byte("\n"))
		l.mu.Unlock()
		if got >= n {
			return nil
		}
		select {
		case <-l.done:
			return fmt.Errorf("the load ended early: %w", l.err)
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// waitWhole waits until enough requests in a row have succeeded that were sent after a given time.
func (l *load) waitWhole(ctx context.Context, since time.Time) error {
	for deadline := since.Add(patience); ; {
		replies, err := l.replies()
		if err != nil {
			return err
		}
		row := 0
		for _, r := range replies {
			switch {
			case r.Err != "":
				row = 0
			case r.At.After(since):
				row++
			}
		}
		if row >= enough {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("requests still fail %v after the lost task ran elsewhere", patience)
		}
		select {
		case <-l.done:
			return fmt.Errorf("the load ended early: %w", l.err)
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// replies returns the replies so far, in their order.
func (l *load) replies() ([]probe.Reply, error) {
	l.mu.Lock()
	text := bytes.Clone(l.buf.Bytes())
	l.mu.Unlock()
	var out []probe.Reply
	for line := range bytes.Lines(text[:bytes.LastIndexByte(text, '\n')+1]) {
		var r probe.Reply
		if err := json.Unmarshal(line, &r); err != nil {
			return nil, err
		}
		out = append(out, r)
	}
	return out, nil
}

// stop stops the load and returns all replies.
func (l *load) stop() ([]probe.Reply, error) {
	l.cancel()
	<-l.done
	if l.err != nil && !errors.Is(l.err, context.Canceled) {
		return nil, l.err
	}
	return l.replies()
}
