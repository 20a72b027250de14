package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet/agent/blame"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/sched"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

// ShimArg is the first argument of a shim process. main then calls ShimMain before anything else.
const ShimArg = "shim"

// releaseArg follows ShimArg in the command that systemd runs after the daemon has ended. See cgroup.Release.
const releaseArg = "release"

// listenerFD is the control socket. It already listens, so the daemon can connect before the shim is ready.
const listenerFD = 3

// shim runs a workload. Without a container, it is process 1 of its pid namespace. For containers, see shared.go.
type shim struct {
	order
	life    context.Context // ends when the shim is done with the workload
	network *netns.Handle   // of the sandbox; nil: that of the process

	spec shimSpec
	dns  []*os.File
	log  *logWriter
	null *os.File // for health checks; the workload may delete its /dev/null

	mu      sync.Mutex
	rec     record
	clients map[*net.UnixConn]bool
	main    int                             // process id of the command in this namespace; 0: it is not running
	probes  map[int]chan syscall.WaitStatus // running health checks and commands of exec, by process id
	execs   map[execKey]int                 // process ids of the commands of exec
	input   *os.File                        // standard input of the command, or its terminal; may be nil
	out     listeners                       // attached clients
	kill    *time.Timer                     // fires at killAt, the end of a stop's grace
	killAt  time.Time
	stopped chan struct{} // closed at the first request to stop
	ready   chan struct{} // gets a value for each expected client
	awaited sync.Once

	runtimeShim *containerd.SharedShim          // one for all containers of this process
	container   *containerd.Container           // nil: there is none, or it is not running
	inside      map[execKey]*containerd.Process // the commands of exec in it
}

func newShim(life context.Context, o order) *shim {
	return &shim{
		order: o, life: life, rec: record{BootID: bootID(), Phase: executor.Starting}, stopped: make(chan struct{}),
		clients: map[*net.UnixConn]bool{}, probes: map[int]chan syscall.WaitStatus{}, execs: map[execKey]int{},
	}
}

// littleGarbage is the GOGC of a shim. It allocates almost nothing, so a small heap is more important than speed.
const littleGarbage = 20

// shrink gives back the memory that the start of a shim has needed.
func shrink() {
	debug.FreeOSMemory()
	debug.SetGCPercent(littleGarbage)
}

// ShimMain runs a shim. args are the arguments after ShimArg. It returns the exit status.
func ShimMain(args []string) int {
	if len(args) == 1 && args[0] == enterArg && os.Getppid() == 1 {
		return enterMain()
	}
	if len(args) == 1 && args[0] == releaseArg {
		if err := cgroup.Release(); err != nil {
			fmt.Fprintln(os.Stderr, "swarmnet shim:", err)
			return 1
		}
		return 0
	}
	if len(args) > 1 && args[0] == initArg {
		return initMain(args[1:])
	}
	if len(args) > 2 && args[0] == variablesArg {
		return variablesMain(args[1], args[2:])
	}
	_, noSocket := syscall.Getpeername(listenerFD)
	shared := len(args) == 1 && args[0] == sharedArg && noSocket == nil
	if !shared && (os.Getpid() != 1 || len(args) != 0) {
		fmt.Fprintln(os.Stderr, "swarmnet shim: only the daemon starts a shim; use `swarmnet run` or `swarmnet service create`")
		return 2
	}
	debug.SetGCPercent(400)                                              // until shrink: its start allocates much, once
	if err := sched.SetTimerSlack(sched.DefaultTimerSlack); err != nil { // the workload must not inherit the daemon's value
		fmt.Fprintln(os.Stderr, "swarmnet shim:", err)
	}
	if err := sched.ResetPriority(); err != nil { // nor its priority
		fmt.Fprintln(os.Stderr, "swarmnet shim:", err)
	}
	syscall.Umask(0o022) // nor its umask
	syscall.CloseOnExec(listenerFD)
	control := os.NewFile(listenerFD, "control")
	if shared {
		return sharedMain(control)
	}
	s := newShim(context.Background(), order{Dir: "."})
	if pid, err := os.Readlink("/proc/self"); err == nil { // this is still the daemon's /proc, with the daemon's process ids
		s.rec.ShimPID, _ = strconv.Atoi(pid)
	}
	if err := s.run(control); err != nil {
		fmt.Fprintln(os.Stderr, "swarmnet shim:", err)
		s.end(125, err)
		return 1
	}
	s.log.close()
	return 0
}

