package daemon

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/ca"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// useExternalRoot gives a new cluster the root of the request, if that has one.
func (d *daemon) useExternalRoot(c *swarmnet.Cluster, req *pb.InitRequest, now time.Time) (err error) {
	if len(req.GetCaCert())+len(req.GetCaKey()) == 0 {
		return nil
	}
	if held := d.cfg.MaxFeatureLevel; held != 0 && held < swarmnet.RootRotationLevel {
		return status.Errorf(codes.FailedPrecondition,
			"an external root needs feature level %d, and the daemon's max-feature-level is %d",
			swarmnet.RootRotationLevel, held)
	}
	if c.CA, err = ca.External(req.GetCaCert(), req.GetCaKey(), now); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	return nil
}

// rootStages are the stages of the root in an assignment set: see swarmnet.CA.
type rootStages struct {
	epoch         uint64
	cluster, node uint32
}

func rootStagesOf(set swarmnet.AssignmentSet) rootStages {
	return rootStages{set.Cluster.Epoch, set.Cluster.RootStage, set.Nodes[set.Self].RootStage}
}

// rootDue reports whether the node must renew its certificate to get the current roots, or to report that it has them.
// The assignments may be old, so the same stages only cause one renewal.
func (m *member) rootDue() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := rootStagesOf(m.set)
	return m.id.Outdated() || s != m.rootHandled && (s.cluster != m.id.RootStage() || s.cluster != s.node)
}

// renewWithRoots renews the certificate. If that changes the roots, it renews again, because the request tells the
// managers that they are on the disk.
func (m *member) renewWithRoots(ctx context.Context) error {
	for {
		m.mu.Lock()
		seen, had := rootStagesOf(m.set), m.id.RootStage()
		m.mu.Unlock()
		if err := m.renew(ctx); err != nil {
			return err
		}
		if m.id.RootStage() == had {
			m.mu.Lock()
			m.rootHandled = seen
			m.mu.Unlock()
			return nil
		}
	}
}
