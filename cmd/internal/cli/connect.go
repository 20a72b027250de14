package cli

import (
	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (a *app) networkConnectCmd() *cobra.Command {
	var (
		ip, ip6  string
		aliases  []string
		priority int32
	)
	cmd := &cobra.Command{Use: "connect NETWORK CONTAINER", Short: "Connect a container on this node to a network", Args: exactly("NETWORK", "CONTAINER"), ValidArgsFunction: a.completeConnect(notStackless),
		Long: `Connect a container on this node to an additional network. If the container runs, it gets the interface,
names and aliases immediately.

A running task of a service can be connected, too, to an attachable network of the cluster. It is
then found there by its own names only, and a task that replaces it is not connected. "service
update --network-add" connects all tasks of a service, under the service's name.

Like docker network connect, but without --link, --link-local-ip and --driver-opt.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			addrs, err := parse.EndpointFlags(ip, ip6)
			if err != nil {
				return usageError{err}
			}
			for _, alias := range aliases {
				if alias == "" {
					return usagef("--alias \"\": expected a name")
				}
			}
			at := model.NetworkAttachment{Network: model.NetworkID(args[0]), Aliases: aliases, EndpointSettings: model.EndpointSettings{
				Addrs: addrs, GatewayPriority: int(priority),
			}}
			local, err := a.ops().Local(cmd.Context())
			if err != nil {
				return err
			}
			_, err = local.ConnectNetwork(cmd.Context(), &pb.ConnectNetworkRequest{Sandbox: args[1], Attachment: wire.NetworkAttachmentToProto(at)})
			if err == nil {
				a.notes(a.ops().FullNetworksOf(cmd.Context(), local, []model.NetworkAttachment{at}))
			}
			return err
		}}
	cmd.Flags().StringVar(&ip, "ip", "", "fixed IPv4 address")
	cmd.Flags().StringVar(&ip6, "ip6", "", "fixed IPv6 address")
	cmd.Flags().StringArrayVar(&aliases, "alias", nil, "DNS alias on this network; repeatable")
	cmd.Flags().Int32Var(&priority, "gw-priority", 0, "priority for the default route: the highest wins, then a dual-stack network, then the first by name")
	return cmd
}

func (a *app) networkDisconnectCmd() *cobra.Command {
	var force bool
	cmd := &cobra.Command{Use: "disconnect NETWORK CONTAINER", Short: "Disconnect a container on this node from a network", Args: exactly("NETWORK", "CONTAINER"), ValidArgsFunction: a.completeConnect(notStackless),
		Long: `Disconnect a container on this node from a network. If the container runs, it loses the interface, names
and aliases immediately. Its other networks are not affected.

Like docker network disconnect. With -f it also works if the network no longer exists.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			local, err := a.ops().Local(cmd.Context())
			if err != nil {
				return err
			}
			_, err = local.DisconnectNetwork(cmd.Context(), &pb.DisconnectNetworkRequest{Sandbox: args[1], Network: args[0], Force: force})
			return err
		}}
	cmd.Flags().BoolVarP(&force, "force", "f", false, "disconnect even if the network no longer exists")
	return cmd
}
