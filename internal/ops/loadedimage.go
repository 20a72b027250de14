package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// ResolveTag returns the version of a tag for a service whose image is before, or empty. It is the one that was loaded
// last on any node. But unless a manager has loaded the tag too, a registry that knows it comes first, so that a worker
// cannot replace its images.
func (c Client) ResolveTag(ctx context.Context, ref swarmnet.ImageRef, pull swarmnet.PullPolicy, before string,
) (*pb.ResolveImageResponse, error) {
	var found *pb.ImageCopies
	if conn, err := c.Dial(ctx); err == nil && pull != swarmnet.PullAlways {
		found, _ = pb.NewRelayClient(conn).FindImage(ctx, &pb.ObjectRef{Ref: ref.String()}) // older managers know none
	}
	was, _ := swarmnet.ParseImage(before)
	if was.Short() != ref.Short() {
		was.Digest = ""
	}
	return chooseVersion(found, pull, was.Digest, func() (*pb.ResolveImageResponse, error) {
		r, err := c.resolveImage(ctx, ref, pull, false)
		// If the registry fails, the node offers its copy. That may be much older than what the service runs.
		if before != "" && r.GetDigest() != "" && r.GetWarning() != "" {
			return nil, errors.New(cmp.Or(r.GetRegistryError(), r.GetWarning()))
		}
		return r, err
	})
}

// chooseVersion is ResolveTag for a service that has the digest running under the same tag, or none.
func chooseVersion(found *pb.ImageCopies, pull swarmnet.PullPolicy, running string,
	registry func() (*pb.ResolveImageResponse, error)) (*pb.ResolveImageResponse, error) {
	copies := slices.DeleteFunc(found.GetCopies(), func(c *pb.ImageCopy) bool { return c.GetLoaded() == nil })
	if len(copies) == 0 {
		return registry()
	}
	last, trusted, advances := copies[0], pull == swarmnet.PullNever, running == ""
	for _, c := range copies {
		if c.GetLoadedHere() && !slices.Equal(c.GetPlatforms(), last.GetPlatforms()) {
			return registry() // each architecture has its own image of that name
		}
		trusted, advances = trusted || c.GetLoadedHere() && c.GetManager(), advances || c.GetDigest() == running
	}
	if !trusted {
		r, err := registry()
		if err == nil && r.GetWarning() == "" {
			if r.GetDigest() != last.GetDigest() {
				r.Warning = fmt.Sprintf("the registry's version of %s is used, not the one that was loaded on %s: "+
					"--pull never chooses that", last.GetImage(), last.GetNodeName())
			}
			return r, nil
		}
		if !advances {
			return nil, fmt.Errorf("the registry does not offer %s, and the version on %s may be older "+
				"(--pull never chooses it)", last.GetImage(), last.GetNodeName())
		}
	}
	out := &pb.ResolveImageResponse{Digest: last.GetDigest(), Platforms: last.GetPlatforms()}
	if silent := found.GetSilent(); len(silent) > 0 {
		out.Warning = fmt.Sprintf("no answer from %.200s, which may have a newer version of %s",
			strings.Join(silent, ", "), last.GetImage())
		if !advances {
			return nil, errors.New(out.Warning)
		}
	}
	return out, nil
}
