// Package cniplugin is swarmnet-cni, the CNI plugin that puts containers of podman, nerdctl and CRI runtimes on
// swarmnet's networks. It asks the daemon to adopt their namespaces, and has no state of its own.
package cniplugin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/types"
	cniversion "github.com/containernetworking/cni/pkg/version"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/plugins/adoption"
	"github.com/swarmnet/swarmnet/internal/version"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Name is the name of a link to swarmnet, through which it runs as the plugin. So the two never differ in version.
const Name = "swarmnet-cni"

// errNotAvailable is the answer to STATUS while ADD would fail. Existing containers keep their networks.
const errNotAvailable = 50

// Main runs the command in the environment, and returns the exit status.
func Main() int {
	later := types.ErrTryAgainLater
	err := skel.PluginMainFuncsWithError(skel.CNIFuncs{
		Add: command(call.add, later), Check: command(call.check, later), Del: command(call.del, later),
		GC: command(call.gc, later), Status: command(call.status, errNotAvailable),
	}, cniversion.VersionsStartingFrom("0.3.0"), "swarmnet-cni "+version.Version+": a CNI plugin for swarmnet's networks")
	if err != nil {
		_ = err.Print() // the exit status tells the failure, too
		return 1
	}
	return 0
}

// call is one command of the runtime.
type call struct {
	*skel.CmdArgs
	conf   *config
	daemon pb.LocalClient
}

// command connects f to the daemon. away is the code of the error if the daemon or the managers do not answer.
func command(f func(call, context.Context) error, away uint) func(*skel.CmdArgs) error {
	return func(args *skel.CmdArgs) error {
		conf := new(config)
		if err := json.Unmarshal(args.StdinData, conf); err != nil {
			return types.NewError(types.ErrDecodingFailure, "the configuration is malformed: "+err.Error(), "")
		}
		ctx, cancel := context.WithTimeout(context.Background(), adoption.Timeout)
		defer cancel()
		daemon, hangUp, err := adoption.Dial(ctx, conf.Socket)
		if err != nil {
			return types.NewError(away, err.Error(), "")
		}
		defer hangUp()
		switch st := status.Convert(f(call{args, conf, daemon}, ctx)); st.Code() {
		case codes.OK:
			return nil
		case codes.Unavailable, codes.DeadlineExceeded:
			return types.NewError(away, st.Message(), "")
		case codes.InvalidArgument, codes.NotFound:
			return types.NewError(types.ErrInvalidNetworkConfig, st.Message(), "")
		default:
			return types.NewError(types.ErrInternal, st.Message(), "")
		}
	}
}

func key(container, ifname string) string { return container + "/" + ifname }

func (c call) add(ctx context.Context) error {
	spec, err := c.conf.spec(c.Args)
	result, malformed := c.conf.previous()
	if err = cmp.Or(err, malformed); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	resp, err := c.daemon.AdoptSandbox(ctx, &pb.AdoptSandboxRequest{
		Owner: c.conf.owner(), Key: key(c.ContainerID, c.IfName), Spec: wire.SandboxSpecToProto(spec),
		Netns: c.Netns, Interface: c.IfName, PortsHeld: true, // podman and CRI-O bind them, before or after ADD
	})
	if err != nil {
		return err
	}
	if err := c.extend(result, resp); err != nil {
		return err
	}
	return types.PrintResult(result, c.conf.CNIVersion)
}

func (c call) del(ctx context.Context) error { return c.release(ctx, key(c.ContainerID, c.IfName)) }

func (c call) release(ctx context.Context, key string) error {
	_, err := c.daemon.ReleaseSandbox(ctx, &pb.ReleaseSandboxRequest{Owner: c.conf.owner(), Key: key})
	return err
}

// endpoints returns the endpoints of this network configuration by key. A lost endpoint is nil.
func (c call) endpoints(ctx context.Context) (map[string]*pb.Endpoint, error) {
	resp, err := c.daemon.ListSandboxes(ctx, &pb.ListSandboxesRequest{})
	out := map[string]*pb.Endpoint{}
	for _, sb := range resp.GetSandboxes() {
		byNetwork := map[string]*pb.Endpoint{}
		for _, ep := range sb.GetEndpoints() {
			byNetwork[ep.GetNetwork()] = ep
		}
		for _, claim := range sb.GetAdoption().GetClaims() {
			if claim.GetOwner() == c.conf.owner() {
				out[claim.GetKey()] = byNetwork[claim.GetNetwork()]
			}
		}
	}
	return out, err
}

func (c call) check(ctx context.Context) error {
	all, err := c.endpoints(ctx)
	if err != nil {
		return err
	}
	ep := all[key(c.ContainerID, c.IfName)]
	if ep == nil {
		return fmt.Errorf("container %s has no endpoint %s on network %s", c.ContainerID, c.IfName, c.conf.Name)
	}
	return c.compare(ep)
}

func (c call) gc(ctx context.Context) error {
	all, err := c.endpoints(ctx)
	for k := range all {
		valid := func(a types.GCAttachment) bool { return key(a.ContainerID, a.IfName) == k }
		if !slices.ContainsFunc(c.conf.ValidAttachments, valid) {
			err = cmp.Or(err, c.release(ctx, k))
		}
	}
	return err
}

// status succeeds if containers can join the network. Every failure has the one code that CNI defines for that.
func (c call) status(ctx context.Context) error {
	if err := adoption.Check(ctx, c.daemon, c.conf.network()); err != nil {
		return status.Error(codes.Unavailable, status.Convert(err).Message())
	}
	if _, err := c.conf.spec(""); err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	return nil
}
