package process

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/util/drain"
	"github.com/swarmnet/swarmnet/model"
)

// Attach implements executor.Executor.
func (e *Executor) Attach(id model.TaskID, stdout, stderr *os.File) (executor.Attachment, error) {
	h, err := e.get(id)
	if err != nil {
		return executor.Attachment{}, err
	}
	x, answer, err := h.askWith(request{Op: "attach"}, execTimeout, true, stdout, stderr)
	if err != nil {
		closeAll(answer.files)
		return executor.Attachment{}, err
	}
	p := &attached{execution: x}
	a := executor.Attachment{
		Process: p, Exited: h.exited, Complete: func() bool { return p.complete },
		CloseInput: func() error { return h.ask(request{Op: "eof"}, writeTimeout) },
		Late:       time.Since(h.record().StartedAt) >= expectTime,
	}
	if len(answer.files) == 1 {
		a.Input = answer.files[0]
	}
	return a, nil
}

// exited reports whether the command has ended. Older shims say so only for containers.
func (h *holding) exited() bool {
	rec := h.record()
	return rec.Exiting || rec.Phase >= executor.Ended || rec.PID > 0 && syscall.Kill(rec.PID, 0) == syscall.ESRCH
}

// attached is an attachment to a workload.
type attached struct {
	execution
	complete bool
}

func (a *attached) Signal(name string) error {
	sig, err := parseSignal(name)
	if err != nil {
		return err
	}
	return a.h.ask(request{Op: "signal", Signal: int(sig)}, writeTimeout)
}

func (a *attached) Wait(ctx context.Context) int {
	select {
	case code := <-a.exit:
		a.complete = code != noStatus
		return orKilled(code)
	case <-ctx.Done():
		a.h.forget(a.seq) // the shim notices this at its next write
		return 0
	}
}

const (
	backlogTime = 10 * time.Second
	backlogSize = 32 << 10 // fits into a pipe whose pages are half full
)

// listeners are the attached clients, which receive the output of the command. The first output of an interactive
// command is stored for the first client, because the client that started the command attaches a moment later.
type listeners struct {
	mu      sync.Mutex
	to      map[execKey][2]*os.File
	backlog []chunk
	kept    int // size of backlog in octets
	keep    bool
	writing int  // number of Writes in progress
	wrote   bool // a Write has ended since the last call of busy
}

type chunk struct {
	stream int // 0: standard output, 1: standard error
	data   []byte
}

// open is called when the command starts.
func (o *listeners) open(interactive bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.to, o.keep = map[execKey][2]*os.File{}, interactive
	if interactive {
		time.AfterFunc(backlogTime, func() {
			o.mu.Lock()
			defer o.mu.Unlock()
			o.keep, o.backlog = false, nil
		})
	}
}

// stream returns a writer that never fails, so that the log continues if a client fails.
func (o *listeners) stream(i int) io.Writer { return stream{o, i} }

type stream struct {
	o *listeners
	i int
}

// Write waits for slow clients, like a terminal.
func (s stream) Write(b []byte) (int, error) {
	o := s.o
	o.mu.Lock()
	if o.keep && o.kept+len(b) <= backlogSize {
		o.backlog, o.kept = append(o.backlog, chunk{s.i, bytes.Clone(b)}), o.kept+len(b)
	} else {
		o.keep, o.backlog = false, nil // a gap would follow it
	}
	var to map[execKey][2]*os.File
	if len(o.to) > 0 { // even an empty clone is allocated
		to = maps.Clone(o.to)
	}
	o.writing++
	o.mu.Unlock()
	var failed []execKey
	for key, files := range to { // without the lock, because end closes files that are not read
		if _, err := files[s.i].Write(b); err != nil {
			failed = append(failed, key)
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.writing--
	o.wrote = true
	for _, key := range failed {
		o.remove(key)
	}
	return len(b), nil
}

// busy reports whether an attached client may not have got all output of the sources yet.
func (o *listeners) busy(sources []*os.File) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	wrote := o.wrote
	o.wrote = false
	return len(o.to) > 0 && (wrote || o.writing > 0 || slices.ContainsFunc(sources, drain.Unread))
}

// remove removes a client. The caller holds the lock.
func (o *listeners) remove(key execKey) {
	f := o.to[key]
	closeAll(f[:])
	delete(o.to, key)
}

// add attaches a client. The first one also gets the backlog, which fits into its pipes.
func (o *listeners) add(key execKey, files [2]*os.File) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.to == nil {
		return errGone
	}
	for _, c := range o.backlog {
		if _, err := files[c.stream].Write(c.data); err != nil {
			return err
		}
	}
	o.keep, o.backlog = false, nil
	o.to[key] = files
	return nil
}

// drop removes all attachments of a client.
func (o *listeners) drop(c *net.UnixConn) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for key := range o.to {
		if key.client == c {
			o.remove(key)
		}
	}
}

// end closes the files of all attached clients and then calls tell for each.
func (o *listeners) end(tell func(execKey)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for key := range o.to {
		o.remove(key)
		tell(key)
	}
	o.to = nil
}

// attach handles a request to attach. The reply has the standard input of the command if it is open.
func (s *shim) attach(c *net.UnixConn, req request, files []*os.File) {
	if len(files) != 2 {
		closeAll(files)
		s.reply(c, req.Seq, fmt.Errorf("attach takes 2 files, %d came", len(files)))
		return
	}
	if err := s.out.add(execKey{c, req.Seq}, [2]*os.File(files)); err != nil {
		closeAll(files)
		s.reply(c, req.Seq, err)
		return
	}
	s.mu.Lock()
	var input []*os.File
	if s.input != nil {
		input = append(input, s.input)
	}
	s.mu.Unlock()
	s.reply(c, req.Seq, nil, input...)
}

// closeInput ends the standard input of the command. A terminal stays open.
func (s *shim) closeInput() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.spec.TTY || s.input == nil {
		return nil
	}
	err := s.input.Close()
	s.input = nil
	return err
}

// signalMain sends a signal to the command. The caller holds the lock.
func (s *shim) signalMain(sig syscall.Signal) error {
	if s.container != nil {
		return s.container.Signal(sig)
	}
	if s.main == 0 {
		return errGone
	}
	return syscall.Kill(s.main, sig)
}
