package containerd

import (
	"crypto/rand"
	"errors"
	"strings"
	"sync"
	"time"
)

// containerd's shim, containerd-shim-runc-v2, takes megabytes. Containers with the same value of groupAnnotation share
// one. containerd leaves three dangers to its clients:
//
//   - If two containers start the shim of a group at once, one may remove the other's socket.
//   - The shim exits when its last container is deleted or a first one fails, even if another is being created.
//   - The shim of 1.6 serves no other container while runc creates one or starts a command in one.
//
// So the containers of a group take turns to join and leave, a turn is short, and an emptied group is never used again.
// A container that is likely to keep runc waiting joins no group: see needsOwnShim.

const (
	groupAnnotation = "io.containerd.runc.v2.group"
	// turnLimit is the time for which runc may create a container in a group. It is shorter than the deadline of Exec.
	turnLimit = dialTimeout / 2
	// regroupLimit is the time for which a waiting container moves on to the next group when its group closes. It then
	// takes a shim of its own, so that many stuck containers do not delay it by a turn each.
	regroupLimit = 4 * turnLimit
	// abortInterval is the interval at which a creation is aborted until it ends. runc may not have begun it yet.
	abortInterval = 200 * time.Millisecond
)

var (
	errGroupClosed = errors.New("the group takes no further containers")
	errExpelled    = errors.New("the container cannot be created in a shared shim")
)

// SharedShim lets containers share a shim of containerd. The zero value is ready to use, and safe for concurrent use.
type SharedShim struct {
	mu      sync.Mutex
	current *shimGroup
}

// shimGroup has the containers of one process of containerd's shim.
type shimGroup struct {
	name       string
	containerd int32         // its process id
	turn       chan struct{} // full during a turn, and for ever after close
	closed     chan struct{}
	members    int // protected by the turn
}

// openGroup returns the group for a new container. Each run of containerd gets another, because it may have been
// upgraded together with its shim.
func (s *SharedShim) openGroup(containerd int32) *shimGroup {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil || s.current.isClosed() || s.current.containerd != containerd {
		s.current = &shimGroup{
			name: rand.Text(), containerd: containerd, turn: make(chan struct{}, 1), closed: make(chan struct{}),
		}
	}
	return s.current
}

func (g *shimGroup) isClosed() bool {
	select {
	case <-g.closed:
		return true
	default:
		return false
	}
}

// takeTurn waits for the turn. It reports false if the group is closed. Otherwise endTurn or close must follow.
func (g *shimGroup) takeTurn() bool {
	select {
	case g.turn <- struct{}{}:
		return true
	case <-g.closed:
		return false
	}
}

func (g *shimGroup) endTurn() {
	if g.members == 0 { // its shim exits
		g.close()
		return
	}
	<-g.turn
}

// close ends a turn and keeps further containers out. The members keep running.
func (g *shimGroup) close() { close(g.closed) }

// join calls create in its turn. If that takes too long, abort is called until it returns. With errGroupClosed,
// create was not called. With errExpelled, the caller deletes what may have been created, and tries again without a
// group.
func (g *shimGroup) join(create func() error, abort func()) error {
	if !g.takeTurn() {
		return errGroupClosed
	}
	result := make(chan error, 1)
	go func() { result <- create() }()
	select {
	case err := <-result:
		return g.endJoin(err)
	case <-time.After(turnLimit):
	}
	g.close() // the shim may never answer, and others are waiting
	if g.members == 0 {
		return <-result // it delays nobody, so it may keep the shim
	}
	for {
		abort()
		select {
		case <-result:
			return errExpelled
		case <-time.After(abortInterval):
		}
	}
}

// endJoin ends the turn of join. An error of runc is about the container, but any other may be the shim's.
func (g *shimGroup) endJoin(err error) error {
	if err == nil {
		g.members++
	} else if ofRunc := strings.Contains(err.Error(), "OCI runtime create failed"); !ofRunc {
		g.close()
		return errExpelled
	}
	g.endTurn()
	return err
}

// leave precedes the deletion of a member's task.
func (g *shimGroup) leave() {
	if g.takeTurn() {
		g.members--
		g.endTurn()
	}
}
