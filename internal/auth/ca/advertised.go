package ca

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"
)

// reachTimeout limits the wait for a manager beyond the time that the first one has taken to answer.
const reachTimeout = 3 * time.Second

// advertised has the addresses at which the managers expect their nodes.
type advertised struct {
	addrs  []string
	remote string        // the address through which the node joins
	digest string        // of the root certificate
	took   time.Duration // the first call to remote
}

// CheckManagers returns an error if this host reaches no manager at its advertised address, nor at one of others. Such
// a node could join, but would never open a session.
func (n Needs) CheckManagers(ctx context.Context, others []string) error {
	m := n.managers
	if m == nil {
		return nil
	}
	addrs := slices.Concat(m.addrs, others)
	if slices.Contains(addrs, m.remote) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, m.took+reachTimeout)
	defer cancel()
	reached := make(chan bool, len(addrs))
	for _, addr := range addrs {
		go func() {
			conn, err := (&tls.Dialer{Config: pinnedTLS(m.digest, func(error) {})}).DialContext(ctx, "tcp", addr)
			if err == nil {
				conn.Close()
			}
			reached <- err == nil
		}()
	}
	for range addrs {
		if <-reached {
			return nil
		}
	}
	public, _, _ := net.SplitHostPort(m.remote)
	return fmt.Errorf("the managers advertise %s, which this host cannot reach: if they are behind NAT, restart each "+
		"daemon with its public address, as in `--advertise-addr %s`", strings.Join(m.addrs, ", "), public)
}
