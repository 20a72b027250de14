package stack

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/spelling"
)

// reportPatience is how long a deploy waits for a node to report a volume that was just created.
const reportPatience = 2 * time.Second

// checkExternalVolumes reports external volumes that no node has. Compose refuses them, while Swarm creates them.
func (p *Plan) checkExternalVolumes(ctx context.Context) error {
	absent := only(slices.Sorted(maps.Keys(p.stack.ExternalVolumes)), func(name string) bool {
		return !strings.Contains(name, "{{")
	})
	var known []string
	for began := time.Now(); len(absent) > 0; {
		v, err := takeSurvey(ctx, p.client, nil)
		if err != nil || !v.hasLevel(swarmnet.VolumeLevel) { // older nodes do not report their volumes
			return err
		}
		for at := range v.volumes {
			known = append(known, at.name)
		}
		absent = only(absent, func(name string) bool { return !slices.Contains(known, name) })
		if len(absent) == 0 || time.Since(began) > reportPatience || !wake.Sleep(ctx, pollPeriod) {
			break
		}
	}
	slices.Sort(known)
	known = slices.Compact(known)
	for _, name := range absent {
		at := p.stack.ExternalVolumes[name]
		hint := spelling.Hint(name, known)
		if p.stack.Compose {
			p.refuse(at, "the external volume %s does not exist: `swarmnet volume create %[1]s` makes it%s", name, hint)
		} else {
			p.warn(at, "the external volume %s does not exist, so it starts empty%s", name, hint)
		}
	}
	return nil
}
