package dockerapi

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"math"
	"net/http"
	"reflect"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (c *call) cluster() (model.Cluster, error) {
	control, err := c.control()
	if err != nil {
		return model.Cluster{}, err
	}
	m, err := control.GetCluster(c.ctx, &pb.GetClusterRequest{})
	if err != nil {
		return model.Cluster{}, err
	}
	return wire.ClusterFromProto(m)
}

func tlsInfo(authority model.CA) swarm.TLSInfo {
	info := swarm.TLSInfo{TrustRoot: string(authority.RootCert)}
	if block, _ := pem.Decode(authority.RootCert); block != nil {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			info.CertIssuerSubject, info.CertIssuerPublicKey = cert.RawSubject, cert.RawSubjectPublicKeyInfo
		}
	}
	return info
}

func clusterInfo(c model.Cluster) swarm.ClusterInfo {
	d := swarm.ClusterInfo{
		ID: string(c.ID), Meta: meta(c.Meta), TLSInfo: tlsInfo(c.CA), RootRotationInProgress: c.CA.Rotating(),
		DataPathPort: uint32(c.Spec.DataPathPort),
		Spec: swarm.Spec{
			Annotations:      annotations("default", nil),
			Orchestration:    swarm.OrchestrationConfig{TaskHistoryRetentionLimit: new(int64(c.Spec.TaskHistory))},
			Dispatcher:       swarm.DispatcherConfig{HeartbeatPeriod: c.Spec.HeartbeatPeriod},
			CAConfig:         swarm.CAConfig{NodeCertExpiry: c.Spec.CertExpiry, ForceRotate: uint64(c.CA.Stage+1) / 2},
			EncryptionConfig: swarm.EncryptionConfig{AutoLockManagers: c.Autolock},
			Raft:             swarm.RaftConfig{KeepOldSnapshots: new(uint64(0))},
		},
	}
	for _, p := range c.Spec.AddrPools {
		d.DefaultAddrPool, d.SubnetSize = append(d.DefaultAddrPool, p.Base), cmp.Or(d.SubnetSize, uint32(p.Size))
	}
	return d
}

func (c *call) inspectSwarm() error {
	cluster, err := c.cluster()
	if err != nil {
		return err
	}
	d := swarm.Swarm{ClusterInfo: clusterInfo(cluster)}
	if d.JoinTokens.Worker, err = c.joinToken(pb.Role_ROLE_WORKER, false); err == nil {
		d.JoinTokens.Manager, err = c.joinToken(pb.Role_ROLE_MANAGER, false)
	}
	if err != nil && status.Code(err) != codes.PermissionDenied { // the other roles get the rest
		return err
	}
	return c.reply(http.StatusOK, d)
}

func (c *call) joinToken(role pb.Role, rotate bool) (string, error) {
	control, err := c.control()
	if err != nil {
		return "", err
	}
	r, err := control.GetJoinToken(c.ctx, &pb.GetJoinTokenRequest{Role: role, Rotate: rotate})
	return r.GetToken(), err
}

// applySwarmSpec changes the settings that d gives, or refuses d.
func applySwarmSpec(spec *model.ClusterSpec, d swarm.Spec) error {
	if kept := d.Raft.KeepOldSnapshots; kept != nil && *kept == 0 {
		d.Raft.KeepOldSnapshots = nil
	}
	switch history := d.Orchestration.TaskHistoryRetentionLimit; {
	case d.Raft != swarm.RaftConfig{}:
		return invalid("swarmnet has no settings for Raft: it chooses the times of snapshots and elections itself")
	case len(d.CAConfig.ExternalCAs) > 0:
		return invalid("swarmnet asks no external CA: give it an intermediate, with `swarmnet cluster ca --rotate`")
	case d.TaskDefaults.LogDriver != nil && d.TaskDefaults.LogDriver.Name != "":
		return invalid("swarmnet has no default log driver: the output stays on the nodes")
	case cmp.Or(d.Name, "default") != "default" || len(d.Labels) > 0:
		return invalid("a cluster of swarmnet has no name and no labels")
	case history != nil && (*history < 0 || *history > math.MaxUint32):
		return invalid("the task history cannot be %d: expected 0 or more", *history)
	case history != nil:
		spec.TaskHistory = uint32(*history)
	}
	spec.HeartbeatPeriod = cmp.Or(d.Dispatcher.HeartbeatPeriod, spec.HeartbeatPeriod)
	spec.CertExpiry = cmp.Or(d.CAConfig.NodeCertExpiry, spec.CertExpiry)
	// Swarm's only setting for this is the period, and it waits for three.
	spec.DownAfter = max(spec.DownAfter, 3*spec.HeartbeatPeriod)
	return nil
}

func (c *call) updateSwarm() error {
	var d swarm.Spec
	if _, err := c.decode(&d); err != nil {
		return err
	}
	cluster, err := c.cluster()
	if err != nil {
		return err
	}
	spec := cluster.Spec
	if err := c.checkVersion(cluster.Meta, cluster.SpecUpdated); err != nil {
		return err
	}
	if err := applySwarmSpec(&spec, d); err != nil {
		return err
	}
	if spec.HeartbeatPeriod == cluster.Spec.HeartbeatPeriod {
		spec.DownAfter = cluster.Spec.DownAfter
	}
	root := d.CAConfig
	rotate := root.ForceRotate > clusterInfo(cluster).Spec.CAConfig.ForceRotate ||
		root.SigningCACert != "" && root.SigningCACert != string(cluster.CA.RootCert)
	if rotate && c.req.TLS != nil {
		return lacking("a new root would end your certificate: use `swarmnet cluster ca --rotate`, which renews it")
	}
	conn, err := c.conn()
	if err == nil && !reflect.DeepEqual(spec, cluster.Spec) {
		was, next := wire.ClusterSpecToProto(cluster.Spec), wire.ClusterSpecToProto(spec)
		_, err = pb.NewControlClient(conn).UpdateCluster(c.ctx, &pb.UpdateClusterRequest{
			Spec: next, Version: cluster.Meta.Updated, UpdateMask: wire.ChangedFields(was, next),
		})
	}
	if err == nil && c.flag("rotateWorkerToken") {
		_, err = c.joinToken(pb.Role_ROLE_WORKER, true)
	}
	if err == nil && c.flag("rotateManagerToken") {
		_, err = c.joinToken(pb.Role_ROLE_MANAGER, true)
	}
	lock := d.EncryptionConfig.AutoLockManagers
	if err == nil && (lock != cluster.Autolock || lock && c.flag("rotateManagerUnlockKey")) {
		req := &pb.SetUnlockKeyRequest{}
		if lock {
			req.UnlockKey = ca.NewUnlockKey()
		}
		_, err = pb.NewAutolockClient(conn).SetUnlockKey(c.ctx, req)
	}
	if err == nil && rotate {
		_, err = pb.NewCAClient(conn).RotateRoot(c.ctx,
			&pb.RotateRootRequest{CaCert: []byte(root.SigningCACert), CaKey: []byte(root.SigningCAKey)})
	}
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, nil)
}

func (c *call) unlockKey() error {
	conn, err := c.conn()
	if err != nil {
		return err
	}
	r, err := pb.NewAutolockClient(conn).GetUnlockKey(c.ctx, &pb.GetUnlockKeyRequest{})
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, swarm.UnlockKeyResponse{UnlockKey: r.GetUnlockKey()})
}
