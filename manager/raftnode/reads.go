package raftnode

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
)

// maxReads limits the number of concurrent requests for the commit index. Further reads share the next request.
const maxReads = 2

// reads holds the callers of Linearize that are waiting. Requests are numbered. The answer to one serves every reader
// that was waiting when it was sent, however late it arrives.
type reads struct {
	salt        [16]byte // makes the requests of this run unique
	lastRequest uint64
	answers     uint64
	waiting     []waitingRead           // for a commit index, the oldest first
	asked       map[uint64]uint64       // the ticks at which the open requests were sent, by their numbers
	applies     map[uint64][]chan error // by the index that must be applied
}

type waitingRead struct {
	firstRequest uint64 // an answer to an earlier request may lack writes that this reader must see
	done         chan error
}

func newReads(id uint64) reads {
	r := reads{asked: map[uint64]uint64{}, applies: map[uint64][]chan error{}}
	binary.LittleEndian.PutUint64(r.salt[:], id)
	rand.Read(r.salt[8:])
	return r
}

func (r *reads) add() chan error {
	done := make(chan error, 1)
	r.waiting = append(r.waiting, waitingRead{r.lastRequest + 1, done})
	return done
}

// needsRequest reports whether a reader waits that no open request will serve.
func (r *reads) needsRequest() bool {
	if len(r.waiting) == 0 {
		return false
	}
	newest := r.waiting[len(r.waiting)-1]
	for number := range r.asked {
		if number >= newest.firstRequest {
			return false
		}
	}
	return true
}

// read requests the commit index for all waiting callers. A leader delays this until it has applied the first entry of
// its term, because raft answers too early in a group of one.
func (c *core) read() {
	r := &c.reads
	hasLeader := c.leaderID != 0
	atLimit := len(r.asked) >= maxReads
	wouldAnswerEarly := c.isLeader && !c.current()
	if !r.needsRequest() || !hasLeader || atLimit || wouldAnswerEarly {
		return
	}
	// A repetition gets a new number, too. With the old one, raft would count old heartbeats for later requests.
	r.lastRequest++
	r.asked[r.lastRequest] = c.ticks
	c.raw.ReadIndex(binary.LittleEndian.AppendUint64(slices.Clone(r.salt[:]), r.lastRequest))
}

// answer processes the commit index from the leader.
func (r *reads) answer(rs raft.ReadState, applied uint64) {
	r.answers++
	encoded, isOurs := bytes.CutPrefix(rs.RequestCtx, r.salt[:])
	if !isOurs || len(encoded) != 8 {
		return
	}
	answered := binary.LittleEndian.Uint64(encoded)
	maps.DeleteFunc(r.asked, func(number, _ uint64) bool { return number <= answered })
	for len(r.waiting) > 0 && r.waiting[0].firstRequest <= answered {
		r.applies[rs.Index] = append(r.applies[rs.Index], r.waiting[0].done)
		r.waiting = r.waiting[1:]
	}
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

// repeatRequests drops the open requests, so that read asks the new leader for their readers.
func (r *reads) repeatRequests() { clear(r.asked) }

// expire repeats requests that have no answer after half an election timeout, because the message may be lost.
func (r *reads) expire(now, election uint64) {
	maps.DeleteFunc(r.asked, func(_, sentAt uint64) bool { return now-sentAt > election/2 })
}

// forget drops a caller that has given up. Otherwise a long outage would collect them all.
func (r *reads) forget(done chan error) {
	r.waiting = slices.DeleteFunc(r.waiting, func(w waitingRead) bool { return w.done == done })
}

func (r *reads) fail(err error) {
	for _, w := range r.waiting {
		w.done <- err
	}
	for _, waiters := range r.applies {
		for _, done := range waiters {
			done <- err
		}
	}
	r.waiting = nil
	clear(r.asked)
	clear(r.applies)
}
