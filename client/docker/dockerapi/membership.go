package dockerapi

import (
	"cmp"
	"math"
	"net/http"
	"path"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Scripts look for these words of dockerd.
var (
	errInSwarm = fail(http.StatusServiceUnavailable,
		`This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.`)
	errNoSwarm = fail(http.StatusServiceUnavailable, "This node is not part of a swarm")
)

// notManager is the beginning of dockerd's answer to a request that needs a manager. Clients look for it.
const notManager = "This node is not a swarm manager. "

// changesMembership reports whether a request is one of those that need no manager.
func (c *call) changesMembership() bool {
	return slices.Contains([]string{"init", "join", "leave", "unlock"}, path.Base(c.req.URL.Path)) &&
		path.Base(path.Dir(c.req.URL.Path)) == "swarm"
}

// isNoManager reports whether the node is known to be a worker, or in no cluster.
func (c *call) isNoManager() bool {
	local, err := c.ops.Local(c.ctx)
	if err != nil {
		return false
	}
	info, err := local.Info(c.ctx, &pb.InfoRequest{})
	return err == nil && info.GetRole() != pb.Role_ROLE_MANAGER
}

// joining checks the settings that a new member of any role has, and returns two of them.
func joining(listen, dataPath string, d swarm.NodeAvailability) (string, pb.Availability, error) {
	if listen == "0.0.0.0:2377" { // the daemon has its own default, and SwarmPort adds this one
		listen = ""
	}
	if dataPath != "" {
		return "", 0, invalid("the address of the data path is a setting of the daemon: data-path-addr")
	}
	availability, err := model.ParseAvailability(string(cmp.Or(d, swarm.NodeAvailabilityActive)))
	return listen, wire.AvailabilityToProto(availability), err
}

func (c *call) initSwarm() error {
	var d swarm.InitRequest
	if _, err := c.decode(&d); err != nil {
		return err
	}
	listen, availability, err := joining(d.ListenAddr, d.DataPathAddr, d.Availability)
	if err != nil {
		return err
	}
	spec := model.DefaultClusterSpec()
	if err := applySwarmSpec(&spec, d.Spec); err != nil {
		return err
	}
	if d.DataPathPort > math.MaxUint16 {
		return invalid("%d is no port for the data path", d.DataPathPort)
	}
	spec.DataPathPort, spec.AddrPools = uint16(d.DataPathPort), nil
	for _, base := range d.DefaultAddrPool {
		spec.AddrPools = append(spec.AddrPools, model.AddrPool{Base: base, Size: int(cmp.Or(d.SubnetSize, 24))})
	}
	conn, err := c.conn()
	if err != nil {
		return err
	}
	member := !d.ForceNewCluster && c.inSwarm()
	var made interface{ GetNodeId() string }
	if d.ForceNewCluster {
		made, err = pb.NewRecoveryClient(conn).ForceNewCluster(c.ctx,
			&pb.ForceNewClusterRequest{ListenAddr: listen, AdvertiseAddr: d.AdvertiseAddr})
	} else {
		made, err = pb.NewLocalClient(conn).Init(c.ctx, &pb.InitRequest{
			Spec: wire.ClusterSpecToProto(spec), ListenAddr: listen, AdvertiseAddr: d.AdvertiseAddr,
			Availability: availability, Autolock: d.AutoLockManagers || d.Spec.EncryptionConfig.AutoLockManagers,
			CaCert: []byte(d.Spec.CAConfig.SigningCACert), CaKey: []byte(d.Spec.CAConfig.SigningCAKey),
			SwarmPort: true,
		})
	}
	if member && noManager(err) {
		return errInSwarm
	}
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, made.GetNodeId())
}

func (c *call) joinSwarm() error {
	var d swarm.JoinRequest
	if _, err := c.decode(&d); err != nil {
		return err
	}
	listen, availability, err := joining(d.ListenAddr, d.DataPathAddr, d.Availability)
	if err != nil {
		return err
	}
	remotes, err := ordered.Convert(d.RemoteAddrs, ops.ManagerAddr)
	if err != nil {
		return err
	}
	member := c.inSwarm()
	err = c.onLocal(func(local pb.LocalClient) (any, error) {
		return local.JoinCluster(c.ctx, &pb.JoinClusterRequest{
			Token: d.JoinToken, Remotes: remotes, ListenAddr: listen, AdvertiseAddr: d.AdvertiseAddr,
			Availability: availability, SwarmPort: true,
		})
	})
	if member && noManager(err) {
		return errInSwarm
	}
	return err
}

func (c *call) leaveSwarm() error {
	member := c.inSwarm()
	err := c.onLocal(func(local pb.LocalClient) (any, error) {
		return local.Leave(c.ctx, &pb.LeaveRequest{Force: c.flag("force")})
	})
	if !member && noManager(err) {
		return errNoSwarm
	}
	return err
}

// inSwarm reports whether the node is known to be in a cluster.
func (c *call) inSwarm() bool {
	local, err := c.ops.Local(c.ctx)
	if err != nil {
		return false
	}
	info, _ := local.Info(c.ctx, &pb.InfoRequest{})
	return info.GetNodeId() != "" || info.GetLocked()
}

func (c *call) unlock() error {
	var d swarm.UnlockRequest
	if _, err := c.decode(&d); err != nil {
		return err
	}
	return c.onLocal(func(local pb.LocalClient) (any, error) {
		return local.Unlock(c.ctx, &pb.UnlockRequest{UnlockKey: d.UnlockKey})
	})
}

// onLocal makes a call to the node's own API, and answers without a body.
func (c *call) onLocal(do func(pb.LocalClient) (any, error)) error {
	local, err := c.ops.Local(c.ctx)
	if err == nil {
		_, err = do(local)
	}
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, nil)
}
