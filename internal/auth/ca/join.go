package ca

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// joinTimeout limits the time for an attempt to join through one manager.
const joinTimeout = 20 * time.Second

// Joined is the result of joining a cluster.
type Joined struct {
	Identity *Identity
	Managers []string // API addresses of the managers
}

// Needs has what a cluster needs of a host: the UDP port of VXLAN with the VNI of the ingress network, and the UDP port
// of WireGuard. The last two may be 0.
type Needs struct {
	DataPathPort   uint16
	Ingress        model.VNI
	EncryptionPort uint16
	// WhyNotOutboundOnly is the reason why the host must accept connections. It is empty if it need not.
	WhyNotOutboundOnly string

	managers *advertised
	underlay *pb.Underlay // nil from a manager of feature level 10
}

// Precondition returns an error if this host cannot use a cluster's data path. It runs before the node is added.
type Precondition func(port uint16, ingress model.VNI) error

// Join joins the cluster of the token. It tries the managers at remotes (HOST:PORT) until one accepts the node. The
// identity is not on disk yet; see Identity.Save. An error is one line with the remedy.
func Join(ctx context.Context, remotes []string, token, hostname string, a model.Availability,
	conditions ...Precondition) (Joined, error) {
	var checks []func(Needs) error
	for _, c := range conditions {
		checks = append(checks, func(n Needs) error { return c(n.DataPathPort, n.Ingress) })
	}
	return JoinIf(ctx, remotes, token, hostname, a, checks...)
}

// JoinIf is Join with conditions that get all the needs of the cluster.
func JoinIf(ctx context.Context, remotes []string, token, hostname string, a model.Availability,
	conditions ...func(Needs) error) (Joined, error) {
	t, err := ParseToken(token)
	if err != nil {
		return Joined{}, err
	}
	if len(remotes) == 0 {
		return Joined{}, errors.New("no manager to join through: give HOST:PORT of one")
	}
	key, err := newKey()
	if err != nil {
		return Joined{}, err
	}
	csr, err := request(key)
	if err != nil {
		return Joined{}, err
	}
	req := &pb.JoinRequest{Token: t.String(), Csr: csr, Hostname: hostname, Availability: wire.AvailabilityToProto(a), FeatureLevel: version.FeatureLevel}
	var first error
	for _, remote := range remotes {
		j, err := joinThrough(ctx, remote, t, key, req, conditions)
		if err == nil {
			return j, nil
		}
		if first == nil {
			first = fmt.Errorf("cannot join through %s: %w", remote, err)
		}
		if c := status.Code(errors.Unwrap(err)); c == codes.PermissionDenied || ctx.Err() != nil {
			break
		}
	}
	return Joined{}, first
}

func joinThrough(ctx context.Context, remote string, t Token, key *ecdsa.PrivateKey, req *pb.JoinRequest,
	conditions []func(Needs) error) (Joined, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	var mu sync.Mutex
	var refused error
	creds := credentials.NewTLS(pinnedTLS(t.Digest, func(err error) {
		mu.Lock()
		refused = err
		mu.Unlock()
	}))
	conn, err := grpc.NewClient("passthrough:///"+remote, grpc.WithTransportCredentials(creds), grpc.WithNoProxy())
	if err != nil {
		return Joined{}, err
	}
	defer conn.Close()
	req.Preview = len(conditions) > 0
	began := time.Now()
	c, err := pb.NewCAClient(conn).Join(ctx, req)
	if err == nil && len(c.GetCert()) == 0 { // the answer is a preview
		needs := Needs{
			DataPathPort: uint16(c.GetDataPathPort()), Ingress: model.VNI(c.GetIngressVni()),
			EncryptionPort: uint16(c.GetEncryptionPort()), underlay: c.GetUnderlay(),
		}
		if len(c.GetManagers()) > 0 {
			needs.managers = &advertised{c.GetManagers(), remote, t.Digest, time.Since(began)}
		}
		if !c.GetOutboundOnly() {
			needs.WhyNotOutboundOnly = cmp.Or(c.GetWhyNotOutboundOnly(), "the manager is too old: upgrade the cluster")
		}
		for _, check := range conditions {
			if err := check(needs); err != nil {
				return Joined{}, err
			}
		}
		req.Preview = false
		c, err = pb.NewCAClient(conn).Join(ctx, req)
	}
	if err != nil {
		mu.Lock()
		defer mu.Unlock()
		if refused != nil {
			return Joined{}, refused
		}
		return Joined{}, plain(err)
	}
	root, err := parseCert(c.GetRoot())
	if err != nil || Digest(root.Raw) != t.Digest {
		return Joined{}, errWrongRoot
	}
	id, err := newIdentity(key, c.GetCert(), c.GetRoot())
	if err != nil {
		return Joined{}, err
	}
	return Joined{Identity: id, Managers: c.GetManagers()}, id.SetUnlockKey(c.GetUnlockKey())
}

// Renew requests a new certificate from a manager and installs it. The certificate has the node's current role.
func Renew(ctx context.Context, conn grpc.ClientConnInterface, id *Identity) error {
	csr, err := id.Request()
	if err != nil {
		return err
	}
	c, err := pb.NewCAClient(conn).Renew(ctx, &pb.RenewRequest{Csr: csr, RootStage: id.RootStage()})
	if err != nil {
		return fmt.Errorf("cannot renew the node's certificate: %w", plain(err))
	}
	return id.Install(c.GetCert())
}

// AdminCert requests an admin certificate. It returns the certificate, its key and the root, PEM. The connection must
// be to a local socket, or use an admin certificate.
func AdminCert(ctx context.Context, conn grpc.ClientConnInterface) (cert, key, root []byte, err error) {
	c, key, err := IssueAdminCert(ctx, conn, nil)
	return c.GetCert(), key, c.GetRoot(), err
}

// IssueAdminCert is AdminCert with a name and a role. It sets the field Csr of req. If req is nil, it asks for the
// defaults, which managers of every version can sign.
func IssueAdminCert(ctx context.Context, conn grpc.ClientConnInterface, req *pb.IssueAdminCertRequest,
) (c *pb.Certificate, key []byte, err error) {
	k, err := newKey()
	if err != nil {
		return nil, nil, err
	}
	csr, err := request(k)
	if err != nil {
		return nil, nil, err
	}
	if req == nil {
		c, err = pb.NewCAClient(conn).AdminCert(ctx, &pb.RenewRequest{Csr: csr})
	} else {
		req.Csr = csr
		c, err = pb.NewAccessClient(conn).IssueAdminCert(ctx, req)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("cannot get an admin certificate: %w", plain(err))
	}
	key, err = encodeKey(k)
	return c, key, err
}

// ExpiryOf returns the end of the validity of a certificate (PEM).
func ExpiryOf(cert []byte) (time.Time, error) {
	c, err := parseCert(cert)
	if err != nil {
		return time.Time{}, err
	}
	return c.NotAfter, nil
}

// ParseIdentity returns the identity in PEM texts from AdminCert.
func ParseIdentity(cert, key, root []byte) (*Identity, error) {
	k, err := parseKey(key)
	if err != nil {
		return nil, fmt.Errorf("the key cannot be read: %w", err)
	}
	return newIdentity(k, cert, root)
}

// rpcError is the error of a call. Its text is only the status message, and it wraps the error with the status.
type rpcError struct{ err error }

func (e rpcError) Error() string { return status.Convert(e.err).Message() }
func (e rpcError) Unwrap() error { return e.err }

func plain(err error) error { return rpcError{err} }
