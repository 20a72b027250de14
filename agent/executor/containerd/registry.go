package containerd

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
	"os/user"
	"path/filepath"
	"slices"
	"time"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"
	"oras.land/oras-go/v2/registry/remote/errcode"
	"oras.land/oras-go/v2/registry/remote/retry"

	"github.com/swarmnet/swarmnet"
)

// stallTimeout is the time after which a silent registry counts as gone.
const stallTimeout = 30 * time.Second

// Registries has the settings for requests to registries. Credentials and certificates are read from Docker's files for
// each image, so changes need no restart.
type Registries struct {
	// Insecure are the registries besides loopback that may be asked without TLS, as HOST[:PORT].
	Insecure []string
}

// dockerDir returns the directory of Docker's configuration. A daemon of systemd has no HOME.
func dockerDir() string {
	home := os.Getenv("HOME")
	if u, err := user.Current(); home == "" && err == nil {
		home = u.HomeDir
	}
	return cmp.Or(os.Getenv("DOCKER_CONFIG"), filepath.Join(cmp.Or(home, "/root"), ".docker"))
}

// Resolve returns the digest that a registry has for an image.
func (r Registries) Resolve(ctx context.Context, ref swarmnet.ImageRef) (string, error) {
	_, root, err := r.open(ctx, ref)
	return root.Digest.String(), about(ref, err)
}

// open returns the repository of an image, and its root there.
func (r Registries) open(ctx context.Context, ref swarmnet.ImageRef) (*remote.Repository, oci.Descriptor, error) {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	config := filepath.Join(dockerDir(), "config.json")
	store, err := credentials.NewStore(config, credentials.StoreOptions{})
	if err != nil {
		return nil, oci.Descriptor{}, err
	}
	repo := &remote.Repository{
		Reference: registry.Reference{Registry: ref.Registry, Repository: ref.Path},
		Client: &auth.Client{
			Client: &http.Client{Transport: retry.NewTransport(transport(ref.Registry))},
			Header: http.Header{"User-Agent": {"swarmnet"}},
			Cache:  auth.NewCache(), Credential: credentials.Credential(store),
		},
	}
	root, err := repo.Resolve(ctx, cmp.Or(ref.Digest, ref.Tag))
	_, unreachable := errors.AsType[*net.OpError](err)
	if (unreachable || errors.Is(err, http.ErrSchemeMismatch)) && r.insecure(ref.Registry) {
		repo.PlainHTTP = true
		root, err = repo.Resolve(ctx, cmp.Or(ref.Digest, ref.Tag))
	}
	return repo, root, registryError(err, ref.Registry, config)
}

func (r Registries) insecure(registry string) bool {
	host := (&url.URL{Host: registry}).Hostname()
	return host == "localhost" || net.ParseIP(host).IsLoopback() || slices.Contains(r.Insecure, registry)
}

// registryError returns the cause of an error with its cure.
func registryError(err error, host, config string) error {
	answer, answered := errors.AsType[*errcode.ErrorResponse](err)
	_, untrusted := errors.AsType[x509.UnknownAuthorityError](err)
	request, unanswered := errors.AsType[*url.Error](err)
	switch {
	case errors.Is(err, auth.ErrBasicCredentialNotFound),
		answered && (answer.StatusCode == http.StatusUnauthorized || answer.StatusCode == http.StatusForbidden):
		return fmt.Errorf("the registry denies access: check the name, and the login for %s in %s", host, config)
	case errors.Is(err, errdef.ErrNotFound):
		return errors.New("the registry does not have it")
	case errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("the registry has no TLS: to accept that, start the daemon with --insecure-registry %s", host)
	case untrusted:
		return fmt.Errorf("the registry's certificate is not trusted: put its CA into /etc/docker/certs.d/%s/ca.crt",
			host)
	case unanswered:
		return fmt.Errorf("the registry cannot be reached: %w", request.Err)
	}
	return err
}

func transport(registry string) *http.Transport {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	for _, dir := range []string{"/etc/docker", dockerDir()} {
		dir = filepath.Join(dir, "certs.d", registry)
		entries, _ := os.ReadDir(dir)
		for _, e := range entries {
			if filepath.Ext(e.Name()) == ".crt" {
				pem, _ := os.ReadFile(filepath.Join(dir, e.Name())) // without it, the handshake fails
				roots.AppendCertsFromPEM(pem)
			}
		}
	}
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: roots}, IdleConnTimeout: 5 * time.Second,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return stallConn{conn}, nil
		},
	}
}

// stallConn fails if nothing arrives for stallTimeout. A download as a whole may take any time.
type stallConn struct{ net.Conn }

func (c stallConn) Read(b []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}
