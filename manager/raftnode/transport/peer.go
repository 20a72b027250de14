package transport

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	swarmnetv1 "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	maxQueued    = 64 << 20 // bytes queued for one member
	maxBatch     = 2 << 20  // bytes in one message of the stream, unless a single raft message is larger
	firstBackOff = 25 * time.Millisecond
	maxBackOff   = 500 * time.Millisecond
	dialTimeout  = 2 * time.Second
	// responseTimeout is the maximum time to wait for a response. After it the connection is treated as broken.
	responseTimeout = 2 * time.Second
	// askAgain is the minimum time between two requests for a response. If every batch requested one, half of all
	// messages between idle managers would be responses.
	askAgain = time.Second
)

// peer sends messages to one member. Each peer has its own goroutine, so that an unreachable member does not delay the
// others.
type peer struct {
	t      *Transport
	to     raftnode.Peer
	cancel context.CancelFunc
	wake   chan struct{}

	mu     sync.Mutex
	queue  []*pb.Message
	queued int // bytes
	down   bool
}

// push queues messages. It returns false if it dropped them.
func (p *peer) push(msgs []*pb.Message) bool {
	size := 0
	for _, m := range msgs {
		size += proto.Size(m)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.queued > 0 && p.queued+size > maxQueued {
		return false
	}
	p.queue = append(p.queue, msgs...)
	p.queued += size
	wake.Up(p.wake)
	return true
}

func (p *peer) take() []*pb.Message {
	p.mu.Lock()
	defer p.mu.Unlock()
	msgs := p.queue
	p.queue, p.queued = nil, 0
	return msgs
}

var (
	errIdle       = errors.New("nothing to send")
	errNoResponse = fmt.Errorf("no answer for %v", responseTimeout)
)

// run keeps a stream to the member open while there are messages to send.
func (p *peer) run(ctx context.Context) {
	log := p.t.cfg.Logger.With("member", p.to.NodeID, "addr", p.to.Addr)
	wait := firstBackOff
	for {
		arrived, err := p.stream(ctx)
		if ctx.Err() != nil || errors.Is(err, errIdle) {
			return
		}
		if arrived {
			wait = firstBackOff
		}
		p.t.cfg.Refused(err)
		if isRemoved(err) {
			p.t.receiver.HearRemoval()
		}
		// Log only the first of several failures in a row, because each retry to an unreachable member fails too.
		if !p.setDown(true) {
			log.Info("raft stream broke", "err", err)
		}
		p.take() // the queued messages are outdated, and raft repeats them
		p.t.receiver.Unreachable(p.to.ID)
		if !wake.Sleep(ctx, wait) {
			return
		}
		wait = min(2*wait, maxBackOff)
	}
}

// setDown records whether the member is unreachable, and returns the previous value.
func (p *peer) setDown(down bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	was := p.down
	p.down = down
	return was
}

// stream opens a connection and sends queued messages until it fails. It reports whether the member has responded.
func (p *peer) stream(ctx context.Context) (arrived bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// gRPC itself has no limit on the time for a connection attempt.
	late := lag.AfterFunc(dialTimeout, cancel)
	defer late.Stop()
	conn, err := p.t.cfg.Dial(ctx, p.to.Addr)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	s, err := swarmnetv1.NewRaftClient(conn).Messages(ctx)
	if err != nil {
		return false, err
	}
	late.Stop()
	acks := make(chan struct{}, 1)
	ended := make(chan error, 1)
	go func() { // ends with the stream, which ends when stream returns
		for {
			if _, err := s.Recv(); err != nil {
				ended <- err
				return
			}
			wake.Up(acks)
		}
	}()
	fail := func(err error) error {
		cancel()
		why := <-ended
		if err == nil {
			return why
		}
		return err
	}
	self := p.t.cfg.Self
	batch := &swarmnetv1.RaftMessages{ClusterId: p.t.cfg.ClusterID, From: self.ID, FromAddr: self.Addr, To: p.to.ID, Epoch: p.t.cfg.Epoch()}
	idle, responseTimer := time.NewTimer(p.t.cfg.Idle), lag.NewTimer(responseTimeout)
	defer idle.Stop()
	defer responseTimer.Stop()
	responseTimer.Stop()
	var asked time.Time // the last request for a response
	answered := true    // it was answered
	for {
		select {
		case <-ctx.Done():
			return arrived, fail(ctx.Err())
		case err := <-ended:
			return arrived, err
		case <-acks:
			arrived, answered = true, true
			p.setDown(false)
			responseTimer.Stop()
			continue
		case <-responseTimer.C:
			return arrived, fail(errNoResponse)
		case <-idle.C:
			return arrived, fail(errIdle)
		case <-p.wake:
		}
		idle.Reset(p.t.cfg.Idle)
		for msgs := p.take(); len(msgs) > 0; {
			if msgs, err = fill(batch, msgs); err != nil {
				return arrived, fail(err)
			}
			batch.NoAnswer = !answered || time.Since(asked) < askAgain
			if !batch.NoAnswer {
				answered, asked = false, time.Now()
				responseTimer.Reset(responseTimeout)
			}
			if err := s.Send(batch); err != nil {
				return arrived, <-ended // the error of Recv contains the reason
			}
			batch = &swarmnetv1.RaftMessages{}
		}
	}
}

// fill adds as many messages as fit to a batch, and returns the rest.
func fill(batch *swarmnetv1.RaftMessages, msgs []*pb.Message) ([]*pb.Message, error) {
	size := 0
	for i, m := range msgs {
		b, err := proto.Marshal(m)
		if err != nil {
			return nil, err
		}
		size += len(b)
		if i > 0 && size > maxBatch {
			return msgs[i:], nil
		}
		batch.Messages = append(batch.Messages, b)
	}
	return nil, nil
}
