package process

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet/agent/blame"
)

// probe runs a health check in the sandbox. It adds the result of a container's command to reply.
func (s *shim) probe(req request, reply *message) error {
	if req.Addr != "" {
		deadline := time.Now().Add(req.Timeout)
		var c net.Conn
		err := s.inSandbox(func() (err error) {
			c, err = net.DialTimeout("tcp", req.Addr, req.Timeout)
			return err
		})
		if err != nil {
			return err
		}
		defer c.Close()
		if req.Path == "" {
			return nil
		}
		if err := c.SetDeadline(deadline); err != nil {
			return err
		}
		return probeHTTP(c, req.Path)
	}
	if s.spec.Container != nil {
		return s.probeInside(req.Command, req.Timeout, reply)
	}
	return s.probeCommand(req.Command, req.Timeout)
}

// maxAnswer is the number of bytes that a health check reads of an HTTP response.
const maxAnswer = 64 << 10

// probeHTTP sends a GET. It follows no redirection, because that could lead out of the sandbox.
func probeHTTP(c net.Conn, path string) error {
	fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: swarmnet\r\nConnection: close\r\n\r\n",
		path, c.RemoteAddr())
	resp, err := http.ReadResponse(bufio.NewReader(io.LimitReader(c, maxAnswer)), nil)
	if err != nil {
		return fmt.Errorf("GET %s: %w", path, err)
	}
	_, _ = io.Copy(io.Discard, resp.Body) // servers log a client that leaves early
	if resp.StatusCode < 200 || resp.StatusCode > 399 {
		return fmt.Errorf("GET %s: status %d", path, resp.StatusCode)
	}
	return nil
}

func (s *shim) probeCommand(command []string, timeout time.Duration) error {
	spec := s.spec
	spec.Command = command
	ended := make(chan syscall.WaitStatus, 1)

	s.mu.Lock()
	if s.main == 0 {
		s.mu.Unlock()
		return errors.New("the command does not run")
	}
	path, _, err := lookup(spec)
	var pid int
	if err == nil {
		pid, err = fork(path, spec, [3]*os.File{s.null, s.null, s.null}, false)
	}
	if err != nil {
		s.mu.Unlock()
		return blame.Runtime(err) // a missing command has its own cause
	}
	s.probes[pid] = ended
	s.mu.Unlock()

	select {
	case ws := <-ended:
		if code := exitCode(ws); code != 0 {
			return fmt.Errorf("%s ended with status %d", command[0], code)
		}
		return nil
	case <-time.After(timeout):
		s.mu.Lock()
		if s.probes[pid] != nil { // not reaped yet, so the pid is valid
			_ = syscall.Kill(-pid, syscall.SIGKILL)
		}
		s.mu.Unlock()
		return fmt.Errorf("%s took longer than %s", command[0], timeout)
	}
}
