package process

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/redirect"
)

var errGone = errors.New("the task has ended")

// holding is the daemon's state of a shim: its last record and the connection to it.
type holding struct {
	id   model.TaskID
	dir  string
	conn *net.UnixConn // nil: the shim had ended before

	gone      chan struct{}         // closed when the shim ends
	stalled   atomic.Bool           // see presumeStalled
	abandoned atomic.Pointer[error] // see abandon

	mu      sync.Mutex
	rec     record
	dns     []*os.File
	seq     uint64
	replies map[uint64]chan reply
	execs   map[uint64]chan int // pending exit statuses by the number of the request
	closing bool
	changed chan struct{} // closed at the next change of rec
}

// reply is the reply to a request, with the files that came with it.
type reply struct {
	code   int
	output []byte
	err    error
	files  []*os.File
}

func newHolding(id model.TaskID, dir string, conn *net.UnixConn) *holding {
	return &holding{id: id, dir: dir, conn: conn, gone: make(chan struct{}), replies: map[uint64]chan reply{}, execs: map[uint64]chan int{}, changed: make(chan struct{})}
}

// hello is readHello with a deadline.
func (h *holding) hello() error {
	if err := h.conn.SetReadDeadline(time.Now().Add(helloTimeout)); err != nil {
		return err
	}
	if err := h.readHello(); err != nil {
		return err
	}
	return h.conn.SetReadDeadline(time.Time{})
}

