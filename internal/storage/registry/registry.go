// Package registry asks image registries, with Docker's files for credentials and certificates. Nodes pull through it,
// and clients resolve tags.
package registry

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/errdef"
	orasregistry "oras.land/oras-go/v2/registry"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"github.com/swarmnet/swarmnet/model"
)

// These are the refusals of a registry.
var (
	ErrDenied        = model.CauseDenied.Errorf("the registry denies access")
	ErrNotInRegistry = model.CauseNotInRegistry.Errorf("the registry does not have it")
)

// Client has the settings for requests to registries. Credentials and certificates are read from Docker's files for
// each image, so changes need no restart.
type Client struct {
	// Insecure are the registries besides loopback that may be asked without TLS or with any certificate, as
	// HOST[:PORT] or as a subnet.
	Insecure []string
	// Mirrors are asked in turn before a registry. See ParseMirror.
	Mirrors []string

	watch *hostWatch // may be nil
	// optional means that the caller can do without an answer, so no host gets more than shortTimeout.
	optional bool
	// retries repeats the requests that a busy registry refuses. Pulls do without, because a node backs off for all
	// its tasks together.
	retries bool
}

// Resolve returns the digest that a registry has for an image. It is for callers that only compare it: see Lookup.
func (c Client) Resolve(ctx context.Context, ref model.ImageRef) (digest string, err error) {
	err = c.each(ctx, ref, func(repo *remote.Repository, root oci.Descriptor) error {
		if !isManifest(ctx, repo, root) {
			return notAnImage(repo)
		}
		digest = root.Digest.String()
		return nil
	})
	return digest, About(ref, err)
}

// isManifest tells a manifest or an index from the page that some web servers have for every path. A registry of
// static files may send it with any media type.
func isManifest(ctx context.Context, repo *remote.Repository, root oci.Descriptor) bool {
	if strings.HasPrefix(root.MediaType, "application/vnd.") {
		return true
	}
	var doc struct{ SchemaVersion int }
	return documentsOf(ctx, repo, root)(root, &doc) == nil && doc.SchemaVersion > 0
}

// openAt returns the repository of an image at one mirror or registry, and its root there.
func (c Client) openAt(ctx context.Context, at url.URL, ref model.ImageRef,
) (repo *remote.Repository, root oci.Descriptor, err error) {
	err = withEachLogin(ctx, at.Host, func(login auth.CredentialFunc) error {
		return c.ask(ctx, at, login, func(o *remote.Repository) (err error) {
			repo, o.Reference.Repository = o, ref.Path
			root, err = resolve(ctx, repo, cmp.Or(ref.Digest, ref.Tag))
			return err
		})
	})
	return repo, root, err
}

// ask makes the first request to a registry. If an insecure one has no TLS, it repeats the request without.
func (c Client) ask(ctx context.Context, at url.URL, login auth.CredentialFunc,
	request func(*remote.Repository) error) error {
	insecure := c.insecure(ctx, at)
	way, err := transport(at.Host, insecure, c.retries)
	if err != nil {
		return err
	}
	o := &remote.Repository{
		Reference: orasregistry.Reference{Registry: at.Host}, PlainHTTP: at.Scheme == "http",
		Client: newAuthClient(way, at.Path, login),
	}
	err = request(o)
	op, broken := errors.AsType[*net.OpError](err)
	noTLS := broken && op.Op != "remote error" || errors.Is(err, http.ErrSchemeMismatch)
	loopback := at.Hostname() == "localhost" || net.ParseIP(at.Hostname()).IsLoopback()
	if noTLS && (insecure || loopback) && !o.PlainHTTP {
		o.PlainHTTP = true
		err = request(o)
	}
	return err
}

// CheckLogin asks the registry of a login whether it accepts it.
func (c Client) CheckLogin(ctx context.Context, l model.Login) error {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	err := c.ask(ctx, url.URL{Host: l.Registry}, fixedLogin(l), func(o *remote.Repository) error {
		at := remote.Registry{}
		at.Reference, at.PlainHTTP, at.Client = o.Reference, o.PlainHTTP, o.Client
		return at.Ping(ctx)
	})
	switch {
	case denied(err):
		return fmt.Errorf("%w%s: check the user and the password for %s", ErrDenied, reasonOf(err), l.Registry)
	case errors.Is(err, errdef.ErrNotFound):
		return fmt.Errorf("%s is not a registry", l.Registry)
	}
	return registryError(err, l.Registry)
}

// resolve asks by HEAD, which Docker Hub does not count as a pull. Some servers tell the digest only by GET,
// and only its answer has the reason for a denial.
func resolve(ctx context.Context, repo *remote.Repository, version string) (oci.Descriptor, error) {
	root, err := repo.Resolve(ctx, version)
	_, unanswered := errors.AsType[*url.Error](err)
	answer, answered := errors.AsType[*errcode.ErrorResponse](err)
	explained := denied(err) && (!answered || answer.Method != http.MethodHead)
	if err == nil || unanswered || explained || errors.Is(err, errdef.ErrNotFound) {
		return root, err
	}
	root, body, err := repo.FetchReference(ctx, version)
	if err == nil {
		body.Close()
	}
	return root, err
}

// insecure reports whether Insecure has a host, or a subnet with one of its addresses.
func (c Client) insecure(ctx context.Context, at url.URL) bool {
	return slices.ContainsFunc(c.Insecure, func(entry string) bool {
		_, subnet, err := net.ParseCIDR(entry)
		if err != nil {
			return entry == at.Host
		}
		addrs, _ := net.DefaultResolver.LookupIP(ctx, "ip", at.Hostname()) // the request reports a failure
		return slices.ContainsFunc(addrs, subnet.Contains)
	})
}

// registryError returns the cause of an error with its cure.
func registryError(err error, host string) error {
	later, passing := errors.AsType[*LaterError](err)
	_, unverified := errors.AsType[*tls.CertificateVerificationError](err)
	_, untrusted := errors.AsType[x509.UnknownAuthorityError](err)
	request, unanswered := errors.AsType[*url.Error](err)
	switch {
	case passing:
		return later
	case denied(err):
		return fmt.Errorf("%w%s: check the name, and the login for %s in %s or that of --with-registry-auth",
			ErrDenied, reasonOf(err), host, dockerConfig())
	case errors.Is(err, errdef.ErrNotFound):
		return ErrNotInRegistry
	case errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("the registry has no TLS: to accept that, start the daemon with --insecure-registry %s", host)
	case untrusted:
		return fmt.Errorf("the registry's certificate is not trusted: put its CA into /etc/docker/certs.d/%s/ca.crt",
			host)
	case unverified:
		return fmt.Errorf("the registry's certificate is not valid: %w", request.Err)
	case unanswered && (strings.HasSuffix(err.Error(), "tls: certificate required") ||
		strings.HasSuffix(err.Error(), "tls: bad certificate")):
		return fmt.Errorf("the registry wants a client certificate: put client.cert and client.key into "+
			"/etc/docker/certs.d/%s", host)
	case unanswered:
		return &LaterError{Err: fmt.Errorf("the registry cannot be reached: %w%s", request.Err, labAdvice())}
	}
	return err
}

// labAdvice returns the way to get images if the daemon runs in a lab, which sets that variable, or else "".
func labAdvice() string {
	if os.Getenv("SWARMNET_LAB_NODE") == "" {
		return ""
	}
	return "; a lab has no internet: run `docker save IMAGE | swarmnet lab load` outside it"
}

// About begins an error, unless it is nil, with the name of its image.
func About(ref model.ImageRef, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("image %s: %w", ref.Short(), err)
}
