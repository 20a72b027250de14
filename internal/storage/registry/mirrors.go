package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/registry/remote"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// shortTimeout limits the first request to a host if there is an alternative.
	shortTimeout = 5 * time.Second
	// skipSilent is the time for which a host that has missed shortTimeout is asked only if there is no alternative.
	skipSilent = 30 * time.Second
)

var errSilent = fmt.Errorf("the registry cannot be reached: no answer within %s", shortTimeout)

// ParseMirror parses [REGISTRY=]http[s]://HOST[:PORT][/PATH]. The registry is Docker Hub if none is named.
func ParseMirror(text string) (registry string, mirror *url.URL, err error) {
	registry, address, named := strings.Cut(text, "=")
	if !named {
		registry, address = "docker.io", text
	}
	mirror, err = url.Parse(address)
	ref, refErr := model.ParseImage(registry + "/a")
	if err != nil || refErr != nil || ref.Registry != registry || mirror.Host == "" ||
		mirror.Scheme != "http" && mirror.Scheme != "https" ||
		*mirror != (url.URL{Scheme: mirror.Scheme, Host: mirror.Host, Path: mirror.Path}) {
		return "", nil, fmt.Errorf("%q is not a mirror: expected [REGISTRY=]https://HOST[:PORT][/PATH]", text)
	}
	mirror.Path = strings.TrimSuffix(strings.TrimRight(mirror.Path, "/"), "/v2") // each request adds that
	return registry, mirror, nil
}

// hostWatch is shared by the copies of a Client.
type hostWatch struct {
	log    *slog.Logger
	silent sync.Map // has the hosts to skip
}

// Watched returns a Client that remembers silent hosts, and logs the failures which do not fail a pull.
func (c Client) Watched(log *slog.Logger) Client {
	c.watch = &hostWatch{log: log}
	return c
}

// Optional returns a Client for a caller that can do without an answer. It waits briefly, and skips silent hosts.
func (c Client) Optional() Client {
	c.optional = true
	return c
}

// Warn logs a failure that does not fail a pull, if the Client is Watched.
func (c Client) Warn(message string, args ...any) {
	if c.watch != nil {
		c.watch.log.Warn(message, args...)
	}
}

// within calls ask with a time limit. If a host has missed shortTimeout, now or recently, the error is errSilent.
func (w *hostWatch) within(ctx context.Context, host string, short bool, ask func(context.Context) error) error {
	w, limit := cmp.Or(w, new(hostWatch)), stallTimeout
	if short {
		if _, skip := w.silent.Load(host); skip {
			return errSilent
		}
		limit = shortTimeout
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := ask(limited)
	if short && err != nil && limited.Err() != nil && ctx.Err() == nil {
		w.silent.Store(host, nil)
		time.AfterFunc(skipSilent, func() { w.silent.Delete(host) })
		return errSilent
	}
	return err
}

// each calls use for the mirrors that have an image and then for its registry, until it succeeds. If the registry is
// unavailable, slow mirrors get more time.
func (c Client) each(ctx context.Context, ref model.ImageRef, use func(*remote.Repository, oci.Descriptor) error,
) error {
	try := func(at url.URL, short bool) error {
		var repo *remote.Repository
		var root oci.Descriptor
		c := c
		c.retries = c.retries && !short // the next host is quicker than a retry
		err := c.watch.within(ctx, at.Host, short, func(ctx context.Context) (err error) {
			repo, root, err = c.openAt(ctx, at, ref)
			return err
		})
		if err != nil {
			return err
		}
		return use(repo, root)
	}
	var slow []url.URL
	for _, text := range c.Mirrors {
		of, mirror, _ := ParseMirror(text)
		if of != ref.Registry {
			continue
		}
		err := try(*mirror, true)
		if err == nil || ctx.Err() != nil {
			return err
		}
		if !errors.Is(err, ErrNotInRegistry) {
			c.Warn("a registry mirror is skipped", "mirror", mirror.String(), "err", About(ref, err))
		}
		if errors.Is(err, errSilent) && !c.optional {
			slow = append(slow, *mirror)
		}
	}
	err := try(url.URL{Host: ref.Registry}, c.optional)
	_, unavailable := errors.AsType[*LaterError](err)
	if unavailable && slices.ContainsFunc(slow, func(at url.URL) bool { return try(at, false) == nil }) {
		return nil
	}
	return err
}
