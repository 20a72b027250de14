package process

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
)

// sharers is the largest number of containers of one shim. They share its memory, and end if it is killed.
const sharers = 16

// shimPool has the shared shims that take further containers. Those of earlier daemons take none, so a new container
// always gets a shim of its daemon's version.
type shimPool struct {
	mu   sync.Mutex
	open []*pooledShim
}

// pooledShim is the daemon's end of a shared shim. The shim answers each order when it is done with that container.
type pooledShim struct {
	conn   *net.UnixConn
	orders int // not answered yet
}

// place hands the container in dir to a shim. giveUp takes it back, and keeps further ones from that shim.
func (p *shimPool) place(dir string, control *os.File, backlog int) (giveUp func(), err error) {
	var o order
	if o.Dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	if o.Socket, err = socketInode(dir); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		s := p.choose(backlog)
		if s == nil {
			if s, err = p.add(filepath.Dir(dir) + ".log"); err != nil {
				return nil, err
			}
		}
		if err = send(s.conn, o, control); err == nil {
			s.orders++
			return func() { p.takeBack(s, dir) }, nil
		}
		p.retire(s)
		if s.orders == 0 { // it was a new one
			return nil, err
		}
	}
}

func (p *shimPool) takeBack(s *pooledShim, dir string) {
	revoke(dir)
	if rec, _ := readRecord(dir); !rec.EndedAt.IsZero() { // the fault was the container's
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.retire(s)
}

// choose returns the shim for a container, or nil for a new one. A shim creates one container at a time. So the
// containers of a backlog alternate between the shims that they will need anyway. The caller holds the lock.
func (p *shimPool) choose(backlog int) *pooledShim {
	var needed []*pooledShim
	unplaced := 1 + backlog
	for _, s := range p.open {
		if room := sharers - s.orders; room > 0 && unplaced > 0 {
			needed = append(needed, s)
			unplaced -= room
		}
	}
	if unplaced > 0 {
		return nil
	}
	return needed[backlog%len(needed)] // the backlog shrinks by one with each container
}

// add starts a shim. The caller holds the lock.
func (p *shimPool) add(logFile string) (*pooledShim, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	theirs := os.NewFile(uintptr(pair[1]), "orders")
	defer theirs.Close()
	conn, err := unixConn(os.NewFile(uintptr(pair[0]), "orders"))
	if err != nil {
		return nil, err
	}
	pid, err := spawn("/", logFile, theirs, 0, sharedArg)
	if err != nil {
		conn.Close()
		return nil, err
	}
	s := &pooledShim{conn: conn}
	p.open = append(p.open, s)
	go p.follow(s, pid)
	return s, nil
}

// follow counts the answers of a shim until it ends, and reaps it.
func (p *shimPool) follow(s *pooledShim, pid int) {
	for alive := true; alive; {
		_, err := rawfd.Receive(s.conn, &message{}, maxMessage)
		alive = err == nil
		p.mu.Lock()
		s.orders--
		if s.orders == 0 || !alive {
			p.retire(s)
		}
		p.mu.Unlock()
	}
	s.conn.Close()
	reapShim(pid)
}

// retire lets a shim end after its last container. The caller holds the lock.
func (p *shimPool) retire(s *pooledShim) {
	p.open = slices.DeleteFunc(p.open, func(other *pooledShim) bool { return other == s })
	_ = s.conn.CloseWrite() // it may have ended
}

func (p *shimPool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.open) > 0 {
		p.retire(p.open[0])
	}
}

// unixConn turns the file of a unix socket into a connection.
func unixConn(f *os.File) (*net.UnixConn, error) {
	defer f.Close()
	c, err := net.FileConn(f)
	if err != nil {
		return nil, err
	}
	return c.(*net.UnixConn), nil
}