func (s *shim) run(control *os.File) error {
	l, err := net.FileListener(control)
	control.Close()
	if err != nil {
		return fmt.Errorf("control socket: %w", err)
	}
	context.AfterFunc(s.life, func() { l.Close() })
	if err := readJSON(filepath.Join(s.Dir, specFile), &s.spec); err != nil {
		return err
	}
	s.rec.Run, s.ready = s.spec.Run, make(chan struct{}, s.spec.Clients)
	if err := s.spec.readVariables(); err != nil {
		return err
	}
	if c := s.spec.Container; c != nil {
		if s.network, err = netns.OpenOrCurrent(c.Task.NetnsPath); err != nil {
			return err
		}
	}
	if s.spec.DNS.IsValid() {
		err := s.inSandbox(func() (err error) {
			s.dns, err = openDNS(s.spec.DNS)
			return err
		})
		if err != nil {
			return err
		}
	}
	if s.log, err = newLogWriter(s.Dir, s.spec.Log); err != nil {
		return err
	}
	if err := s.save(atomicfile.NoSync); err != nil {
		return err
	}
	if err := s.watchLease(); err != nil {
		return err
	}
	go s.accept(l.(*net.UnixListener))
	s.onSignals()
	if s.spec.Container != nil {
		return s.runContainer()
	}
	if s.spec.Hold {
		s.hold()
		return nil
	}

	children, err := os.OpenRoot("/proc/self/task") // before a new /proc hides it: see daemonPID
	if err != nil {
		return err
	}
	if err := syscall.Sethostname([]byte(s.spec.Hostname)); err != nil {
		return fmt.Errorf("set the host name: %w", err)
	}
	if err := mountAll(s.spec); err != nil {
		return err
	}
	if err := keepEtc(); err != nil {
		fmt.Fprintln(os.Stderr, "swarmnet shim: cannot watch /etc:", err)
	}
	if err := setSysctls(s.spec); err != nil {
		return err
	}
	if s.null, err = os.OpenFile(os.DevNull, os.O_RDWR, 0); err != nil {
		return err
	}
	output, code, err := s.start(children)
	if err != nil {
		s.killAll()
		s.end(code, err)
		return nil
	}
	shrink()
	status := s.reap()
	s.killAll()
	s.endAfter(output, exitCode(status), nil)
	return nil
}

// endAfter ends the shim when the output of the command has been passed on.
func (s *shim) endAfter(output *copying, code int, why error) {
	s.awaitClients()
	for !output.wait(2*time.Second) && s.out.busy(output.from) {
		s.mu.Lock()
		s.rec.Exiting = true // the daemon then takes the rest
		s.tell()
		s.mu.Unlock()
	}
	s.log.flush()
	s.out.end(func(key execKey) { s.say(key.client, message{Exec: key.seq, Code: code}) })
	s.end(code, why)
}

