package agent

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/model"
)

// netnsOf returns the path of a task's network namespace, or "" if it uses the host's.
func (a *Agent) netnsOf(id model.TaskID) string {
	t := a.runners.Wanted(id)
	if t.Stack.Mode == model.ModeShared { // it uses the network stack of another task
		t = a.runners.Wanted(t.Stack.Owner)
	}
	if t.Stack.Mode == model.ModeHost {
		return ""
	}
	return a.parts.sandboxes.Path(string(t.ID))
}

// OnHostNetwork reports whether a task or sandbox uses the host's network namespace.
func (a *Agent) OnHostNetwork(id model.TaskID) bool { return a.netnsOf(id) == "" }

// DialSandbox connects to a TCP port from inside a sandbox: on loopback, or else on one of its addresses.
// Like the load balancers, it avoids a draining task, which may end before the request arrives.
func (a *Agent) DialSandbox(ctx context.Context, sb model.Sandbox, port uint16) (conn *net.TCPConn, err error) {
	if t := a.runners.Wanted(sb.ID); !t.Standalone() && t.Desired >= model.DesireDraining {
		return nil, errors.New("the task is stopping")
	}
	addrs := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}
	for _, e := range sb.Endpoints {
		for _, p := range e.Addrs {
			addrs = append(addrs, p.Addr())
		}
	}
	dialer := net.Dialer{Timeout: 5 * time.Second}
	err = netns.Do(a.netnsOf(sb.ID), func() (firstErr error) {
		for _, addr := range addrs {
			c, err := dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(addr, port).String())
			if err == nil {
				conn = c.(*net.TCPConn)
				return nil
			}
			if firstErr == nil {
				firstErr = errors.Unwrap(err)
			}
		}
		return firstErr
	})
	return conn, err
}
