package lab

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// managerPort is the default port of a manager's API.
const managerPort = 4747

// AsClient returns a host and the start of a command line for a client of some managers, by default of all. It runs on
// Outside, so that it outlives any node. done revokes its certificate, whose name begins with purpose.
//
// If the managers cannot issue one, as without a quorum, the client runs on a node, and uses its socket.
func (l *Lab) AsClient(ctx context.Context, purpose string, managers ...string) (host string, argv []string, done func()) {
	candidates := managers
	if len(managers) == 0 {
		candidates = l.nodesThatAreUp()
	}
	for _, via := range candidates {
		list, err := l.Swarmnet(ctx, via, "node", "ls", "--filter", "role=manager", "--format", "{{.Hostname}}")
		if err != nil {
			continue
		}
		if len(managers) == 0 {
			managers = strings.Fields(list)
		}
		if argv, done, err := l.issueCertificate(ctx, purpose, via, managers); err == nil {
			return Outside, argv, done
		}
		return via, []string{"swarmnet"}, func() {}
	}
	return append(candidates, "n1")[0], []string{"swarmnet"}, func() {} // its own error explains the reason
}

func (l *Lab) nodesThatAreUp() (names []string) {
	nodes, _ := l.Nodes() // after an error, the client's start fails, too
	for _, n := range nodes {
		if n.On && n.Daemon.PID != 0 {
			names = append(names, n.Name)
		}
	}
	return names
}

func (l *Lab) issueCertificate(ctx context.Context, purpose, via string, managers []string,
) (argv []string, revoke func(), err error) {
	dir, err := os.MkdirTemp(l.dir, purpose+"-")
	if err != nil {
		return nil, nil, err
	}
	name, certs := filepath.Base(dir), filepath.Join(dir, "certificate")
	_, err = l.Swarmnet(ctx, via, "cluster", "admin-cert", "--name", name, "--role", "operator", "-o", certs)
	if err != nil {
		_ = os.RemoveAll(dir) // it goes with the lab otherwise
		return nil, nil, err
	}
	var addrs []string
	for _, m := range managers {
		addrs = append(addrs, netip.AddrPortFrom(l.Addr(m), managerPort).String())
	}
	revoke = func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
		defer cancel()
		_ = os.RemoveAll(dir)
		_, _ = l.Swarmnet(ctx, via, "cluster", "admin-cert", "revoke", name) // nobody has its key any more
	}
	return []string{"swarmnet", "--host", strings.Join(addrs, ","), "--cert-path", certs}, revoke, nil
}
