package dockerapi

import (
	"errors"
	"io"
	"net/http"
	"strings"

	registrytypes "github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// imageRequest returns the request for an image, with the client's login.
func (c *call) imageRequest(name string, pull model.PullPolicy) (*pb.ImageRequest, error) {
	ref, err := model.ParseImage(name)
	if err != nil {
		return nil, invalid("invalid reference format: %v", err)
	}
	req := &pb.ImageRequest{Image: ref.String(), Pull: wire.PullPolicyToProto(pull)}
	login, err := c.login(ref.Registry)
	if login != (model.Login{}) {
		req.Login = wire.LoginToProto(login)
	}
	return req, err
}

// followTag has the node fetch the image that the managers have recorded under a name, if it has another or none.
func (c *call) followTag(api nodeAPI, name string) error {
	req := &pb.ImageRequest{Image: name, Pull: wire.PullPolicyToProto(model.PullNever)}
	meant, _ := api.ResolveImage(c.ctx, req) // it may be an id
	if meant.GetDigest() == "" {
		return nil
	}
	all, err := c.imagesNamed(api, name)
	if has, _, _ := all.Find(name); err != nil || has.GetDigest() == meant.GetDigest() {
		return err
	}
	if node := c.options.RelayedTo; node != "" {
		c.ops.ShareTag(c.ctx, name, node)
	}
	pull, err := api.PullImage(c.ctx, req)
	for err == nil {
		_, err = pull.Recv()
	}
	if errors.Is(err, io.EOF) || ops.IsNotFound(err) {
		return nil
	}
	return err
}

// registryFailure gives an error of a request to a registry the status and the words that Docker has for it.
func registryFailure(err error, denied int) error {
	switch text := ops.Message(err); {
	case status.Code(err) != codes.FailedPrecondition:
		return err
	case wire.CauseOf(err) == model.CauseNotInRegistry:
		return fail(http.StatusNotFound, "manifest unknown: %s", text)
	case wire.CauseOf(err) == model.CauseDenied:
		return fail(denied, "pull access denied, repository does not exist or may require 'docker login': %s", text)
	default:
		return fail(http.StatusInternalServerError, "%s", text)
	}
}

// inspectDistribution tells the digest and the platforms that `swarmnet service create` would pin.
func (c *call) inspectDistribution() error {
	name, ok := strings.CutSuffix(c.ref(), "/json")
	if !ok {
		return c.refuseRoute()
	}
	req, err := c.imageRequest(name, model.PullMissing)
	if err != nil {
		return err
	}
	ref, _ := model.ParseImage(req.GetImage()) // imageRequest has checked it
	ctx := registry.WithLogin(c.ctx, wire.LoginFromProto(req.GetLogin()))
	r, err := c.ops.ResolveTag(ctx, ref, model.PullMissing, "")
	if err != nil {
		return registryFailure(err, http.StatusForbidden)
	}
	out := registrytypes.DistributionInspect{Platforms: []oci.Platform{}}
	out.Descriptor.Digest = digest.Digest(r.GetDigest())
	for _, name := range r.GetPlatforms() {
		system, arch, _ := strings.Cut(name, "/")
		out.Platforms = append(out.Platforms, oci.Platform{OS: system, Architecture: arch})
	}
	return c.reply(http.StatusOK, out)
}

func (c *call) checkLogin(api nodeAPI) error {
	var auth registrytypes.AuthConfig
	if _, err := c.decode(&auth); err != nil {
		return err
	}
	host, err := registryOf(auth.ServerAddress)
	if err != nil {
		return err
	}
	login := loginOf(auth, host)
	if login == (model.Login{}) {
		return invalid("a login needs a password or a token")
	}
	if _, err := api.CheckLogin(c.ctx, &pb.CheckLoginRequest{Login: wire.LoginToProto(login)}); err != nil {
		return registryFailure(err, http.StatusUnauthorized)
	}
	return c.reply(http.StatusOK, registrytypes.AuthResponse{Status: "Login Succeeded"})
}

// registryOf returns the registry of an address such as https://HOST/v1/. The empty address means the default one.
func registryOf(address string) (string, error) {
	host, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://"), "/")
	name := host + "/a/b"
	if address == "" {
		name = "a/b"
	}
	ref, err := model.ParseImage(name)
	if err != nil || ref.Path != "a/b" { // the password must not go to the default registry
		return "", invalid("%q is not a registry: expected a host with a dot or a port", address)
	}
	return ref.Registry, nil
}

// checkPlatform refuses a request for another platform than the node's.
func (c *call) checkPlatform() error {
	own := "linux/" + c.options.Host().Arch
	if p := c.query("platform"); p != "" && p != "linux" && !strings.HasPrefix(p+"/", own+"/") {
		return invalid("platform %q is not possible: this node only has images for %s", p, own)
	}
	return nil
}
