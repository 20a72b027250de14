package simulation

import (
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/tidwall/btree"

	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// clock runs events in the virtual time of a synctest bubble. The product's goroutines live in that bubble, too.
//
// An event runs only while all of them wait. They reach the simulation only through post, so Go's scheduler has no say
// in the order of events. Each event and each output has its own seed for rnd. So a message that a goroutine sends only
// sometimes, as it ends, changes nothing else.
type clock struct {
	t          *testing.T
	seed       uint64
	noise      *rand.PCG // the source of rnd
	rnd        *rand.Rand
	began      time.Time
	now        time.Duration // since began
	queue      *btree.BTreeG[event]
	serial     uint64
	timer      *time.Timer
	hadOutputs bool // since the last sleep

	mu      sync.Mutex
	outputs []output
	posted  chan struct{}
}

// onlyForOrder splits the source of an output. The text after it orders the outputs, but does not seed their delays.
const onlyForOrder = "\x00"

// output is something that a goroutine of the product has done.
type output struct {
	source string // orders the outputs of different goroutines
	do     func()
}

type event struct {
	at     time.Duration
	serial uint64
	seed   uint64
	do     func()
}

func (e event) isBefore(other event) bool {
	if e.at == other.at {
		return e.serial < other.serial
	}
	return e.at < other.at
}

// newClock also seeds crypto/rand, from which the product takes its ids, its keys and the timeouts of elections.
func newClock(t *testing.T, seed uint64) *clock {
	cryptotest.SetGlobalRandom(t, seed)
	pulse.Join() // otherwise the phase of the product's timers would depend on the start of the process
	noise := rand.NewPCG(seed, 0)
	return &clock{
		t: t, seed: seed, noise: noise, rnd: rand.New(noise),
		queue: btree.NewBTreeGOptions(event.isBefore, btree.Options{NoLocks: true}),
		began: time.Now(), timer: time.NewTimer(0), posted: make(chan struct{}, 1),
	}
}

func (c *clock) time() time.Time { return c.began.Add(c.now) }

func (c *clock) after(d time.Duration, do func()) {
	c.serial++
	c.queue.Set(event{at: c.now + d, serial: c.serial, seed: c.rnd.Uint64(), do: do})
}

// between returns a random duration.
func (c *clock) between(from, to time.Duration) time.Duration {
	return from + time.Duration(c.rnd.Int64N(int64(max(1, to-from))))
}

// post lets the simulation call do, before the next event. Any goroutine may call it.
func (c *clock) post(source string, do func()) {
	c.mu.Lock()
	c.outputs = append(c.outputs, output{source, do})
	c.mu.Unlock()
	wake.Up(c.posted)
}

// takeOutputs returns when the product's goroutines wait, and all their outputs are handled.
func (c *clock) takeOutputs() {
	for synctest.Wait(); len(c.outputs) > 0; synctest.Wait() {
		outputs := c.outputs
		c.outputs, c.hadOutputs = nil, true
		<-c.posted
		slices.SortStableFunc(outputs, func(a, b output) int { return strings.Compare(a.source, b.source) })
		for _, o := range outputs {
			name, _, _ := strings.Cut(o.source, onlyForOrder)
			c.noise.Seed(c.seed^uint64(crc32.ChecksumIEEE([]byte(name))), uint64(c.now))
			o.do()
			synctest.Wait()
		}
	}
}

// run advances the time by d. An event must not call it.
func (c *clock) run(d time.Duration) { c.runUntil(d, func() bool { return false }) }

// runUntil advances the time until done returns true, or the duration most has passed. It returns the last result of done.
func (c *clock) runUntil(most time.Duration, done func() bool) bool {
	end := c.now + most
	defer c.noise.Seed(c.seed, c.rnd.Uint64()) // the caller's next draws must not depend on the last event
	for c.takeOutputs(); !done(); c.takeOutputs() {
		switch e, isQueued := c.queue.Min(); {
		case isQueued && e.at <= c.now:
			c.queue.PopMin()
			c.noise.Seed(c.seed, e.seed)
			e.do()
		case c.now >= end:
			return false
		case isQueued && e.at < end:
			c.sleep(e.at - c.now)
		default:
			c.sleep(end - c.now)
		}
	}
	return true
}

// sleep lets the product's timers run. It returns early if one of them causes an output.
func (c *clock) sleep(d time.Duration) {
	if c.hadOutputs { // otherwise the product has hardly drawn anything, and seeding is slow
		c.hadOutputs = false
		cryptotest.SetGlobalRandom(c.t, c.seed<<40^uint64(c.now))
	}
	c.timer.Reset(d)
	select {
	case <-c.timer.C:
	case <-c.posted:
		wake.Up(c.posted) // for takeOutputs
	}
	c.now = time.Since(c.began)
}
