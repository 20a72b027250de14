package procs

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"time"
)

// The memory of a host is for its workloads: an idle daemon keeps half the garbage that Go would by default. While it works, the
// collector would take a fifth of its processor time, so a small heap may have several times its size in garbage. A large heap may not.
const (
	least = 50       // percent of the heap: what GOGC means
	most  = 400      // percent
	room  = 32 << 20 // octets of garbage between least and most
)

// shortWork is the CPU time that a process may use after idling, before it gets more room for garbage. With more room,
// lasting objects are spread over more pages, so short work would cost memory for good.
const shortWork = time.Second

// percent returns how much garbage a working process may have, in percent of its heap.
func percent(heap uint64) int {
	return int(min(max(room*100/max(heap, 1), least), most))
}

var copying atomic.Int32

// Copying leaves a third of the room for garbage until done is called, because a transfer's buffers fill all of it.
func Copying() (done func()) {
	copying.Add(1)
	return func() { copying.Add(-1) }
}

// garbage sets how much garbage piles up before the collector runs.
type garbage struct {
	heap   []metrics.Sample // what the last collection has left
	now    int              // percent
	worked time.Duration    // CPU time since the process was idle
}

func newGarbage() *garbage {
	g := &garbage{heap: []metrics.Sample{{Name: "/gc/heap/live:bytes"}}}
	g.set(least)
	return g
}

// release returns the garbage of past work to the kernel. An idle process would keep it for minutes.
func (g *garbage) release() {
	g.worked = 0
	g.set(least)
	runtime.GC() // a sync.Pool keeps its content for one collection
	debug.FreeOSMemory()
}

func (g *garbage) work(cpu time.Duration) {
	g.worked += cpu
	if g.worked < shortWork {
		return
	}
	metrics.Read(g.heap)
	want := percent(g.heap[0].Value.Uint64())
	if copying.Load() > 0 {
		want = percent(3 * g.heap[0].Value.Uint64())
	}
	if want < g.now || want > g.now+g.now/4 { // each change stops the process for a moment
		g.set(want)
	}
}

func (g *garbage) set(percent int) {
	debug.SetGCPercent(percent)
	g.now = percent
}
