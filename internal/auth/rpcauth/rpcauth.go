// Package rpcauth authorises RPCs. The allow options of the methods in the proto files are the rules. Nobody may call a
// method without that option, or one that is in no proto file. The option least_role opens a method to the lower roles
// of admin certificates, and for_stacks to those for stacks.
package rpcauth

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	_ "google.golang.org/grpc/health/grpc_health_v1" // FromProto reads its rules
	_ "google.golang.org/grpc/reflection"            // the same
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/certlife"
	"github.com/swarmnet/swarmnet/internal/auth/stackscope"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Rules has the rule for each method. The key is the method's full name (/package.Service/Method).
type Rules map[string]Rule

// Rule names the callers of a method.
type Rule struct {
	Callers []pb.Caller
	Role    model.AdminRole // the lowest one that an admin needs
	// ForStacks opens the method to the holders of certificates for stacks. It then checks its objects with Holder.
	ForStacks bool
}

// FromProto reads the rules from the method options of a proto package. The package must be linked into the program.
func FromProto(pkg string) Rules {
	rules := Rules{}
	protoregistry.GlobalFiles.RangeFilesByPackage(protoreflect.FullName(pkg), func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			s := f.Services().Get(i)
			for j := range s.Methods().Len() {
				m := s.Methods().Get(j)
				rules[fmt.Sprintf("/%s/%s", s.FullName(), m.Name())] = ruleOf(m)
			}
		}
		return true
	})
	return rules
}

func ruleOf(m protoreflect.MethodDescriptor) Rule {
	r := Rule{Role: model.AdminFull}
	r.Callers, _ = proto.GetExtension(m.Options(), pb.E_Allow).([]pb.Caller)
	r.ForStacks, _ = proto.GetExtension(m.Options(), pb.E_ForStacks).(bool)
	switch proto.GetExtension(m.Options(), pb.E_LeastRole) {
	case pb.AdminRole_ADMIN_ROLE_READ_ONLY:
		r.Role = model.AdminReadOnly
	case pb.AdminRole_ADMIN_ROLE_OPERATOR:
		r.Role = model.AdminOperator
	}
	return r
}

// standard are the packages of the services that programs expect of any gRPC server. Their methods have no option allow.
var standard = []string{"grpc.health.v1", "grpc.reflection.v1", "grpc.reflection.v1alpha"}

// API returns the rules for the services of a daemon or manager. Health checks and reflection are for all roles.
func API() Rules {
	rules := FromProto("swarmnet.v1")
	for _, pkg := range standard {
		for method := range FromProto(pkg) {
			rules[method] = Rule{Callers: []pb.Caller{pb.Caller_CALLER_ADMIN}, Role: model.AdminReadOnly}
		}
	}
	return rules
}

// Allows reports whether a kind of caller may call a method. CALLER_ANYONE only allows callers without a certificate.
// Nodes and admins must be listed separately.
func (r Rules) Allows(method string, c pb.Caller) bool {
	return c != pb.Caller_CALLER_UNSPECIFIED && slices.Contains(r[method].Callers, c)
}

// Members checks callers against the current members. KindOf returns the current kind of a node with a valid
// certificate. It returns an error for the caller if the node was removed.
type Members interface {
	KindOf(ctx context.Context, p ca.Peer, method string) (ca.Kind, error)
}

// Guard authorises calls.
type Guard struct {
	Rules   Rules
	Members Members    // nil: only the certificates count
	Admins  Admins     // nil: every admin has all rights
	Audit   func(Call) // may be nil
	// Veto returns an error for a method that nobody may call on this server. It may be nil.
	Veto func(method string) error
}

// withExpired are the methods that a node may call with an expired certificate. They are the renewal, and the raft
// calls by which managers restore their quorum. The raft calls check themselves that the caller is a member. A
// locked manager needs FormerKeys before it can make them, and only the newest unlock key opens the answer.
var withExpired = []string{
	pb.CA_Renew_FullMethodName, pb.Raft_Messages_FullMethodName, pb.Raft_Snapshot_FullMethodName,
	pb.Autolock_FormerKeys_FullMethodName,
}

type peerKey struct{}

type rightsKey struct{}

// Rights returns those of the admin who has made the call with this context. Other callers have the role read-only.
func Rights(ctx context.Context) model.AdminRights {
	rights, _ := ctx.Value(rightsKey{}).(model.AdminRights)
	return rights
}

// Peer returns the authorised caller of the call with this context.
func Peer(ctx context.Context) ca.Peer {
	p, _ := ctx.Value(peerKey{}).(ca.Peer)
	return p
}

// WithPeer returns a context with the caller p, for calls that do not pass a Guard.
func WithPeer(ctx context.Context, p ca.Peer) context.Context {
	return context.WithValue(ctx, peerKey{}, p)
}

// Authorise checks one call. It returns a context from which Peer returns the caller.
func (g Guard) Authorise(ctx context.Context, method string) (context.Context, error) {
	p, err := ca.PeerFromContext(ctx)
	if err != nil {
		return nil, status.Errorf(codes.Unauthenticated, "the caller is not known: %v", err)
	}
	return g.authorise(ctx, p, method)
}

func (g Guard) authorise(ctx context.Context, p ca.Peer, method string) (context.Context, error) {
	if !p.Expired.IsZero() && !(p.IsNode() && slices.Contains(withExpired, method)) {
		return nil, expiredError(p)
	}
	if p.IsNode() && g.Members != nil {
		kind, err := g.Members.KindOf(ctx, p, method)
		if err != nil {
			return nil, err
		}
		p.Kind = kind
	}
	if !g.Rules.Allows(method, p.Kind.Caller()) {
		name := shortName(method)
		if p.Kind == ca.KindNone {
			return nil, status.Errorf(codes.Unauthenticated, "%s needs a certificate of this cluster", name)
		}
		return nil, status.Errorf(codes.PermissionDenied, "%s may not call %s", p.Kind, name)
	}
	if g.Veto != nil {
		if err := g.Veto(method); err != nil {
			return nil, err
		}
	}
	if p.Kind == ca.KindAdmin {
		rights, err := g.checkRights(ctx, p, method)
		if err != nil {
			return nil, err
		}
		ctx = context.WithValue(ctx, rightsKey{}, rights)
		if rights.Scope != nil && g.Rules[method].ForStacks {
			ctx = WithHolder(ctx, stackscope.Holder{Name: string(p.Node), StackScope: *rights.Scope})
		}
	}
	return WithPeer(ctx, p), nil
}

func expiredError(p ca.Peer) error {
	cure := "its daemon renews it by itself as soon as the managers have a quorum"
	if !p.IsNode() {
		cure = "make a new one on a manager with `swarmnet cluster admin-cert`"
	}
	if p.Retired {
		return status.Errorf(codes.Unauthenticated, "the certificate of %s is from a root that was replaced: %s",
			p.Node, cure)
	}
	if !p.IsNode() && p.Record != "" {
		cure = certlife.Renewal(string(p.Node))
	}
	return status.Errorf(codes.Unauthenticated, "the certificate of %s ran out at %s: %s",
		p.Node, p.Expired.UTC().Format(time.RFC3339), cure)
}

// shortName returns the name of a method without its package.
func shortName(method string) string { return method[strings.LastIndexByte(method, '.')+1:] }
