package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"

	"github.com/swarmnet/swarmnet/client"
)

const (
	meteredControl = "/run/metered-control.sock"
	meteredDocker  = "/run/metered-docker.sock"
	// meterOutput is the file in the current directory that gets the command's output.
	meterOutput    = "output"
	commandTimeout = 10 * time.Minute
	relayBuffer    = 256 << 10
)

// meterReading is the client's part of the cost of a command.
type meterReading struct {
	Status       int
	Seconds, CPU float64
	Calls, Bytes int64
}

// meterCommand runs the command in its arguments, and prints a meterReading. With -docker SOCKET, the command reaches
// that socket and the control API through relays that count.
func meterCommand(ctx context.Context, args []string, out io.Writer) error {
	fs := flag.NewFlagSet("meter", flag.ContinueOnError)
	dockerSocket := fs.String("docker", "", "")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if fs.NArg() == 0 {
		return errors.New("meter: expected a command")
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, fs.Arg(0), fs.Args()[1:]...)
	var traffic trafficCounter
	if *dockerSocket != "" {
		controlSocket := strings.TrimPrefix(client.DefaultHost, "unix://")
		for path, target := range map[string]string{meteredControl: controlSocket, meteredDocker: *dockerSocket} {
			os.Remove(path) // a meter that was killed leaves its socket
			l, err := net.Listen("unix", path)
			if err != nil {
				return err
			}
			defer l.Close()
			go traffic.relayAll(l, target)
		}
		cmd.Env = append(os.Environ(), "SWARMNET_HOST=unix://"+meteredControl, "DOCKER_HOST=unix://"+meteredDocker)
	}
	file, err := os.Create(meterOutput)
	if err != nil {
		return err
	}
	defer file.Close()
	cmd.Stdout, cmd.Stderr = file, file
	began := time.Now()
	if err := cmd.Run(); cmd.ProcessState == nil {
		return err
	}
	ended := cmd.ProcessState
	return json.NewEncoder(out).Encode(meterReading{
		Status:  ended.ExitCode(),
		Seconds: time.Since(began).Seconds(),
		CPU:     (ended.UserTime() + ended.SystemTime()).Seconds(),
		Calls:   traffic.calls.Load(),
		Bytes:   traffic.bytes.Load(),
	})
}

// trafficCounter counts the requests of some connections, and their bytes in both directions.
type trafficCounter struct{ calls, bytes atomic.Int64 }

// Write counts bytes.
func (t *trafficCounter) Write(p []byte) (int, error) {
	t.bytes.Add(int64(len(p)))
	return len(p), nil
}

// relayAll connects each client to the unix socket at target, until l is closed.
func (t *trafficCounter) relayAll(l net.Listener, target string) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go t.relay(c.(*net.UnixConn), target)
	}
}

// relay reports no errors, because the command fails if they matter.
func (t *trafficCounter) relay(caller *net.UnixConn, target string) {
	defer caller.Close()
	server, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: target})
	if err != nil {
		return
	}
	defer server.Close()
	var answers sync.WaitGroup
	answers.Go(func() {
		_, _ = io.CopyBuffer(io.MultiWriter(caller), io.TeeReader(server, t), make([]byte, relayBuffer))
		_ = caller.CloseWrite()
	})
	requests := bufio.NewReaderSize(io.TeeReader(caller, io.MultiWriter(t, server)), relayBuffer)
	t.countCalls(requests)
	_, _ = io.Copy(io.Discard, requests) // an upgraded connection has no more requests
	_ = server.CloseWrite()
	answers.Wait()
}

// countCalls reads requests of HTTP/1 or HTTP/2, until the stream ends or has something else.
func (t *trafficCounter) countCalls(r *bufio.Reader) {
	if start, _ := r.Peek(len(http2.ClientPreface)); string(start) == http2.ClientPreface {
		_, _ = r.Discard(len(start))
		t.countStreams(r)
		return
	}
	for {
		request, err := http.ReadRequest(r)
		if err != nil {
			return
		}
		t.calls.Add(1)
		_, _ = io.Copy(io.Discard, request.Body) // the next read has the same error
	}
}

// countStreams counts HEADERS frames. A client of gRPC sends one for each call.
func (t *trafficCounter) countStreams(r *bufio.Reader) {
	for {
		frame, err := http2.ReadFrameHeader(r)
		if err != nil {
			return
		}
		if frame.Type == http2.FrameHeaders {
			t.calls.Add(1)
		}
		_, _ = r.Discard(int(frame.Length)) // the next read has the same error
	}
}
