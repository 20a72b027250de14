package cli

import (
	"context"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/local"
)

// freeServiceName returns a generated name that no service has.
func (a *app) freeServiceName(ctx context.Context) (string, error) {
	services, err := a.services(ctx)
	taken := map[string]bool{}
	for _, s := range services {
		taken[s.Spec.Name] = true
	}
	return local.FreeName(swarmnet.NewID(), taken), err
}
