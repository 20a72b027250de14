package cli

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/stats"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/certlife"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// expiryWarning is a stats.Handler that warns once if the client's certificate needs renewal. It waits for the first
// answer, so that a revoked or expired certificate gets only its error.
type expiryWarning struct {
	a        *app
	identity *ca.Identity // nil on a socket
	once     sync.Once
}

func (w *expiryWarning) HandleRPC(_ context.Context, s stats.RPCStats) {
	if _, answered := s.(*stats.InPayload); answered && w.identity != nil {
		w.once.Do(w.warn)
	}
}

func (w *expiryWarning) warn() {
	name, expires := string(w.identity.NodeID()), w.identity.Expiry()
	if now := w.a.now(); now.After(certlife.Due(w.identity.Issued(), expires)) {
		w.a.warn([]string{certlife.Describe(name, expires, now) + ": " + certlife.Renewal(name)})
	}
}

func (*expiryWarning) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (*expiryWarning) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (*expiryWarning) HandleConn(context.Context, stats.ConnStats)                       {}

func (a *app) adminCertRenewCmd() *cobra.Command {
	var out string
	cmd := &cobra.Command{Use: "renew NAME", Short: "Renew an admin certificate", Args: exactly("NAME"),
		Long: `Create a certificate with the name, role or stacks, and lifetime of the holder's latest one, in a new directory.
The old certificate stays valid until it expires or is revoked.`,
		Example:           "  swarmnet cluster admin-cert renew alice -o alice-new",
		ValidArgsFunction: a.completeHolders(),
		RunE: func(cmd *cobra.Command, args []string) error {
			conn, err := a.dial(cmd.Context())
			if err != nil {
				return err
			}
			list, err := pb.NewAccessClient(conn).ListAdminCerts(cmd.Context(), &pb.ListAdminCertsRequest{})
			if err != nil {
				return err
			}
			req, err := renewalOf(args[0], list.GetCerts())
			if err != nil {
				return err
			}
			return a.writeAdminCert(cmd.Context(), out, req)
		}}
	cmd.Flags().StringVarP(&out, "output", "o", "swarmnet-admin", "directory to create")
	return cmd
}

// renewalOf returns the request for a holder's next certificate. It never guesses the role.
func renewalOf(name string, certs []*pb.AdminCert) (*pb.IssueAdminCertRequest, error) {
	const create = "create one with `swarmnet cluster admin-cert --name NAME --role ROLE`"
	var latest *pb.AdminCert
	for _, c := range certs {
		switch {
		case c.GetName() != name || c.GetRevoked():
		case latest != nil && latest.GetRole() != c.GetRole():
			return nil, fmt.Errorf("the certificates of %s have different roles: %s", name, create)
		case latest != nil && !proto.Equal(latest.GetScope(), c.GetScope()):
			return nil, fmt.Errorf("the certificates of %s have different stacks or grants: revoke the outdated ones by their ids", name)
		case c.GetMeta().GetCreated() >= latest.GetMeta().GetCreated():
			latest = c
		}
	}
	if latest == nil {
		return nil, fmt.Errorf("%.80q has no certificate to renew, or only revoked ones: %s", name, create)
	}
	life := latest.GetExpires().AsTime().Sub(latest.GetMeta().GetCreatedAt().AsTime())
	life = max(life.Round(time.Minute), time.Minute) // the record is a moment younger than the certificate
	return &pb.IssueAdminCertRequest{
		Name: name, Role: latest.GetRole(), Scope: latest.GetScope(), Expiry: durationpb.New(life),
	}, nil
}
