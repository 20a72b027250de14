package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/cmd/internal/cli/specflags"
	"github.com/swarmnet/swarmnet/internal/storage/imagetags"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// resolveImage ties a given image to its current digest, unless the flags forbid it. before is the
// service's image so far.
func resolveImage(ctx context.Context, c ops.Client, f *specflags.Flags, t *model.TaskSpec, before string,
) (ops.Pin, error) {
	if f.ResolvesImage() {
		fix := "--no-resolve-image leaves it to the nodes"
		if ops.HasVersionOf(before, t.Image()) {
			fix = "leave out --image to keep the version that runs"
		}
		pin, err := c.PinTask(ctx, t, before)
		if err != nil {
			err = fmt.Errorf("%s (%s)", explain(err), fix)
		}
		return pin, err
	}
	if t.Image() == before {
		return ops.Pin{Source: ops.Unchanged}, nil
	}
	t.Placement.Platforms = nil
	return ops.Pin{}, nil
}

// noteImage says which digest a service has got, and from where.
func (a *app) noteImage(spec *pb.ServiceSpec, pin ops.Pin, quiet bool) {
	if pin.Warning != "" {
		a.note(pin.Warning)
	}
	image := spec.GetTask().GetContainer().GetImage()
	typedByUser := pin.Source == "" && strings.Contains(image, "@")
	if image != "" && !typedByUser && !quiet {
		a.note(imagetags.Describe(image, pin.Source))
	}
}
