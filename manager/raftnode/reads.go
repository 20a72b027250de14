package raftnode

import (
	"crypto/rand"
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3"
)

// maxReads limits the number of concurrent requests for the commit index. Further reads share the next request.
const maxReads = 2

// reads holds the callers of Linearize that are waiting.
type reads struct {
	salt    [16]byte // makes the requests of this run unique
	next    uint64
	answers uint64
	waiting []chan error            // waiting for the next request
	asked   map[string]question     // by the request's context
	applies map[uint64][]chan error // by the index that must be applied
}

type question struct {
	at      uint64 // tick
	waiters []chan error
}

func newReads(id uint64) reads {
	r := reads{asked: map[string]question{}, applies: map[uint64][]chan error{}}
	binary.LittleEndian.PutUint64(r.salt[:], id)
	rand.Read(r.salt[8:])
	return r
}

func (r *reads) add() chan error {
	done := make(chan error, 1)
	r.waiting = append(r.waiting, done)
	return done
}

// read requests the commit index for all waiting callers. A leader delays this until it has applied the first entry of
// its term, because raft answers too early in a group of one.
func (c *core) read() {
	r := &c.reads
	if len(r.waiting) == 0 || c.leaderID == 0 || len(r.asked) >= maxReads || c.isLeader && !c.current() {
		return
	}
	r.next++
	ctx := binary.LittleEndian.AppendUint64(r.salt[:len(r.salt):len(r.salt)], r.next)
	r.asked[string(ctx)] = question{at: c.ticks, waiters: r.waiting}
	r.waiting = nil
	c.raw.ReadIndex(ctx)
}

// answer processes the commit index from the leader.
func (r *reads) answer(rs raft.ReadState, applied uint64) {
	r.answers++
	q, ok := r.asked[string(rs.RequestCtx)]
	if !ok {
		return
	}
	delete(r.asked, string(rs.RequestCtx))
	r.applies[rs.Index] = append(r.applies[rs.Index], q.waiters...)
	r.appliedTo(applied)
}

// appliedTo releases the callers that wait for an index up to applied.
func (r *reads) appliedTo(applied uint64) {
	for index, waiters := range r.applies {
		if index > applied {
			continue
		}
		for _, w := range waiters {
			w <- nil
		}
		delete(r.applies, index)
	}
}

// again repeats all requests, because the leader has changed.
func (r *reads) again() {
	for ctx, q := range r.asked {
		r.waiting = append(r.waiting, q.waiters...)
		delete(r.asked, ctx)
	}
}

// expire repeats requests that have no answer after half an election timeout, because the message may be lost.
func (r *reads) expire(now, election uint64) {
	for ctx, q := range r.asked {
		if now-q.at > election/2 {
			r.waiting = append(r.waiting, q.waiters...)
			delete(r.asked, ctx)
		}
	}
}

// forget drops a caller that has given up. Otherwise a long outage would collect them all.
func (r *reads) forget(done chan error) {
	isCaller := func(w chan error) bool { return w == done }
	r.waiting = slices.DeleteFunc(r.waiting, isCaller)
	for ctx, q := range r.asked {
		q.waiters = slices.DeleteFunc(q.waiters, isCaller)
		r.asked[ctx] = q
	}
}

func (r *reads) fail(err error) {
	r.again()
	for _, waiters := range r.applies {
		r.waiting = append(r.waiting, waiters...)
	}
	clear(r.applies)
	for _, w := range r.waiting {
		w <- err
	}
	r.waiting = nil
}
