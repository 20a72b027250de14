package rpcauth

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/spec/secrecy"
	"github.com/swarmnet/swarmnet/internal/spec/secrets"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Admins checks admin certificates against the managers' records.
type Admins interface {
	// RoleOf returns the role of a certificate, or an error for the caller if it is no longer valid.
	RoleOf(ctx context.Context, p ca.Peer) (model.AdminRole, error)
	// Changed returns a channel that is closed when RoleOf may have another result.
	Changed() <-chan struct{}
}

// remoteAdmin reports whether the caller uses an admin certificate.
func remoteAdmin(p ca.Peer) bool { return p.Kind == ca.KindAdmin && !p.Local }

// limited reports whether the caller's answers depend on its role.
func limited(p ca.Peer) bool { return remoteAdmin(p) || p.Access != ca.SocketFull }

// observerMethods are the methods that an observer may call in addition to those of the role read-only.
var observerMethods = []string{pb.Local_Logs_FullMethodName, pb.Control_ServiceLogs_FullMethodName}

// roleOf returns the role that an admin has now. The connection may be older than the end of its certificate.
func (g Guard) roleOf(ctx context.Context, p ca.Peer) (model.AdminRole, error) {
	switch {
	case p.Access != ca.SocketFull:
		return model.AdminReadOnly, nil
	case p.Local || g.Admins == nil:
		return model.AdminFull, nil
	case !time.Now().Before(p.Until):
		p.Expired = p.Until
		return 0, expiredError(p)
	}
	return g.Admins.RoleOf(ctx, p)
}

// checkRole returns the role of an admin, or an error if it does not suffice for a method.
func (g Guard) checkRole(ctx context.Context, p ca.Peer, method string) (model.AdminRole, error) {
	role, err := g.roleOf(ctx, p)
	least := g.Rules[method].Role
	observes := p.Access == ca.SocketObserver && slices.Contains(observerMethods, method)
	if err != nil || role >= least || observes {
		return role, err
	}
	who, cure := string(p.Node), "ask an admin for such a certificate"
	switch p.Access {
	case ca.SocketReadOnly:
		who, cure = "this socket", "use docker.sock instead of docker-ro.sock"
	case ca.SocketObserver:
		who, cure = "this socket", "bind docker.sock without ro"
	}
	return role, status.Errorf(codes.PermissionDenied, "%s has the role %s, and %s needs the role %s: %s",
		who, role, shortName(method), least, cure)
}

// whileValid returns a context that ends when an admin's certificate expires or is revoked. Its cause is then the error
// for the caller.
func (g Guard) whileValid(ctx context.Context, p ca.Peer) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		expiry := time.NewTimer(time.Until(p.Until))
		defer expiry.Stop()
		for ctx.Err() == nil {
			changed := g.Admins.Changed()
			if _, err := g.roleOf(ctx, p); err != nil {
				cancel(err)
			}
			select {
			case <-ctx.Done():
			case <-changed:
			case <-expiry.C:
				expiry.Reset(time.Until(p.Until)) // the clock may have been set back
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// release prepares an answer for a limited caller. It checks the certificate again, because the
// manager's state may have been outdated when the call began.
func (g Guard) release(ctx context.Context, p ca.Peer, method string, answer any) error {
	role, err := g.roleOf(ctx, p)
	m, ok := answer.(proto.Message)
	if !ok || err != nil || role != model.AdminReadOnly {
		return err
	}
	switch {
	case p.Access != ca.SocketObserver:
		secrecy.Hide(m)
	case method != pb.Control_GetSecret_FullMethodName: // its answer has the content of a config, never of a secret
		secrecy.HideWhole(m)
	case isSentFile(m): // nobody has chosen to make it a config, and it may be a key
		secrecy.HideWhole(m)
	}
	return nil
}

func isSentFile(m proto.Message) bool {
	config, _ := m.(*pb.Secret)
	return secrets.IsSentFile(config.GetName(), config.GetLabels())
}
