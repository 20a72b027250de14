package containerd

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/procfs"
	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// silenceLimit is the idle time after which the runtime counts as hung.
const silenceLimit = 6 * time.Second

// http2Preface makes a server send its settings: see RFC 9113, section 3.4.
const http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

var (
	errHangs     = model.CauseRuntime.Errorf("containerd hangs")
	errTestHangs = model.CauseRuntime.Errorf("the creation of an empty container hangs")
)

// ping returns nil if containerd greets a new connection. It returns errHangs if containerd neither does that nor
// works, and executor.ErrUnavailable if it does not run.
func (e *Engine) ping(ctx context.Context) error {
	away := func(err error) error { return fmt.Errorf("%w: %w", executor.ErrUnavailable, err) }
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: e.Socket})
	if err != nil {
		return away(err)
	}
	defer conn.Close()
	peer, err := rawfd.Peer(conn)
	if err != nil {
		return away(err)
	}
	ctx, cancel := hang.WithIdleTimeout(ctx, silenceLimit, procfs.WatchWork(int(peer.Pid)), errHangs)
	defer cancel()
	context.AfterFunc(ctx, func() { conn.Close() })
	_, err = io.WriteString(conn, http2Preface)
	if err == nil {
		_, err = conn.Read(make([]byte, 256))
	}
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return away(err)
}

// spareTheWait calls cancel if containerd does not answer, and the kernel has the container's exit status anyway.
func (k *Container) spareTheWait(ctx context.Context, cancel func()) {
	for wake.Sleep(ctx, time.Second) {
		if _, known := k.handle.exitCode(); known && k.engine.ping(ctx) != nil {
			cancel()
		}
	}
}
