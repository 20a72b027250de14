package simulation

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"time"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/manager"
	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// This file models how a daemon joins its cluster and changes its role. The real code is in cmd/internal/daemon.

const renewalRetry, renewalTimeout = 500 * time.Millisecond, 5 * time.Second

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// initCluster lets a node create the cluster at its first start.
func (n *node) initCluster(spec model.ClusterSpec) {
	cluster := must(ca.NewCluster(spec, time.Now()))
	id, first, err := ca.FirstManager(cluster, n.name, model.AvailabilityActive, time.Now())
	n.bootstrap = &manager.Bootstrap{Cluster: cluster, Node: first}
	n.adopt(must(id, err), []string{n.apiAddr()})
}

// join makes a machine that is off a new node of the cluster.
func (n *node) join(token string) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	req := &pb.JoinRequest{
		Token: token, Hostname: n.name, FeatureLevel: n.level, Availability: pb.Availability_AVAILABILITY_ACTIVE,
		Csr: must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)),
	}
	cert, err := pb.NewCAClient(user{w: n.w}).Join(n.w.ctx, req)
	if err != nil {
		n.w.abort("%s cannot join: %v", n.name, err)
	}
	encoded := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))})
	n.adopt(must(ca.ParseIdentity(cert.GetCert(), encoded, cert.GetRoot())), cert.GetManagers())
}

func (w *World) joinToken(role model.Role) string {
	answer, err := w.api.GetJoinToken(w.ctx, &pb.GetJoinTokenRequest{Role: wire.RoleToProto(role)})
	if err != nil {
		w.abort("there is no join token: %v", err)
	}
	return answer.GetToken()
}

// adopt gives a machine a new identity. Its volumes stay.
func (n *node) adopt(id *ca.Identity, managers []string) {
	n.identity, n.id, n.managerAddrs = id, id.NodeID(), managers
	n.saved, n.raftDisk.files = nil, vfs.NewMem()
	clear(n.loads)
	n.w.byID[n.id] = n
}

// followAssignedRole takes the role from new assignments.
func (d *daemon) followAssignedRole() {
	set := d.assigned
	if len(set.Cluster.Managers) > 0 {
		d.managerAddrs = set.Cluster.Managers
	}
	if self, ok := set.Nodes[d.id]; ok && set.Cluster.Epoch >= d.newestEpoch {
		d.wantedRole = self.Spec.Role
	}
	d.followRole()
}

// followRole renews the certificate if it has another role or root than it should. It runs a manager while both the
// certificate and the assignments say so.
func (d *daemon) followRole() {
	role, stage := d.identity.Role(), d.assigned.Cluster.RootStage
	switch {
	case d.host == nil && role == model.RoleManager && d.wantedRole == role:
		d.startManager()
	case d.host != nil && role != model.RoleManager:
		d.host.stop()
	}
	hasCurrentRoot := stage == d.identity.RootStage() && stage == d.assigned.Nodes[d.id].RootStage
	lacksRoot := d.live && !hasCurrentRoot
	needsRenewal := role != d.wantedRole || lacksRoot
	if d.isRenewing || !needsRenewal {
		return
	}
	d.isRenewing = true
	to := route{w: d.w, from: d, addr: d.managerAddrs[d.w.rnd.IntN(len(d.managerAddrs))]}
	if d.peer != nil {
		to.addr = d.peer.apiAddr()
	}
	renew := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, renewalTimeout)
		defer cancel()
		return ca.Renew(ctx, to, d.identity)
	}
	d.spawn("renewal", renew, func(error) {
		d.followRole()
		d.w.after(renewalRetry, d.guard(func() {
			d.isRenewing = false
			if d.identity.Role() == model.RoleWorker {
				d.followAssignedRole()
			}
			d.followRole()
		}))
	})
}
