package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"
)

// portRangeCosts measures a service with 10,001 UDP ports on three managers. Its task listens on the last port, and a
// client outside the cluster asks for that on a node without the task.
func portRangeCosts(ctx context.Context, _ *lab, out io.Writer) error {
	const rounds = 5
	l, err := newLab(ctx, os.Getenv("SWARMNET_BIN"), "range")
	if err != nil {
		return err
	}
	defer l.down()
	pids, err := membersOf(l.name + "/")
	if err != nil {
		return err
	}
	var answered, created, labelled, removed sample
	// measure adds the CPU time of a command to a sample, as the mean of the daemons.
	measure := func(s *sample, args ...string) error {
		before := cpuOfAll(pids)
		if _, err := l.swarm(ctx, args...); err != nil {
			return err
		}
		err := awaitCalm(ctx, pids)
		*s = append(*s, (cpuOfAll(pids)-before)/float64(len(pids)))
		return err
	}
	for range rounds {
		var client errgroup.Group
		began := time.Now()
		client.Go(func() error {
			text, err := l.helper(ctx, "outside", "datagram", nodesAt(60000)[2])
			at, _ := strconv.ParseInt(text, 10, 64) // the helper fails or prints a time
			answered = append(answered, time.Unix(0, at).Sub(began).Seconds())
			return err
		})
		err := measure(&created, "service", "create", "--name", "media", "--constraint", "node.hostname==n2",
			"--publish", "50000-60000:50000-60000/udp", "--", "swarmnet", "whoami", "--port", "60000")
		if err != nil {
			return err
		}
		if err := client.Wait(); err != nil {
			return err
		}
		if err := measure(&labelled, "service", "update", "--label-add", "a=b", "media"); err != nil {
			return err
		}
		if err := measure(&removed, "service", "rm", "media"); err != nil {
			return err
		}
	}
	table(out, row{"from the command until the last port answers", "s", answered},
		row{"create: CPU of each daemon", "s", created}, row{"a label: CPU of each daemon", "s", labelled},
		row{"remove: CPU of each daemon", "s", removed})
	return nil
}

// awaitDatagram sends datagrams to an address until one is answered. It prints that time in Unix nanoseconds.
func awaitDatagram(ctx context.Context, args []string, out io.Writer) error {
	c, err := net.Dial("udp", args[0])
	if err != nil {
		return err
	}
	defer c.Close()
	err = until(ctx, 2*time.Minute, "an answer from "+args[0], func() (bool, error) {
		if _, err := c.Write([]byte("?")); err != nil { // the ICMP error of an earlier datagram
			return false, nil
		}
		if err := c.SetReadDeadline(time.Now().Add(20 * time.Millisecond)); err != nil {
			return false, err
		}
		_, err := c.Read(make([]byte, 1500))
		return err == nil, nil
	})
	if err == nil {
		fmt.Fprintln(out, time.Now().UnixNano())
	}
	return err
}
