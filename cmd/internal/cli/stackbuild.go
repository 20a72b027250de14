package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/docker/imagebuild"
	"github.com/swarmnet/swarmnet/client/docker/stack"
)

// stackPlanner compares a stack with the cluster, as stack.NewPlan does.
type stackPlanner func(stack.Builds) (*stack.Plan, error)

// buildStack builds and loads the images of a stack, if the flags ask for that. A dry run only lists them.
func (a *app) buildStack(ctx context.Context, s compose.Stack, f deployFlags, plan stackPlanner) (stack.Builds, error) {
	if !f.build {
		return stack.Builds{}, nil
	}
	nodes, err := a.ops().Nodes(ctx)
	if err != nil {
		return stack.Builds{}, err
	}
	builds, err := stack.PlanBuilds(s, nodes)
	switch {
	case err != nil:
		return builds, a.tellProblems(nil, err)
	case len(builds.Images) == 0:
		a.note("no service has the key build, so nothing is built")
		return builds, nil
	case f.dryRun:
		a.note("a dry run builds nothing, so it cannot show changes to the source")
		return builds, nil
	}
	if err := a.ops().CheckMayLoad(ctx); err != nil {
		return builds, err
	}
	if trial, err := plan(builds); err != nil { // a load moves tags, so it must not precede a refusal
		return builds, a.tellProblems(trial.Warnings, err)
	}
	builds.Digests, err = a.buildAndLoad(ctx, builds.Images, f)
	if err != nil && ctx.Err() != nil {
		err = exitError{errors.New("interrupted: no service is changed"), 130}
	}
	return builds, err
}

// buildAndLoad returns the digests of the images by their full names. It loads none unless all builds succeed.
func (a *app) buildAndLoad(ctx context.Context, images []imagebuild.Image, f deployFlags) (map[string]string, error) {
	archive, err := imagebuild.NewArchive()
	if err != nil {
		return nil, err
	}
	defer archive.Remove()
	if err := a.buildImages(ctx, images, archive, f); err != nil {
		return nil, err
	}
	path, digests, err := archive.Finish()
	if err != nil {
		return nil, err
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	for _, im := range images {
		fmt.Fprintf(a.stdout, "Built image: %s@%s\n", im.Name, digests[im.Name.Full()])
	}
	return digests, a.load(ctx, file, f.quiet)
}

func (a *app) buildImages(ctx context.Context, images []imagebuild.Image, to *imagebuild.Archive, f deployFlags) error {
	programs := imagebuild.Programs()
	if f.builder != "" {
		programs = []string{f.builder}
	}
	builder, err := imagebuild.FindOrUseNode(ctx, programs, a.note)
	if err != nil {
		return err
	}
	var withheld bytes.Buffer
	out := a.stderr
	if f.quiet {
		out = &withheld
	}
	if err := builder.Build(ctx, images, to, out); err != nil {
		fmt.Fprint(a.stderr, withheld.String())
		return fmt.Errorf("%w; the cluster is unchanged", err)
	}
	return nil
}
