package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/e2e/bench/eventlog"
)

const (
	// queryPause is the resolution of all figures.
	queryPause = 10 * time.Millisecond
	// idlePause is longer, so that a waiting side leaves the processors to the side that is measured.
	idlePause      = 200 * time.Millisecond
	attemptTimeout = 250 * time.Millisecond
	reachTimeout   = 30 * time.Second
)

// watcher records the changes of one service's answer on one node.
type watcher struct {
	node, service, log   string
	answer, everResolved []string
}

// runClient resolves the service that the watch file names, until it is killed.
func runClient(node, dir string) error {
	w := &watcher{}
	for {
		name, err := os.ReadFile(filepath.Join(dir, eventlog.WatchFile))
		if err != nil {
			return err
		}
		service := string(name)
		if service == "" {
			time.Sleep(idlePause)
			continue
		}
		if service != w.service {
			w = &watcher{node: node, service: service, log: filepath.Join(dir, service)}
		}
		w.resolve()
		time.Sleep(queryPause)
	}
}

func (w *watcher) resolve() {
	ctx, cancel := context.WithTimeout(context.Background(), attemptTimeout)
	defer cancel()
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip4", "tasks."+w.service+".")
	var dnsErr *net.DNSError
	hasNoTasks := errors.As(err, &dnsErr) && dnsErr.IsNotFound
	if err != nil && !hasNoTasks {
		return // a lost query says nothing about the tasks
	}
	var answer []string
	for _, ip := range ips {
		addr := ip.Unmap().String()
		answer = append(answer, addr)
		if !slices.Contains(w.answer, addr) {
			w.record(eventlog.Resolved, addr)
		}
		// A task that comes back is dead. Attempts to reach it would load the machine during later events.
		if !slices.Contains(w.everResolved, addr) {
			w.everResolved = append(w.everResolved, addr)
			go w.reach(addr)
		}
	}
	for _, addr := range w.answer {
		if !slices.Contains(answer, addr) {
			w.record(eventlog.Dropped, addr)
		}
	}
	w.answer = answer
}

// reach records the first connection to a task. The attempts overlap, so that a lost SYN does not count as a second.
func (w *watcher) reach(addr string) {
	ctx, stop := context.WithTimeout(context.Background(), reachTimeout)
	defer stop()
	succeed := sync.OnceFunc(func() {
		w.record(eventlog.Reached, addr)
		stop()
	})
	for ; ctx.Err() == nil; time.Sleep(queryPause) {
		go func() {
			if conn, err := net.DialTimeout("tcp", net.JoinHostPort(addr, taskPort), attemptTimeout); err == nil {
				succeed()
				conn.Close()
			}
		}()
	}
}

// record does not end the client after an error, since the benchmark fails when it misses the event.
func (w *watcher) record(kind eventlog.Kind, addr string) {
	if err := eventlog.Append(w.log, kind, w.node, addr); err != nil {
		fmt.Fprintln(os.Stderr, "witness:", err)
	}
}
