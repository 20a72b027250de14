package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// liveLab is a cluster whose servers and clients are heldPeers. The host outside is a client from the start.
type liveLab struct {
	cluster
	dir, program string
}

func newLiveLab(c cluster) liveLab {
	dir, err := os.MkdirTemp("", "live") // the path of a socket must be short
	c.succeeds(err)
	c.t.Cleanup(func() { os.RemoveAll(dir) })
	program, err := os.Executable()
	c.succeeds(err)
	c.startCommand(lab.Outside, program, peerArg, dir, lab.Outside, "80")
	return liveLab{c, dir, program}
}

// do runs a command line on n1.
func (l liveLab) do(format string, args ...any) string {
	l.t.Helper()
	return strings.TrimSpace(l.must("n1", strings.Fields(fmt.Sprintf(format, args...))...))
}

// peer returns the command line of a workload that serves TCP and UDP on the ports 80 to 82, and exits at its stop
// signal. The first workload with a name is also the client of that name.
func (l liveLab) peer(name string) string {
	l.t.Helper()
	l.succeeds(os.WriteFile(filepath.Join(l.dir, name+".exit"), nil, 0o644))
	return strings.Join([]string{l.program, peerArg, l.dir, name, "80"}, " ")
}

// addClient starts a container on a node, with flags such as its networks.
func (l liveLab) addClient(name, node, flags string) {
	l.t.Helper()
	l.must(node, strings.Fields("run -d --name "+name+" "+flags+" -- "+l.peer(name))...)
}

// liveWay leads from a client to HOST:PORT, by TCP and by UDP.
type liveWay struct{ from, to string }

// liveTraffic has three clients on each way. One opens a connection for each request, one sends datagrams from one
// socket, and one holds a stream that it only reads. None repeats anything. All their messages have the secretWord.
type liveTraffic struct {
	lab     liveLab
	clients []*liveClient
	// stop ends the traffic, as does the end of the test.
	stop func()
}

// liveClient counts the exchanges of one client.
type liveClient struct {
	name     string
	answered atomic.Int64

	mu     sync.Mutex
	losses []error
}

// startTraffic waits until the ways are open, and starts their clients.
func (l liveLab) startTraffic(ways ...liveWay) *liveTraffic {
	l.t.Helper()
	ctx, cancel := context.WithCancel(l.t.Context())
	var wg sync.WaitGroup
	traffic := &liveTraffic{lab: l, stop: func() { cancel(); wg.Wait() }}
	l.t.Cleanup(traffic.stop)
	start := func(way liveWay, kind string, pause time.Duration, exchange func(n int) error) {
		c := &liveClient{name: fmt.Sprintf("%s from %s to %s", kind, way.from, way.to)}
		traffic.clients = append(traffic.clients, c)
		wg.Go(func() { c.repeat(ctx, pause, exchange) })
	}
	for _, way := range ways {
		stream, socket := l.open(way, "tcp"), l.open(way, "udp")
		_, err := io.WriteString(stream, streamRequest+"\n")
		l.succeeds(err)
		start(way, "stream", 0, func(int) error { return stream.readStream() })
		start(way, "datagrams", labtest.Patience(5*time.Millisecond), func(n int) error {
			_, err := socket.ask(fmt.Sprint(secretWord, n))
			return err
		})
		start(way, "requests", labtest.Patience(30*time.Millisecond), func(int) error {
			conn, err := l.connect(way, "tcp")
			if err == nil {
				conn.Close()
			}
			return err
		})
	}
	return traffic
}

// connect returns a connection on which a server has answered.
func (l liveLab) connect(way liveWay, network string) (heldConn, error) {
	socket, err := dialThrough(filepath.Join(l.dir, way.from), network, way.to)
	if err != nil {
		return heldConn{}, err
	}
	conn := heldConn{socket, bufio.NewReader(socket)}
	if _, err = conn.ask(secretWord); err != nil {
		conn.Close()
	}
	return conn, err
}

// open repeats connect until it succeeds.
func (l liveLab) open(way liveWay, network string) (conn heldConn) {
	l.t.Helper()
	labtest.Eventually(l.t, fmt.Sprint(network, " on the way ", way), func() (err error) {
		conn, err = l.connect(way, network)
		return err
	})
	l.t.Cleanup(func() { conn.Close() })
	return conn
}

// readStream reads the next line of a stream.
func (c heldConn) readStream() error {
	if err := c.SetReadDeadline(time.Now().Add(labtest.Patience(askTimeout))); err != nil {
		return err
	}
	_, err := c.lines.ReadString('\n')
	return err
}

func (c *liveClient) repeat(ctx context.Context, pause time.Duration, exchange func(n int) error) {
	for n := 0; ctx.Err() == nil; n++ {
		began := time.Now()
		if err := exchange(n); err != nil {
			c.mu.Lock()
			c.losses = append(c.losses, fmt.Errorf("at %s: %w", began.Format("15:04:05.000"), err))
			c.mu.Unlock()
			time.Sleep(50 * time.Millisecond) // a closed stream fails at once
		} else {
			c.answered.Add(1)
		}
		time.Sleep(pause)
	}
}

// lost returns an error if the client has lost anything.
func (c *liveClient) lost() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.losses) == 0 {
		return nil
	}
	return fmt.Errorf("%s: %d lost, %d answered; the first %w", c.name, len(c.losses), c.answered.Load(), c.losses[0])
}

// lostNothing waits for some more exchanges of each client. It ends the test if any was lost since the start.
func (t *liveTraffic) lostNothing(during string) {
	t.lab.t.Helper()
	const more = 5
	var goals []int64
	for _, c := range t.clients {
		goals = append(goals, c.answered.Load()+more)
	}
	var losses []error
	for i, c := range t.clients {
		labtest.Eventually(t.lab.t, c.name, func() error {
			if c.answered.Load() < goals[i] && c.lost() == nil {
				return errors.New("too few answers")
			}
			return nil
		})
		losses = append(losses, c.lost())
	}
	if err := errors.Join(losses...); err != nil {
		t.lab.t.Fatalf("%s:\n%v", during, err)
	}
}
