// Package kernel captures packets in the sandboxes of a node. Nothing runs between two questions: the packets wait in
// the buffers of packet sockets.
package kernel

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/bpf"

	"github.com/swarmnet/swarmnet/doctor/capture"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	maxCaptures = 4
	// maxBuffers is the kernel's memory for the waiting packets of one capture. Its sandboxes have equal shares.
	maxBuffers = 8 << 20
	// lease is the time without a question after which a capture ends.
	lease = 5 * time.Second
	// lookEvery is the interval at which a question looks for the sandbox of a new task.
	lookEvery = 4 * time.Millisecond
)

// PathFunc returns the file of a task's network namespace, which need not exist. An error refuses the task.
type PathFunc func(task string) (string, error)

// Captures are the running captures of a node. The zero value has none.
type Captures struct {
	mu      sync.Mutex
	running map[string]*running
}

type running struct {
	filter  []bpf.RawInstruction
	buf     []byte // for one packet
	taps    []*tap
	answers uint64
	expiry  *time.Timer
}

// Answer returns the oldest packets of a capture, which it begins if necessary. If a task has no sandbox yet and no
// packets are left over, it waits a little, to get the task's first packets, too.
func (cs *Captures) Answer(ctx context.Context, q *pb.CaptureQuestion, path PathFunc) (*pb.CaptureAnswer, error) {
	for until := time.Now().Add(capture.Period); ctx.Err() == nil; time.Sleep(lookEvery) {
		if a, err := cs.try(q, path, time.Now().Before(until)); a != nil || err != nil {
			return a, err
		}
	}
	return nil, ctx.Err()
}

// try returns no answer if it waits for a sandbox.
func (cs *Captures) try(q *pb.CaptureQuestion, path PathFunc, mayWait bool) (*pb.CaptureAnswer, error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if q.GetMaxSize() == 0 {
		cs.end(q.GetId())
		return &pb.CaptureAnswer{}, nil
	}
	r, err := cs.renew(q)
	if err != nil {
		return nil, err
	}
	refused, missing := r.open(q.GetTasks(), path)
	if missing && mayWait && r.oldest() == nil {
		return nil, nil
	}
	r.stopOthers(q.GetTasks(), path)
	a := r.drain(int(min(q.GetMaxSize(), capture.MaxAnswer)))
	a.Refused = refused
	if len(q.GetTasks()) == 0 && !a.GetMore() {
		cs.end(q.GetId())
	}
	return a, nil
}

// renew extends the lease of a capture, or begins it.
func (cs *Captures) renew(q *pb.CaptureQuestion) (*running, error) {
	if r := cs.running[q.GetId()]; r != nil {
		r.expiry.Reset(lease)
		return r, nil
	}
	if len(cs.running) >= maxCaptures {
		return nil, fmt.Errorf("it runs %d captures, and more are not possible: end one", maxCaptures)
	}
	f, err := capture.ParseFilter(q.GetFilter())
	if err != nil {
		return nil, err
	}
	r := &running{buf: make([]byte, f.SnapLength)}
	if r.filter, err = compile(f); err != nil {
		return nil, err
	}
	r.expiry = time.AfterFunc(lease, func() {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		cs.end(q.GetId())
	})
	if cs.running == nil {
		cs.running = map[string]*running{}
	}
	cs.running[q.GetId()] = r
	return r, nil
}

func (cs *Captures) end(id string) {
	if r := cs.running[id]; r != nil {
		r.expiry.Stop()
		for _, t := range r.taps {
			t.close()
		}
		delete(cs.running, id)
	}
}

// open gives each task a tap. missing reports whether one has no sandbox.
func (r *running) open(tasks []string, pathOf PathFunc) (refused map[string]string, missing bool) {
	refused, before := map[string]string{}, len(r.taps)
	for _, task := range tasks {
		if slices.ContainsFunc(r.taps, func(t *tap) bool { return t.task == task && !t.stopped }) {
			continue
		}
		path, err := pathOf(task)
		if err != nil {
			refused[task] = err.Error()
		} else if !netns.Exists(path) {
			missing = true
		} else if t, err := openTap(task, path, r.filter); err == nil {
			r.taps = append(r.taps, t)
		} else if netns.Exists(path) {
			refused[task] = err.Error()
		}
	}
	if len(r.taps) != before {
		for _, t := range r.taps {
			rawfd.SetBuffer(t.fd, maxBuffers/len(r.taps))
		}
	}
	return refused, missing
}

// stopOthers stops the taps of other tasks, and those whose sandbox has gone: a socket keeps its namespace alive.
func (r *running) stopOthers(tasks []string, pathOf PathFunc) {
	for _, t := range r.taps {
		if path, _ := pathOf(t.task); !t.stopped && !(slices.Contains(tasks, t.task) && netns.Same(path, t.ns.Path())) {
			t.stop()
		}
	}
}

// drain takes the oldest packets up to a size, and closes the stopped taps that are empty.
func (r *running) drain(size int) *pb.CaptureAnswer {
	a := &pb.CaptureAnswer{Sequence: r.answers, Dropped: map[string]uint64{}}
	r.answers++
	for _, t := range r.taps {
		a.Dropped[t.task] += t.dropped()
		if t.next == nil {
			t.next = t.read(r.buf)
		}
	}
	for t := r.oldest(); t != nil && size > 0; t = r.oldest() {
		size -= len(t.next.GetData()) + capture.PacketOverhead
		a.Packets, t.next = append(a.Packets, t.next), t.read(r.buf)
	}
	a.More = r.oldest() != nil
	r.taps = slices.DeleteFunc(r.taps, func(t *tap) bool {
		done := t.stopped && t.next == nil
		if done {
			t.close()
		}
		return done
	})
	return a
}

// oldest returns the tap with the oldest packet that was read, or nil.
func (r *running) oldest() (oldest *tap) {
	for _, t := range r.taps {
		if t.next != nil && (oldest == nil || t.next.GetAt() < oldest.next.GetAt()) {
			oldest = t
		}
	}
	return oldest
}