// readHello reads the first message of the shim.
func (h *holding) readHello() error {
	var m message
	files, err := rawfd.Receive(h.conn, &m, maxMessage)
	if err != nil {
		return err
	}
	if m.Record == nil || len(files) != 0 && len(files) != dnsSockets {
		closeAll(files)
		return errors.New("the shim speaks another language")
	}
	if m.MoreFiles {
		more, err := rawfd.Receive(h.conn, &message{}, maxMessage)
		if err != nil {
			closeAll(files)
			return err
		}
		files = append(files, more...)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closing {
		closeAll(files)
		return net.ErrClosed
	}
	h.dns = files
	h.set(*m.Record)
	return nil
}

// follow reads messages until the shim ends or is released.
func (h *holding) follow(changed func()) {
	changed()
	if h.stalled.Load() {
		_ = h.readHello() // if the connection has ended, the next read fails too
		h.stalled.Store(false)
		changed()
	}
	for {
		var m message
		files, err := rawfd.Receive(h.conn, &m, maxMessage)
		if errors.Is(err, syscall.ECONNRESET) { // the shim has left a request unread; its last messages follow
			continue
		}
		h.mu.Lock()
		switch {
		case h.closing:
			h.mu.Unlock()
			return
		case err != nil:
			shim := h.rec.ShimPID
			h.mu.Unlock()
			go reapShim(shim) // its connection has closed, so it has ended or will end in a moment
			h.finish(h.lastRecord())
			changed()
			return
		case m.Record != nil:
			h.set(*m.Record)
			h.mu.Unlock()
			changed()
		case m.Exec != 0:
			if ch := h.execs[m.Exec]; ch != nil {
				delete(h.execs, m.Exec)
				ch <- m.Code
			}
			h.mu.Unlock()
		default:
			if ch := h.replies[m.Reply]; ch != nil {
				delete(h.replies, m.Reply)
				answer := reply{files: files, code: m.Code, output: m.Output}
				if m.Err != "" {
					answer.err = startError(m.Err, m.Cause)
				}
				ch <- answer
				files = nil
			}
			h.mu.Unlock()
		}
		closeAll(files) // no request is waiting for them
	}
}

// lastRecord returns the record of a shim that has ended. On a full disk, its file is older than its last message.
func (h *holding) lastRecord() record {
	told := h.record()
	saved, err := readRecord(h.dir)
	switch {
	case err != nil && told.Phase != executor.Ended:
		told.Err = err.Error()
	case err == nil && saved.Phase >= told.Phase:
		return saved
	}
	return told
}

// finish stores the last record of a shim that has ended.
func (h *holding) finish(rec record) {
	if why := h.abandoned.Load(); why != nil && rec.Phase != executor.Ended {
		rec = h.endAbandoned(rec, *why)
	}
	if rec.Phase != executor.Ended {
		rec.Phase = executor.Lost
		containerd.Kill(h.id, rec.PID) // a container would outlive its shim
		if rec.BootID != bootID() {
			rec.Err = "the node was restarted"
		} else if rec.Err == "" {
			rec.Err = "the process that held the task was killed"
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.set(rec)
	h.release()
	close(h.gone)
}

// release closes the files and fails all pending requests. The caller holds the lock.
func (h *holding) release() {
	closeAll(h.dns)
	h.dns = nil
	for seq, ch := range h.replies {
		delete(h.replies, seq)
		ch <- reply{err: errGone}
	}
	for seq, ch := range h.execs {
		delete(h.execs, seq)
		ch <- noStatus
	}
	if h.conn != nil {
		h.conn.Close()
	}
}

func (h *holding) letGo() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closing = true
	h.release()
}

// set stores a record. The caller holds the lock.
func (h *holding) set(rec record) {
	h.rec = rec
	close(h.changed)
	h.changed = make(chan struct{})
}

func (h *holding) record() record {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.rec
}

func (h *holding) status() executor.Status {
	st, _ := h.watch()
	return st
}

// watch returns the status and a channel that is closed at its next change.
func (h *holding) watch() (executor.Status, <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.rec
	exiting := r.Exiting && r.Phase == executor.Running
	return executor.Status{
		ID: h.id, Run: r.Run, Phase: r.Phase, PID: r.PID, StartedAt: r.StartedAt, EndedAt: r.EndedAt,
		ExitCode: r.ExitCode, Err: r.Err, OOMKilled: r.OOMKilled, Fenced: r.Fenced, Image: r.Image, Cause: r.Cause,
		Stopping: r.Stopping || exiting, Exiting: exiting,
	}, h.changed
}

// ask sends a request and waits for the reply.
func (h *holding) ask(req request, timeout time.Duration) error {
	_, answer, err := h.askWith(req, timeout, false)
	closeAll(answer.files)
	return err
}

// askWith sends a request with files. If exec is set, the exit status of a command will follow. The caller closes the
// files of the reply.
func (h *holding) askWith(req request, timeout time.Duration, exec bool, files ...*os.File) (execution, reply, error) {
	answer := make(chan reply, 1)
	h.mu.Lock()
	if h.conn == nil || h.rec.Phase >= executor.Ended {
		h.mu.Unlock()
		return execution{}, reply{}, errGone
	}
	h.seq++
	req.Seq = h.seq
	h.replies[req.Seq] = answer
	var exit chan int
	if exec {
		exit = make(chan int, 1)
		h.execs[req.Seq] = exit
	}
	h.mu.Unlock() // send blocks if the shim is stalled, and the status must stay readable
	if err := send(h.conn, req, files...); err != nil {
		h.forget(req.Seq)
		if h.record().Phase >= executor.Ended {
			err = errGone
		}
		return execution{}, reply{}, err
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case got := <-answer:
		if got.err != nil && exec {
			h.forget(req.Seq)
		}
		return execution{h, req.Seq, exit}, got, got.err
	case <-timer.C:
		h.forget(req.Seq)
		return execution{}, reply{}, fmt.Errorf("the shim of task %s did not answer within %s", model.ShortID(h.id), timeout)
	}
}

// forget stops waiting for a reply and an exit status.
func (h *holding) forget(seq uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.replies, seq)
	delete(h.execs, seq)
}

func (h *holding) sockets() (*executor.Sockets, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stalled.Load() {
		return nil, errStalled
	}
	if len(h.dns) < dnsSockets {
		return nil, fmt.Errorf("task %s has no resolver sockets", model.ShortID(h.id))
	}
	dup := make([]*os.File, len(h.dns))
	for i, f := range h.dns {
		fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			closeAll(dup[:i])
			return nil, err
		}
		dup[i] = os.NewFile(uintptr(fd), f.Name())
	}
	socks, err := executor.NewSockets(dup[0], dup[1])
	if err != nil {
		closeAll(dup[dnsSockets:])
		return nil, err
	}
	for _, keep := range dup[dnsSockets:] { // other sandboxes may use the stack after the shim's end
		socks.TCP = redirect.Tie(socks.TCP, keep)
	}
	return socks, nil
}

// kill kills the workload and waits until its shim has ended.
func (h *holding) kill(ctx context.Context) error {
	_ = h.freezer().Thaw() // it may have ended
	if err := h.ask(request{Op: "stop", Signal: int(syscall.SIGKILL)}, writeTimeout); err != nil && !errors.Is(err, errGone) {
		h.killShim()
	}
	if h.conn == nil {
		return nil
	}
	timer := time.NewTimer(killMargin)
	defer timer.Stop()
	for {
		select {
		case <-h.gone:
			return nil
		case <-timer.C:
			h.killShim()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// killShim kills the shim and thereby all processes of its pid namespace. The open connection guarantees that the
// process id is valid. A shared shim only loses this workload.
func (h *holding) killShim() {
	h.mu.Lock()
	defer h.mu.Unlock()
	select {
	case <-h.gone:
		return
	default:
	}
	switch {
	case h.closing:
	case h.rec.SharedPID != 0:
		revoke(h.dir)
		_ = h.conn.CloseRead() // follow then kills the container
	case h.rec.ShimPID > 1:
		_ = syscall.Kill(h.rec.ShimPID, syscall.SIGKILL)
	}
}

// helloTimeout is the time that a shim has for its first message. Tests change it.
var helloTimeout = 10 * time.Second
