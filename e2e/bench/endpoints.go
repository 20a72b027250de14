package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
)

const manyEndpoints = 10000

// manyEndpointsOnOneNetwork measures the time and memory that a node needs for all endpoints of a large network. Each
// endpoint has an FDB entry of the VXLAN device, one of the bridge, and a neighbour entry.
func manyEndpointsOnOneNetwork(ctx context.Context, _ *lab, out io.Writer) error {
	var first, again, one, memory sample
	for range programRuns {
		var r known
		if err := alone(ctx, &r, "know", strconv.Itoa(manyEndpoints)); err != nil {
			return err
		}
		first, again, one, memory = append(first, r.First), append(again, r.Again), append(one, r.One*1000), append(memory, r.Memory)
	}
	table(out,
		row{fmt.Sprintf("%d endpoints applied", manyEndpoints), "s", first},
		row{"all looked at again", "s", again}, row{"one more", "ms", one},
		row{"memory for them", "MiB", memory})
	return nil
}

// known has the times and the memory of a node for its endpoints, in seconds and MiB.
type known struct{ First, Again, One, Memory float64 }

// knowEndpoints applies N endpoints on one network, in the caller's namespaces.
func knowEndpoints(ctx context.Context, args []string, out io.Writer) error {
	count, err := strconv.Atoi(args[0])
	if err != nil {
		return err
	}
	n, err := newNode()
	if err != nil {
		return err
	}
	defer n.close()
	dirty := false
	n.dirty = func() bool { return dirty }
	w := newWorld(1, 1)
	if _, err := n.program(ctx, w); err != nil {
		return err
	}
	before := residentMiB()
	w.own()
	for i := range count {
		w.loose(i)
	}
	var r known
	p, err := n.program(ctx, w)
	if err != nil {
		return err
	}
	r.First = p.sum()
	r.Memory = residentMiB() - before
	dirty = true
	if p, err = n.program(ctx, w); err != nil {
		return err
	}
	r.Again, dirty = p.sum(), false
	w.own()
	w.loose(count)
	if p, err = n.program(ctx, w); err != nil {
		return err
	}
	r.One = p.sum()
	return json.NewEncoder(out).Encode(r)
}

// residentMiB returns the memory of the process (VmRSS of proc_pid_status(5)) after a garbage collection.
func residentMiB() float64 {
	runtime.GC()
	debug.FreeOSMemory()
	b, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0
	}
	_, rest, _ := strings.Cut(string(b), "VmRSS:")
	f := strings.Fields(rest)
	if len(f) == 0 {
		return 0
	}
	kib, _ := strconv.ParseFloat(f[0], 64)
	return kib / 1024
}
