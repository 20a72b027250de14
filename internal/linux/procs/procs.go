// Package procs adapts the Go runtime to the load of this process. While the process is idle, Go uses one processor.
// With more, each timer also wakes a second thread, which finds no work and sleeps again. This causes half of an idle
// daemon's context switches and a seventh of its CPU time.
package procs

import (
	"context"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
)

const (
	// busy is the minimum share of a processor that a busy process uses. The passes of an idle daemon use much less,
	// even in the period in which they run.
	busy = 0.1
	// calm is the number of consecutive periods in which it must use less. So a process that works now and then keeps
	// its processors.
	calm = 20
	// often is the number of syncs in a period that makes a process busy, even if it uses little processor time.
	often = 5
)

var syncs atomic.Int64

// Sync records that a thread of this process waits for a disk. With one processor, all other goroutines would wait too
// until Go's monitor notices, which takes milliseconds in an idle process.
func Sync() { syncs.Add(1) }

// Watch restricts Go to one processor after 10 s of idling, and restores all processors within half a second of work.
// It also restores them when ctx ends. While the process works, Watch lets more garbage accumulate between collections.
// If GOMAXPROCS or GOGC is set in the environment, it does not change that setting.
func Watch(ctx context.Context) {
	p := process{used: used, syncs: func() int64 { return syncs.Swap(0) }, narrow: func() {}, widen: func() {}, works: func(time.Duration) {}}
	if os.Getenv("GOMAXPROCS") == "" {
		p.narrow, p.widen = func() { runtime.GOMAXPROCS(1) }, runtime.SetDefaultGOMAXPROCS
	}
	if os.Getenv("GOGC") == "" {
		g := newGarbage()
		narrow := p.narrow
		p.narrow, p.works = func() { narrow(); g.release() }, g.work
	}
	watch(ctx, p)
}

// process has the functions that Watch needs: the CPU time that was used, and the switch to one processor or to all.
type process struct {
	used          func() time.Duration
	syncs         func() int64 // since the last call
	narrow, widen func()
	works         func(cpu time.Duration) // called for each pulse in which it worked
}

func watch(ctx context.Context, p process) {
	defer p.widen()
	tick := time.NewTimer(pulse.In(pulse.Period))
	defer tick.Stop()
	last, at, quiet := p.used(), time.Now(), 0
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			tick.Reset(pulse.In(pulse.Period))
		}
		used, now := p.used(), time.Now()
		working := p.syncs() >= often || float64(used-last) >= busy*float64(now.Sub(at))
		if lag.Grace() > 0 { // on an overloaded host, a process gets little CPU time however much work it has
			working = true
			p.works(shortWork)
		} else if working {
			p.works(used - last)
		}
		last, at = used, now
		switch {
		case working && quiet >= calm:
			p.widen()
			quiet = 0
		case working:
			quiet = 0
		case quiet < calm:
			quiet++
			if quiet == calm {
				p.narrow()
			}
		}
	}
}

// used returns the CPU time of this process (getrusage(2)).
func used() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err) // only wrong arguments cause an error
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
