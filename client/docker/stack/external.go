package stack

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/internal/util/spelling"
)

// reportPatience is how long a deploy waits for a node to report a volume that was just created.
const reportPatience = 2 * time.Second

// checkExternalVolumes refuses external volumes that no node has, because they would start empty.
func (p *Plan) checkExternalVolumes(ctx context.Context) error {
	absent := only(slices.Sorted(maps.Keys(p.stack.ExternalVolumes)), func(name string) bool {
		return !strings.Contains(name, "{{")
	})
	var known []string
	for began := time.Now(); len(absent) > 0; {
		copies, err := clusterVolumes(ctx, p.client)
		if err != nil {
			return err
		}
		known = ordered.Map(copies, nameOf)
		absent = only(absent, func(name string) bool { return !slices.Contains(known, name) })
		if len(absent) == 0 || time.Since(began) > reportPatience || !wake.Sleep(ctx, pollPeriod) {
			break
		}
	}
	slices.Sort(known)
	known = slices.Compact(known)
	for _, name := range absent {
		p.refuse(p.stack.ExternalVolumes[name], "the external volume %s does not exist: `swarmnet volume create %[1]s` "+
			"makes it%s", name, spelling.Hint(name, known))
	}
	return nil
}
