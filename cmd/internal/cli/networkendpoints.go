package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/doctor/endpointlist"
	"github.com/swarmnet/swarmnet/internal/spec/portranges"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// endpointRow is a line of `network endpoints`. Templates use its field names.
type endpointRow struct {
	ID, Name, Task, Service, Network, Address, MAC, Node, VTEP, State, Ports, Source string
	NetworkInUse                                                                     bool
}

func (a *app) networkEndpointsCmd() *cobra.Command {
	type endpoint = *pb.KnownEndpoint
	var (
		network string
		known   *pb.ListKnownEndpointsResponse
	)
	columns := []column[endpointRow]{
		{"NETWORK", "Network"}, {"NAME", "Name"}, {"ADDRESS", "Address"}, {"MAC", "MAC"}, {"NODE", "Node"},
		{"VTEP", "VTEP"}, {"STATE", "State"}, {"SOURCE", "Source"}, {"PORTS", "Ports"},
	}
	cmd := lsCmd(a, lister[endpoint, endpointRow]{
		use:   "endpoints [NETWORK]",
		short: "List the endpoint and MAC tables of a node",
		long: `List the endpoints on one or all networks of the cluster, as this node knows them. That works on
every node, also without a manager. Docker has no such command.

SOURCE says where the node has an endpoint from:

  session   from a manager
  gossip    from the tables that the leader spreads by gossip. The node follows them while no manager
            brings it changes. They also have the networks that the node does not use.
  disk      from before the daemon's start

STATE is pending, starting, ready, unhealthy, draining, ended, node-down or unreachable. It is
given-up if the managers have dropped the task only because its node has no session. Such a task gets
connections only if its service has no other, or if its successors could not serve them.

PORTS are the published ports of the endpoint's service, in both modes. Those of a standalone
container are shown only on its own node. On an encrypted network, VTEP is the node's address inside
the tunnel. A line on stderr has the revisions of the node's assignments and of the gossip tables.`,
		example: `  swarmnet network endpoints
  swarmnet network endpoints --node n2 --filter state=ready
  swarmnet network endpoints --format '{{.MAC}} {{.VTEP}}'`,
		columns: columns,
		columnsByFlags: func() []column[endpointRow] {
			if network != "" {
				return columns[1:]
			}
			return columns
		},
		quiet: func(r endpointRow) string { return r.ID },
		list: func(ctx context.Context, _ listFlags) (_ []endpoint, err error) {
			known, err = a.knownEndpoints(ctx, network)
			return known.GetEndpoints(), err
		},
		row:   endpointRowOf,
		notes: func([]endpoint) []string { return []string{revisionsLine(known)} },
		filters: filter.Table[endpoint]{
			"name":    filter.Prefix(endpoint.GetName),
			"service": filter.Equal(endpoint.GetService),
			"node":    filter.Equal(endpoint.GetNode),
			"state":   filter.OneOf(asStrings(endpointlist.States), endpoint.GetState),
			"source":  filter.OneOf(asStrings(endpointlist.Sources), endpoint.GetSource),
		},
	})
	cmd.Args, cmd.ValidArgsFunction = atMost("NETWORK"), a.completeKnownNetworks
	list := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 {
			network = args[0]
		}
		return list(cmd, args)
	}
	return cmd
}

func asStrings[S ~string](values []S) (out []string) {
	for _, v := range values {
		out = append(out, string(v))
	}
	return out
}

func (a *app) knownEndpoints(ctx context.Context, network string) (*pb.ListKnownEndpointsResponse, error) {
	local, err := a.local(ctx)
	if err != nil {
		return nil, err
	}
	return local.ListKnownEndpoints(ctx, &pb.ListKnownEndpointsRequest{Network: network})
}

// completeKnownNetworks asks the node itself, because a worker cannot list the cluster's networks otherwise.
func (a *app) completeKnownNetworks(_ *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	ctx, cancel := context.WithTimeout(context.Background(), completeTime)
	defer cancel()
	known, _ := a.knownEndpoints(ctx, "") // after an error, there is nothing to offer
	var refs []ref
	for _, name := range known.GetNetworks() {
		refs = append(refs, ref{name, ""})
	}
	return matching(refs, nil, prefix), cobra.ShellCompDirectiveNoFileComp
}

func endpointRowOf(e *pb.KnownEndpoint, noTrunc bool) endpointRow {
	r := endpointRow{
		ID: shortID(e.GetId(), noTrunc), Name: e.GetName(), Task: shortID(e.GetTask(), noTrunc), Service: e.GetService(),
		Network: e.GetNetwork(), Address: strings.Join(e.GetAddresses(), ","), MAC: e.GetMac(), Node: e.GetNode(),
		VTEP: e.GetVtep(), State: e.GetState(), Source: e.GetSource(), NetworkInUse: e.GetNetworkInUse(),
	}
	if !noTrunc {
		r.Name = strings.TrimSuffix(r.Name, "."+e.GetTask())
	}
	var ports []model.PortSpec
	for _, m := range e.GetPorts() {
		if p, err := wire.PortSpecFromProto(m); err == nil { // a newer daemon may know further protocols
			ports = append(ports, p)
		}
	}
	r.Ports = strings.Join(ordered.Map(portranges.Fold(ports), portsWithMode), ", ")
	return r
}

// portsWithMode returns a range of published ports, such as "8080-8081->80-81/tcp (ingress)".
func portsWithMode(r portranges.Range) string {
	published := r.Published()
	if r.First.HostIP.IsValid() {
		published = hostText(r.First) + ":" + published
	}
	return fmt.Sprintf("%s->%s/%s (%s)", published, r.Targets(), r.First.Protocol, r.First.Mode)
}

// revisionsLine says how current a node's endpoints are.
func revisionsLine(k *pb.ListKnownEndpointsResponse) string {
	session := "no session"
	if k.GetSessionManager() != "" {
		session = "session with " + k.GetSessionManager()
	}
	tables := fmt.Sprintf("revision %d, from %s", k.GetTablesRevision(), k.GetTablesManager())
	switch {
	case k.GetTablesError() != "":
		tables = k.GetTablesError()
	case k.GetTablesRevision() == 0:
		tables = "no tables"
	}
	line := fmt.Sprintf("Assignments: revision %d, %s. Gossip: %s.", k.GetAssignmentsRevision(), session, tables)
	if k.GetFollowedRevision() != 0 {
		line += fmt.Sprintf(" The node follows gossip, at revision %d.", k.GetFollowedRevision())
	}
	return line
}
