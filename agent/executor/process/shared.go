package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
)

// A process of this program takes megabytes, so containers share one as their shim. It stays in the daemon's
// namespaces, as containerd does. Each container has its own value of type shim there, with its own control socket,
// locks and connection to containerd, so none waits for another. They also share containerd's shim: see
// containerd.SharedShim.
//
// The daemon cannot kill the process to get rid of one container. It revokes that by removing its control socket, which
// also works while the shim is stalled. The shim looks for the socket before it changes what a later run may own.

// sharedArg follows ShimArg for a shared shim. Its listenerFD is a connection that brings orders.
const sharedArg = "containers"

const (
	sharedProcs   = 4               // limits GOMAXPROCS, because each processor has caches
	settleTime    = 3 * time.Second // from the last order until its garbage is returned
	sharedGarbage = 40              // GOGC; more would spread the lasting objects over more pages
)

var errRevoked = errors.New("the daemon has given up the task")

// order assigns a workload to a shim. The control socket comes with it.
type order struct {
	Dir    string
	Socket uint64 // the inode of sockFile, which is not reused while the socket is open; 0: the shim is not shared
}

func socketInode(dir string) (uint64, error) {
	var st syscall.Stat_t
	err := syscall.Stat(filepath.Join(dir, sockFile), &st)
	return st.Ino, err
}

func revoke(dir string) { _ = os.Remove(filepath.Join(dir, sockFile)) } // it may be gone

// revoked reports whether a shared shim must leave the task's record, cgroup and container alone.
func (s *shim) revoked() bool {
	if s.Socket == 0 {
		return false
	}
	inode, err := socketInode(s.Dir)
	return s.life.Err() != nil || errors.Is(err, os.ErrNotExist) || err == nil && inode != s.Socket
}

// sharedMain runs containers until the daemon sends no more and all have ended.
func sharedMain(orders *os.File) int {
	daemon, err := unixConn(orders)
	if err != nil {
		fmt.Fprintln(os.Stderr, "swarmnet shim:", err)
		return 1
	}
	defer daemon.Close()
	runtime.GOMAXPROCS(min(runtime.NumCPU(), sharedProcs))
	debug.SetGCPercent(sharedGarbage)
	settled := time.AfterFunc(settleTime, func() {
		runtime.GC() // a sync.Pool keeps its content for one collection
		debug.FreeOSMemory()
	})
	var runtimeShim containerd.SharedShim
	var running sync.WaitGroup
	defer running.Wait()
	for {
		var o order
		files, err := rawfd.Receive(daemon, &o, maxRequest)
		if err != nil || len(files) != 1 {
			_ = daemon.CloseRead() // so that further orders fail
			return 0
		}
		settled.Reset(settleTime)
		running.Go(func() {
			o.carryOut(files[0], &runtimeShim)
			_ = send(daemon, message{}) // it may have ended
		})
	}
}

// carryOut runs a container, and then releases all that the end of a process would.
func (o order) carryOut(control *os.File, runtimeShim *containerd.SharedShim) {
	life, done := context.WithCancel(context.Background())
	s := newShim(life, o)
	s.runtimeShim = runtimeShim
	s.rec.SharedPID = os.Getpid()
	defer func() { s.log.close() }()
	defer func() {
		done()
		s.abandon()
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.network != nil {
			s.network.Close()
		}
	}()
	defer s.contain()
	if s.revoked() {
		control.Close()
	} else if err := s.run(control); err != nil {
		s.end(125, err)
	}
}

// abandon kills a revoked container, and releases what its next run needs.
func (s *shim) abandon() {
	s.stop(syscall.SIGKILL, 0)
	s.mu.Lock()
	closeAll(s.dns)
	s.dns = nil
	for c := range s.clients {
		c.Close()
	}
	s.mu.Unlock()
	s.log.stop()
}

// contain is deferred where a container's image or requests are processed. It lets a panic end only that workload.
func (s *shim) contain() {
	if s.Socket == 0 {
		return
	}
	if cause := recover(); cause != nil {
		fmt.Fprintf(os.Stderr, "swarmnet shim: %s: panic: %v\n%s", s.Dir, cause, debug.Stack())
		s.stop(syscall.SIGKILL, 0)
	}
}

// inSandbox calls fn in the workload's network namespace.
func (s *shim) inSandbox(fn func() error) error {
	if s.network == nil {
		return fn()
	}
	s.mu.Lock()
	own, err := netns.Open(s.network.Path()) // fn may outlast the workload
	s.mu.Unlock()
	if err != nil {
		return err
	}
	defer own.Close()
	return own.Do(fn)
}