// onSignals treats a signal from outside, for example from a host that shuts down, as a request to stop. The command
// does not inherit handled signals, but it would inherit ignored ones.
func (s *shim) onSignals() {
	ch := make(chan os.Signal, 1)
	signal.Notify(ch, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	context.AfterFunc(s.life, func() {
		signal.Stop(ch)
		close(ch)
	})
	go func() {
		for range ch {
			s.mu.Lock()
			sig, grace := ownStop(s.spec.Confinement.Settings, s.rec)
			again := s.rec.Stopping
			s.mu.Unlock()
			if !again { // the first request may have had a longer grace period
				s.stop(sig, grace)
			}
		}
	}()
}

// end writes the final record, sends it to all clients and closes their connections.
func (s *shim) end(code int, why error) {
	s.leaveLANs()
	s.mu.Lock()
	defer s.mu.Unlock()
	closeAll(s.dns) // a client may start another shim in the same sandbox as soon as it knows of the end
	s.dns = nil
	s.rec.OOMKilled = code != 0 && (s.rec.OOMKilled || s.spec.Confinement.Cgroup.OOMKilled())
	if !s.revoked() {
		_ = s.spec.Confinement.Cgroup.Remove() // otherwise the daemon does, with the task
	}
	s.rec.Phase, s.rec.ExitCode, s.rec.EndedAt = executor.Ended, code, time.Now()
	if why != nil {
		text := why.Error()
		s.rec.Err, s.rec.Cause = text[:min(len(text), maxErr)], blame.Cause(why)
	}
	if err := s.save(atomicfile.SyncFile); err != nil {
		fmt.Fprintln(os.Stderr, "swarmnet shim:", err)
	}
	s.tell()
	for c := range s.clients {
		c.Close()
	}
}

// save writes the record. If the final record cannot be written, it is still sent on the control socket.
func (s *shim) save(sync atomicfile.Sync) error {
	if s.revoked() {
		return errRevoked
	}
	return writeJSON(filepath.Join(s.Dir, recordFile), s.rec, sync)
}

// tell sends the record to every client. If this fails, the client is disconnected and reads state.json instead.
func (s *shim) tell() {
	for c := range s.clients {
		if err := send(c, message{Record: &s.rec}); err != nil {
			c.Close()
			delete(s.clients, c)
		}
	}
}

func (s *shim) accept(l *net.UnixListener) {
	for {
		c, err := l.AcceptUnix()
		if err != nil {
			if !wake.Sleep(s.life, time.Second) { // descriptors may become free again
				return
			}
			continue
		}
		s.mu.Lock()
		if err := s.greet(c); err == nil && s.rec.Phase != executor.Ended {
			s.clients[c] = true
			go s.serve(c)
		} else {
			c.Close()
		}
		s.mu.Unlock()
	}
}

// serve handles the requests of a client until it disconnects.
func (s *shim) serve(c *net.UnixConn) {
	defer func() {
		s.mu.Lock()
		delete(s.clients, c)
		s.mu.Unlock()
		s.killExecs(c)
		s.out.drop(c)
		c.Close()
		if s.revoked() {
			s.abandon()
		}
	}()
	defer s.contain()
	for {
		var req request
		files, err := receiveRequest(c, &req)
		if req.Op != "exec" && req.Op != "attach" || err != nil {
			closeAll(files)
		}
		if err != nil {
			if _, ok := errors.AsType[*json.SyntaxError](err); ok {
				continue
			}
			return
		}
		switch req.Op {
		case "stop":
			s.stop(syscall.Signal(req.Signal), req.Grace)
			s.reply(c, req.Seq, nil)
		case "lease":
			s.renewLease(req.Lease)
			s.reply(c, req.Seq, nil)
		case "probe":
			go func() {
				defer s.contain()
				m := message{Reply: req.Seq}
				err := s.probe(req, &m)
				s.say(c, m.withError(err))
			}()
		case "exec":
			go s.exec(c, req, files)
		case "attach":
			go s.attach(c, req, files)
		case "resize":
			go func() {
				s.resize(execKey{c, req.Exec})
				s.reply(c, req.Seq, nil)
			}()
		case "ready":
			s.clientReady()
			s.reply(c, req.Seq, nil)
		case "logs":
			go func() {
				s.log.catchUp()
				s.reply(c, req.Seq, nil)
			}()
		case "eof":
			s.reply(c, req.Seq, s.closeInput())
		case "signal":
			s.reply(c, req.Seq, s.signalExec(c, req))
		default:
			s.reply(c, req.Seq, fmt.Errorf("a shim of this version does not know %q", req.Op))
		}
	}
}

func (s *shim) reply(c *net.UnixConn, seq uint64, err error, files ...*os.File) {
	s.say(c, message{Reply: seq}.withError(err), files...)
}

func (m message) withError(err error) message {
	if err != nil {
		m.Err, m.Cause = err.Error(), model.CauseOf(err)
	}
	return m
}

func (s *shim) say(c *net.UnixConn, m message, files ...*os.File) {
	m.Err = m.Err[:min(len(m.Err), maxErr)]
	s.mu.Lock()
	defer s.mu.Unlock()
	if send(c, m, files...) != nil {
		c.Close()
	}
}
