package daemon

import (
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// remoteExecMethods are the methods that enter containers. Config.RemoteExec turns them off for remote clients.
var remoteExecMethods = []string{
	pb.Local_Exec_FullMethodName, pb.Local_PrepareExec_FullMethodName, pb.Local_Attach_FullMethodName,
	pb.Local_CreateSandbox_FullMethodName, pb.Transfer_Dial_FullMethodName, pb.Local_AttachRun_FullMethodName,
	pb.Local_StatFile_FullMethodName, pb.Local_ReadFiles_FullMethodName, pb.Local_WriteFiles_FullMethodName,
}

// vetoRemote applies Config.RemoteExec. Each server of the node's API needs it, unless its clients are on this node's
// sockets.
func (d *daemon) vetoRemote(method string) error {
	if d.cfg.RemoteExec == "off" && slices.Contains(remoteExecMethods, method) {
		return status.Errorf(codes.PermissionDenied,
			"node %s has the setting remote-exec: off: run the command on that host", d.cfg.Hostname)
	}
	return nil
}
