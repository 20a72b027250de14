package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	labs "github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

const floatingRuns = 5

// floatingGap measures how long a floating address does not answer after its holder has lost its power. The task runs
// on a node that never holds the address, so its loss is no part of the figure.
func floatingGap(ctx context.Context, _ *lab, out io.Writer) error {
	l, err := newLab(ctx, os.Getenv("SWARMNET_BIN"), "floating", "--ipv6")
	if err != nil {
		return err
	}
	defer l.down()
	for _, args := range [][]string{
		{"network", "create", "-d", "overlay", "--ipv6", "app"},
		{"service", "create", "--name", "web", "--network", "app", "--publish", "8080:80",
			"--constraint", "node.hostname==n1", "--", "swarmnet", "whoami"},
		{"address", "create", "--ip", "192.0.2.100", "--ip", "2001:db8::100",
			"--constraint", "node.hostname!=n1", "front"},
	} {
		if _, err := l.swarm(ctx, args...); err != nil {
			return err
		}
	}
	urls, gaps := []string{"http://192.0.2.100:8080", "http://[2001:db8::100]:8080"}, make([]sample, 2)
	for range floatingRuns {
		replies, err := l.cutHolder(ctx, urls)
		if err != nil {
			return err
		}
		for i, url := range urls {
			gaps[i] = append(gaps[i], longestGap(replies, url).Seconds())
		}
	}
	table(out, row{"gap, IPv4 (goal: 3)", "s", gaps[0]}, row{"gap, IPv6 (goal: 3)", "s", gaps[1]})
	return nil
}

// cutHolder asks each URL every 20 ms while the holder loses its power. Then it boots that node again.
func (l *lab) cutHolder(ctx context.Context, urls []string) (replies []probe.Reply, err error) {
	nodes, err := labs.Open(l.name)
	if err != nil {
		return nil, err
	}
	holder, err := l.swarm(ctx, "address", "inspect", "--format", "{{.Holder}}", "front")
	if err != nil {
		return nil, err
	}
	killed := make(chan error, 1)
	time.AfterFunc(2*time.Second, func() { killed <- nodes.Kill(holder) })
	load := []string{"swarmnet", "probe", "load", "--rate", "100", "--duration", "9s", "--timeout", "900ms"}
	text, err := l.on(ctx, labs.Outside, append(load, urls...)...)
	if err = errors.Join(err, <-killed); err != nil {
		return nil, err
	}
	for line := range bytes.Lines([]byte(text)) {
		var r probe.Reply
		if err := json.Unmarshal(line, &r); err != nil {
			return nil, err
		}
		replies = append(replies, r)
	}
	slices.SortFunc(replies, func(a, b probe.Reply) int { return a.At.Compare(b.At) })
	if len(replies) == 0 || replies[len(replies)-1].Err != "" {
		return nil, fmt.Errorf("no node has taken over from %s", holder)
	}
	return replies, errors.Join(nodes.Start(ctx, holder), nodes.WaitFormed(ctx, 3, 3, time.Minute))
}

// longestGap returns the longest time between two requests to a URL that were answered.
func longestGap(replies []probe.Reply, url string) (gap time.Duration) {
	last := replies[0].At
	for _, r := range replies {
		if r.URL == url && r.Err == "" {
			gap, last = max(gap, r.At.Sub(last)), r.At
		}
	}
	return gap
}
