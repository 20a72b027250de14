package controlapi

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/manager/fanout"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// portTimeout limits the time for which the nodes are asked for a port.
	portTimeout = 5 * time.Second
	// portsAtOnce is the number of nodes that are asked at the same time.
	portsAtOnce = 64
)

// HolderFunc returns what has a UDP port on a node, or "" if the tunnel of encrypted networks can have it.
type HolderFunc func(ctx context.Context, n model.Node, port uint16) (string, error)

// portAsker is a Backend that can ask nodes for ports.
type portAsker interface {
	TunnelPortHolders() (holder HolderFunc, done func())
}

// checkTunnelPort refuses settings with which the nodes would need a port that one of them cannot get. It is called for
// a change after which the cluster has encrypted networks.
func (s *Server) checkTunnelPort(ctx context.Context, v *state.State, next model.Encryption) error {
	c, _ := v.Cluster()
	now, port := c.Spec.Encryption.WithDefaults(), next.WithDefaults().Port
	unchanged := v.Encrypts() && port == now.Port && (now.All || !next.All)
	if unchanged || next.Validate(c.Spec.DataPathPort) != nil { // the state refuses invalid settings
		return nil
	}
	holder := storedHolder(v, port)
	if holder == "" {
		holder = s.askForPort(ctx, v, port)
	}
	if holder == "" {
		return nil
	}
	return status.Errorf(codes.FailedPrecondition, "encrypted networks need UDP port %d, which is used by %s: "+
		"free it, or choose another with `swarmnet cluster update --encryption-port`", port, holder)
}

// storedHolder returns the user of a UDP port that the state knows, or "".
func storedHolder(v *state.State, port uint16) string {
	for n := range v.Nodes() {
		if n.Description.GossipAddr.Port() == port {
			return "the gossip of node " + n.Name()
		}
	}
	for svc := range v.Services() {
		if publishesUDP(svc.Spec.Ports, port) || publishesUDP(svc.IngressPorts(), port) {
			return "service " + svc.Spec.Name
		}
	}
	return ""
}

func publishesUDP(ports []model.PortSpec, port uint16) bool {
	return slices.ContainsFunc(ports, func(p model.PortSpec) bool {
		return p.Protocol == model.UDP && p.Published == port
	})
}

// askForPort returns the user of a UDP port on the first node that has one, or "". A node that is down or silent is
// skipped. It reports the port as a failure later.
func (s *Server) askForPort(ctx context.Context, v *state.State, port uint16) string {
	asker, ok := askerOf[portAsker](s.b)
	if !ok {
		return ""
	}
	ask, done := asker.TunnelPortHolders()
	defer done()
	var first, found string
	bounds := fanout.Limits{AtOnce: portsAtOnce, Timeout: portTimeout, Retry: portTimeout}
	fanout.Ask(ctx, s.b.View, slices.Collect(filter(v.Nodes(), isReady)), bounds,
		func(ctx context.Context, n model.Node) (string, error) { return ask(ctx, n, port) },
		func(n model.Node, holder string, _ error) {
			if holder != "" && (found == "" || n.Name() < first) {
				first, found = n.Name(), fmt.Sprintf("%.100s on node %s", oneLine(holder), n.Name())
			}
		})
	return found
}

func isReady(n model.Node) bool { return n.Status.State == model.NodeReady }

// oneLine replaces the control characters in a node's text.
func oneLine(s string) string {
	return strings.Join(strings.FieldsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }), " ")
}

// checkPublished refuses a service that newly publishes the port of the tunnel. At a boot, it could get that first.
func checkPublished(v *state.State, was, next []model.PortSpec) error {
	c, _ := v.Cluster()
	port := c.Spec.Encryption.WithDefaults().Port
	if !v.Encrypts() || !publishesUDP(next, port) || publishesUDP(was, port) {
		return nil
	}
	return status.Errorf(codes.FailedPrecondition, "UDP port %d is used by encrypted networks: publish another, "+
		"or move them with `swarmnet cluster update --encryption-port`", port)
}
