package daemon

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// useExternalRoot gives a new cluster the root CA of the request, if that has one.
func (d *daemon) useExternalRoot(c *model.Cluster, req *pb.InitRequest, now time.Time) (err error) {
	if len(req.GetCaCert())+len(req.GetCaKey()) == 0 {
		return nil
	}
	if c.CA, err = ca.External(req.GetCaCert(), req.GetCaKey(), now); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	return nil
}

// rootStages is the progress of the root CA's rotation, as an assignment set has it. A stage is a counter that
// increases at the beginning and at the end of each rotation. A node gets the roots of a new stage by renewing its
// certificate.
type rootStages struct {
	epoch uint64 // increases with each recovery of the cluster, after which the same stages count as new
	// cluster is the current stage. node is the stage that this node has reported to the managers as stored.
	cluster, node uint32
}

func rootStagesOf(set model.AssignmentSet) rootStages {
	return rootStages{set.Cluster.Epoch, set.Cluster.RootStage, set.Nodes[set.Self].RootStage}
}

// needsRootRenewal reports whether the node must renew its certificate to get the current roots, or to report that it
// has them.
func (m *member) needsRootRenewal() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.id.Outdated() { // another node has proved a newer root since the last renewal
		return true
	}
	stages := rootStagesOf(m.assignments)
	if stages == m.handledRootStages { // renew at most once for the same stages, because the assignments may be old
		return false
	}
	lacksRoots := stages.cluster != m.id.RootStage()
	notReported := stages.cluster != stages.node
	return lacksRoots || notReported
}

// renewWithRoots renews the certificate. If that changes the root certificates, it renews again, because the second
// request tells the managers that the node has stored them.
func (m *member) renewWithRoots(ctx context.Context) error {
	for {
		// Read the stages before the renewal, so that a later change of them does not count as handled.
		m.mu.Lock()
		assignedStages, stageBefore := rootStagesOf(m.assignments), m.id.RootStage()
		m.mu.Unlock()
		if err := m.renewCert(ctx); err != nil {
			return err
		}
		if m.id.RootStage() == stageBefore {
			m.mu.Lock()
			m.handledRootStages = assignedStages
			m.mu.Unlock()
			return nil
		}
	}
}
