package cli

import (
	"context"

	"github.com/swarmnet/swarmnet/model"
)

// noteClashes prints a note for each clash. Errors are ignored, because the command itself has succeeded.
func (a *app) noteClashes(ctx context.Context, networks ...model.Network) {
	found, err := a.ops().Clashes(ctx, networks...)
	if err != nil {
		return
	}
	for _, c := range found {
		a.note(c.Note())
	}
}

// noteNewNetwork prints the clashes of an overlay that has just been created with subnets of the user's choice.
func (a *app) noteNewNetwork(ctx context.Context, s model.NetworkSpec) {
	if s.Driver != model.DriverOverlay || len(s.IPAM) == 0 {
		return
	}
	made := model.Network{Spec: s} // its subnets are allocated a moment later
	for _, c := range s.IPAM {
		made.Subnets = append(made.Subnets, model.Subnet{Prefix: c.Subnet})
	}
	a.noteClashes(ctx, made)
}
