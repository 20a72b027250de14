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
	// RightsOf returns the rights of a certificate, or an error for the caller if it is no longer valid.
	RightsOf(ctx context.Context, p ca.Peer) (model.AdminRights, error)
	// Changed returns a channel that is closed when RightsOf may have another result.
	Changed() <-chan struct{}
}

// remoteAdmin reports whether the caller uses an admin certificate.
func remoteAdmin(p ca.Peer) bool { return p.Kind == ca.KindAdmin && !p.Local }

// limited reports whether the caller's answers depend on its role.
func limited(p ca.Peer) bool { return remoteAdmin(p) || p.Access != ca.SocketFull }

// observerMethods are the methods that an observer may call in addition to those of the role read-only.
var observerMethods = []string{pb.Local_Logs_FullMethodName, pb.Control_ServiceLogs_FullMethodName}

// rightsOf returns the rights that an admin has now. The connection may be older than the end of its certificate.
func (g Guard) rightsOf(ctx context.Context, p ca.Peer) (model.AdminRights, error) {
	switch {
	case p.Access != ca.SocketFull:
		return model.AdminRights{Role: model.AdminReadOnly}, nil
	case p.Local || g.Admins == nil:
		return model.AdminRights{Role: model.AdminFull}, nil
	case !time.Now().Before(p.Until):
		p.Expired = p.Until
		return model.AdminRights{}, expiredError(p)
	}
	return g.Admins.RightsOf(ctx, p)
}

// checkRights returns the rights of an admin, or an error if they do not suffice for a method.
func (g Guard) checkRights(ctx context.Context, p ca.Peer, method string) (model.AdminRights, error) {
	rights, err := g.rightsOf(ctx, p)
	least := g.Rules[method].Role
	observes := p.Access == ca.SocketObserver && slices.Contains(observerMethods, method)
	isOpenToScope := rights.Scope != nil && g.Rules[method].ForStacks
	if err != nil || rights.Role >= least || observes || isOpenToScope {
		return rights, err
	}
	who, cure := string(p.Node), "ask an admin for such a certificate"
	switch p.Access {
	case ca.SocketReadOnly:
		who, cure = "this socket", "use docker.sock instead of docker-ro.sock"
	case ca.SocketObserver:
		who, cure = "this socket", "bind docker.sock without ro"
	}
	return rights, status.Errorf(codes.PermissionDenied, "%s has the role %s, and %s needs the role %s: %s",
		who, rights.RoleName(), shortName(method), least, cure)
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
			if _, err := g.rightsOf(ctx, p); err != nil {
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
	rights, err := g.rightsOf(ctx, p)
	m, ok := answer.(proto.Message)
	if !ok || err != nil || rights.Role != model.AdminReadOnly {
		return err
	}
	switch {
	case rights.Scope != nil:
		secrecy.HideExcept(m, func(part proto.Message) bool { return isInScope(part, *rights.Scope) })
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
