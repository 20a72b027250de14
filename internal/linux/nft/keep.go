package nft

import (
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// keepFor is the time for which a connection that has changed tables stays open for reuse. When it is closed, the
// kernel frees the replaced objects (see Conn.Close) and keeps the namespace's tables locked meanwhile. Another
// transaction would then wait for 10 ms or more.
const keepFor = time.Second

// kept is an open connection that is not in use.
type kept struct {
	conn  *Conn
	timer *time.Timer // closes it
}

// With calls fn with a connection to the namespace, and reuses an open one. An open connection may keep the namespace
// alive for keepFor. So With is for namespaces that survive the daemon, not for those of sandboxes.
//
// Calls for one namespace take turns. Otherwise one would take the other's transaction for that of another program, and
// both would read all their tables again.
func (c *Clocks) With(ns *netns.Handle, fn func(*Conn) error) error {
	id, err := ns.ID()
	if err != nil {
		return err
	}
	turn := c.turn(id)
	turn.Lock()
	defer turn.Unlock()
	conn := c.take(id)
	if conn == nil {
		if conn, err = OpenWith(ns, c); err != nil {
			return err
		}
	}
	if err := fn(conn); err != nil { // it may have unread replies
		conn.Close()
		return err
	}
	c.keep(id, conn)
	return nil
}

func (c *Clocks) turn(id netns.ID) *sync.Mutex {
	lock, _ := c.turns.LoadOrStore(id, new(sync.Mutex))
	return lock.(*sync.Mutex)
}

func (c *Clocks) take(id netns.ID) *Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	k, ok := c.kept[id]
	if !ok || !k.timer.Stop() { // it is being closed
		return nil
	}
	delete(c.kept, id)
	return k.conn
}

func (c *Clocks) keep(id netns.ID, conn *Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, have := c.kept[id]; have || !conn.changed {
		conn.Close()
		return
	}
	if c.kept == nil {
		c.kept = map[netns.ID]kept{}
	}
	c.kept[id] = kept{conn, time.AfterFunc(keepFor, func() {
		c.mu.Lock()
		if k := c.kept[id]; k.conn == conn {
			delete(c.kept, id)
		}
		c.mu.Unlock()
		conn.c.Close()
	})}
}
