package process

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
	"github.com/swarmnet/swarmnet/model"
)

// The control protocol uses a SOCK_SEQPACKET unix socket. Each packet is a JSON message. The shim first sends its
// record. If the sandbox has a resolver, the two sockets (UDP, TCP) come with it as SCM_RIGHTS. The shim sends its
// record again after each change, and replies to requests by their number. The connection closes when the shim ends.
// The final record is then in state.json.

// request is a request of the daemon. Op is one of:
//
//   - "stop", "probe", "lease"
//   - "exec", with the three files of the command
//   - "signal", for the command that the request with the number Exec started, or for the workload's command if Exec
//     is 0
//   - "attach", with two files for the output; if standard input is open, the reply has a file for it
//   - "resize", after the terminal of such a command has got another size
//   - "logs", which writes the queued output to the log files
//   - "eof", which closes the standard input
type request struct {
	Seq    uint64        `json:"seq"`
	Op     string        `json:"op"`
	Signal int           `json:"signal,omitempty"`
	Grace  time.Duration `json:"grace,omitempty"`
	Lease  time.Duration `json:"lease,omitempty"`
	// For probe: a command, or an address for a connection.
	Command []string      `json:"command,omitempty"`
	Addr    string        `json:"addr,omitempty"`
	Path    string        `json:"path,omitempty"`
	Timeout time.Duration `json:"timeout,omitempty"`
	// For exec, in addition to Command:
	Env  []string `json:"env,omitempty"`
	Dir  string   `json:"dir,omitempty"`
	TTY  bool     `json:"tty,omitempty"`
	User string   `json:"user,omitempty"`
	Exec uint64   `json:"exec,omitempty"`
}

// message is a message of the shim: a record, the reply to a request, or the exit status of the command that the
// request Exec started.
type message struct {
	Record *record     `json:"record,omitempty"`
	Reply  uint64      `json:"reply,omitempty"`
	Err    string      `json:"err,omitempty"`
	Cause  model.Cause `json:"cause,omitzero"`
	Exec   uint64      `json:"exec,omitempty"`
	Code   int         `json:"code,omitempty"`
	Output []byte      `json:"output,omitempty"` // of a probe, with Code
	// MoreFiles means that the next message has further files of the resolver: see shim.greet.
	MoreFiles bool `json:"more_files,omitempty"`
}

const (
	maxRequest   = 64 << 10 // octets; the command and environment of exec may be long
	maxMessage   = 4 << 10  // a daemon has a buffer of this size for every workload
	maxErr       = 1 << 10
	maxOutput    = 1 << 10
	writeTimeout = 2 * time.Second
	execTimeout  = 25 * time.Second // for the start of a command, which may wait for containerd
)

func send(c *net.UnixConn, v any, files ...*os.File) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if err := c.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	_, _, err = c.WriteMsgUnix(b, rawfd.Rights(files), nil)
	return err
}

// receiveRequest waits without a buffer, because most shims get no request for days.
func receiveRequest(c *net.UnixConn, req *request) ([]*os.File, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return nil, err
	}
	var size int
	closed := raw.Read(func(fd uintptr) bool {
		size, _, err = unix.Recvfrom(int(fd), nil, unix.MSG_PEEK|unix.MSG_TRUNC|unix.MSG_DONTWAIT)
		return err != unix.EAGAIN
	})
	if err = cmp.Or(closed, err); err != nil {
		return nil, err
	}
	return rawfd.Receive(c, req, min(size+1, maxRequest))
}

func closeAll(files []*os.File) {
	for _, f := range files {
		f.Close()
	}
}

// listen creates the control socket in a task's directory, and dial connects to it. Both use a file descriptor of the
// directory, because the path of a socket is limited to 107 octets.
func listen(dir string) (*net.UnixListener, error) {
	return viaFD(dir, func(addr *net.UnixAddr) (*net.UnixListener, error) {
		if err := os.Remove(addr.Name); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
		l, err := net.ListenUnix("unixpacket", addr)
		if err != nil {
			return nil, err
		}
		l.SetUnlinkOnClose(false)
		return l, nil
	})
}

func dial(dir string) (*net.UnixConn, error) {
	return viaFD(dir, func(addr *net.UnixAddr) (*net.UnixConn, error) { return net.DialUnix("unixpacket", nil, addr) })
}

func viaFD[T any](dir string, use func(*net.UnixAddr) (T, error)) (T, error) {
	d, err := os.Open(dir)
	if err != nil {
		var none T
		return none, err
	}
	defer d.Close()
	return use(&net.UnixAddr{Net: "unixpacket", Name: filepath.Join(fmt.Sprintf("/proc/self/fd/%d", d.Fd()), sockFile)})
}
