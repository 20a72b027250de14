package manager

import (
	"crypto/tls"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (r *running) withoutCertificate(t *testing.T) *grpc.ClientConn {
	creds := credentials.NewTLS(&tls.Config{InsecureSkipVerify: true})
	return r.connectWith(t, []grpc.DialOption{grpc.WithTransportCredentials(creds)})
}

func TestUsesOfATokenAreCountedOnceAcrossManagers(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	managers := []*running{m, m.addManager(t, "m2")}
	r, err := m.admin(t).CreateJoinToken(t.Context(), &pb.CreateJoinTokenRequest{Role: pb.Role_ROLE_WORKER, MaxUses: 3})
	if err != nil {
		t.Fatal(err)
	}
	joined := make(chan *ca.Identity, 12)
	var wg sync.WaitGroup
	for i := range cap(joined) {
		wg.Go(func() {
			via := []string{managers[i%2].Addr().String()}
			if j, err := ca.Join(t.Context(), via, r.GetToken(), "w", model.AvailabilityActive); err == nil {
				joined <- j.Identity
			} else if !strings.Contains(err.Error(), "used up") {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if len(joined) != 3 {
		t.Fatalf("%d nodes have joined, want 3", len(joined))
	}
	csr, _ := (<-joined).Request()
	again := &pb.JoinRequest{Token: r.GetToken(), Csr: csr, FeatureLevel: version.FeatureLevel}
	if _, err := pb.NewCAClient(m.withoutCertificate(t)).Join(t.Context(), again); err != nil {
		t.Errorf("a request that is repeated after a lost answer: %v", err)
	}
}

func TestClientsWithoutCertificateAreLimited(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	large := &pb.JoinRequest{Hostname: strings.Repeat("x", 640<<10)}
	if _, err := pb.NewCAClient(m.withoutCertificate(t)).Join(t.Context(), large); status.Code(err) != codes.Unavailable {
		t.Errorf("a large request: %v", err)
	}
	conn := m.withoutCertificate(t)
	for range 80 {
		_, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true}, pb.CA_Join_FullMethodName)
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := pb.NewCAClient(conn).Join(t.Context(), &pb.JoinRequest{}); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("a call beside many open ones: %v", err)
	}
	m.enrol(t, model.RoleWorker, "w1")
}
