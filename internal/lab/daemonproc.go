package lab

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// The daemon's socket and directory for runtime files, on the node's own /run.
const (
	runDir       = "/run/swarmnet"
	daemonSocket = runDir + "/swarmnet.sock"
)

// daemonProcess is the state of a node's daemon.
type daemonProcess struct {
	pid  int
	gone chan struct{} // closed when the daemon has ended
	last string        // how the daemon ended
}

func (n *nodeInit) daemonStatus() DaemonStatus {
	n.mu.Lock()
	defer n.mu.Unlock()
	return DaemonStatus{PID: n.daemon.pid, Last: n.daemon.last}
}

// startDaemon starts the daemon and waits until it answers on its socket.
func (n *nodeInit) startDaemon(binary string, args []string) error {
	gone, err := n.forkDaemon(binary, args)
	if err != nil {
		return err
	}
	deadline := time.NewTimer(startTimeout)
	defer deadline.Stop()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if conn, err := net.Dial("unix", daemonSocket); err == nil {
			return conn.Close()
		}
		select {
		case <-gone:
			return fmt.Errorf("the daemon of %s ended at once (%s)%s", n.Name, n.daemonStatus().Last, lastLine(daemonLogPath(n.Dir, n.Name)))
		case <-deadline.C:
			return fmt.Errorf("the daemon of %s does not answer on %s%s", n.Name, daemonSocket, lastLine(daemonLogPath(n.Dir, n.Name)))
		case <-tick.C:
		}
	}
}

func (n *nodeInit) forkDaemon(binary string, args []string) (<-chan struct{}, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.daemon.pid != 0 {
		return nil, fmt.Errorf("the daemon of %s runs already", n.Name)
	}
	log, err := os.OpenFile(daemonLogPath(n.Dir, n.Name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	null, err := os.Open(os.DevNull)
	if err != nil {
		return nil, err
	}
	defer null.Close()
	argv := []string{binary, "daemon", "--data-dir", filepath.Join(nodeDir(n.Dir, n.Name), "data"), "--run-dir", runDir}
	home, _ := homeOf(n.Homes, n.Name)
	private := home != "" || n.Cloud && !n.NAT // the daemon finds its address itself
	if !private {
		argv = append(argv, "--advertise-addr", n.Addr(n.Name).String())
	}
	argv = append(argv, args...)
	pid, done, err := n.children.start(binary, argv, &syscall.ProcAttr{
		Dir: "/", Env: n.daemonEnv(), Files: []uintptr{null.Fd(), log.Fd(), log.Fd()},
		Sys: &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return nil, fmt.Errorf("cannot start the daemon of %s: %w", n.Name, err)
	}
	gone := make(chan struct{})
	n.daemon = daemonProcess{pid: pid, gone: gone}
	go func() { // returns when the daemon ends
		status := <-done
		n.mu.Lock()
		n.daemon.pid = 0
		n.daemon.last = fmt.Sprintf("exit status %d", status.ExitStatus())
		if status.Signaled() {
			n.daemon.last = status.Signal().String()
		}
		n.mu.Unlock()
		close(gone)
	}()
	return gone, nil
}

// stopDaemon sends a signal to the daemon, but not to its workloads, and waits until the daemon has ended.
func (n *nodeInit) stopDaemon(sig syscall.Signal) error {
	n.mu.Lock()
	d := n.daemon
	n.mu.Unlock()
	if d.pid == 0 {
		return fmt.Errorf("the daemon of %s does not run", n.Name)
	}
	if err := n.children.signal(d.pid, sig, false); err != nil && !errors.Is(err, syscall.ESRCH) {
		return err
	}
	select {
	case <-d.gone:
		return awaitNoAnswer()
	case <-time.After(startTimeout):
		return fmt.Errorf("the daemon of %s does not end on %v: `lab stop --kill` ends it", n.Name, sig)
	}
}

// awaitNoAnswer waits until the keeper has removed the socket of a killed daemon. Until then it seems to answer.
func awaitNoAnswer() error {
	for giveUp := time.Now().Add(startTimeout); time.Now().Before(giveUp); time.Sleep(5 * time.Millisecond) {
		conn, err := net.Dial("unix", daemonSocket)
		if err != nil {
			return nil
		}
		conn.Close()
	}
	return fmt.Errorf("the daemon has ended, but %s still answers", daemonSocket)
}

// lastLine returns the last line of a log, for an error message.
func lastLine(path string) string {
	b, err := os.ReadFile(path)
	b = bytes.TrimSpace(b)
	if err != nil || len(b) == 0 {
		return ""
	}
	b = b[bytes.LastIndexByte(b, '\n')+1:]
	return ": " + string(b[:min(len(b), 400)])
}
