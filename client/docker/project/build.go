package project

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"

	"github.com/swarmnet/swarmnet/client/docker/imagebuild"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// composeModel has the parts of `compose config` that decide on builds.
type composeModel struct {
	Name     string
	Services map[string]struct {
		Image      string
		Build      *struct{}
		PullPolicy string `json:"pull_policy"`
	}
}

// build is a service with the key build.
type build struct {
	service string
	image   model.ImageRef
	always  bool // by its pull_policy
	mayPull bool // Compose tries the registry first
}

// errLeftToCompose means that Compose gets the user's line unchanged. It then builds on the node, or reports the fault.
var errLeftToCompose = errors.New("the builds are left to Compose")

// prepare gives the node the images that a command would build. env leads to the node.
func (l Launcher) prepare(ctx context.Context, line Line, env []string) error {
	switch {
	case line.readsStream() && line.asksForBuild():
		if _, err := l.findDocker(ctx); err != nil {
			return err
		}
		return errors.New("a build reads the files twice, so they cannot come from a pipe: save them first")
	case line.readsStream():
		return nil
	}
	m, err := l.readModel(ctx, line, env)
	if err != nil {
		return err
	}
	if line.Verb != "build" { // Compose would stumble over the stack's network before it creates a container
		if err := l.checkNoStack(ctx, m.Name); err != nil || line.has("--no-build") {
			return err
		}
	}
	builds, err := m.builds(line)
	if err == nil && !line.asksForBuild() {
		builds, err = l.due(ctx, line, env, builds)
	}
	if err != nil {
		return err
	}
	if len(builds) > 0 {
		return l.buildAndLoad(ctx, line, builds)
	}
	if line.Verb == "build" {
		l.Note("no service has the key build, so nothing is built")
	}
	return nil
}

// readModel returns the services that a command names, with their dependencies.
func (l Launcher) readModel(ctx context.Context, line Line, env []string) (m composeModel, err error) {
	_, services := line.parse()
	// Unlike other commands, config reads the env_file of every service. Older versions lack the flag against that.
	for _, flags := range [][]string{{"--format=json", "--no-env-resolution"}, {"--format=json"}} {
		out, err := l.Compose.command(ctx, env, line.with("config", append(flags, services...)...)...).Output()
		if err == nil && json.Unmarshal(out, &m) == nil {
			return m, nil
		}
	}
	return m, errLeftToCompose
}

// builds returns the services that a command may build.
func (m composeModel) builds(line Line) (out []build, _ error) {
	_, named := line.parse()
	onlyNamed := line.has("--no-deps") || (line.Verb == "build" && !line.has("--with-dependencies"))
	separator := "-"
	if old, _ := strconv.ParseBool(os.Getenv("COMPOSE_COMPATIBILITY")); old || line.has("--compatibility") {
		separator = "_"
	}
	for _, name := range slices.Sorted(maps.Keys(m.Services)) {
		s := m.Services[name]
		leftOut := onlyNamed && named != nil && !slices.Contains(named, name)
		if s.Build == nil || leftOut {
			continue
		}
		image, err := model.ParseImage(cmp.Or(s.Image, m.Name+separator+name))
		if err != nil {
			return nil, fmt.Errorf("service %s: %w", name, err)
		}
		out = append(out, build{name, image, s.PullPolicy == "build", s.Image != "" && s.PullPolicy != "never"})
	}
	return out, nil
}

// due returns the builds that Compose does without being asked.
func (l Launcher) due(ctx context.Context, line Line, env []string, builds []build) (out []build, _ error) {
	for _, b := range builds {
		has, err := l.hasImage(ctx, b.image)
		if err == nil && !has && b.mayPull && !b.always {
			_ = l.Compose.command(ctx, env, line.with("pull", b.service)...).Run() // otherwise it is built
			has, err = l.hasImage(ctx, b.image)
		}
		if err != nil {
			return nil, err
		}
		if b.always || !has {
			out = append(out, b)
		}
	}
	return out, nil
}

func (l Launcher) hasImage(ctx context.Context, ref model.ImageRef) (bool, error) {
	conn, err := l.Client.Dial(ctx)
	if err != nil {
		return false, err
	}
	list, err := pb.NewImagesClient(conn).ListImages(ctx, &pb.ListImagesRequest{Name: ref.Short()})
	return slices.ContainsFunc(list.GetImages(), func(m *pb.Image) bool {
		return m.GetRepository() == ref.Repository() && m.GetTag() == ref.Tag
	}), err
}

// findDocker returns the user's own Docker, or errLeftToCompose.
func (l Launcher) findDocker(ctx context.Context) (imagebuild.Builder, error) {
	builder, err := imagebuild.Find(ctx, []string{"docker"}, l.Note)
	if none, ok := errors.AsType[imagebuild.NoEngineError](err); ok && ctx.Err() == nil {
		l.noteBuild(", because " + none.Reasons)
		return builder, errLeftToCompose
	}
	return builder, err
}

// buildAndLoad lets Compose build on the user's own Docker. It loads no image unless all builds succeed.
func (l Launcher) buildAndLoad(ctx context.Context, line Line, builds []build) error {
	if err := l.Client.CheckMayLoad(ctx); err != nil {
		return err
	}
	builder, err := l.findDocker(ctx)
	if err != nil {
		return err
	}
	args := line.words()
	if line.Verb != "build" {
		args = line.with("build", ordered.Map(builds, func(b build) string { return b.service })...)
		l.Stdin, l.Stdout = nil, l.Stderr // they belong to the container of `run`
	}
	platform := "linux/" + l.arch()
	if err := l.run(ctx, append(builder.Env(), "DOCKER_DEFAULT_PLATFORM="+platform), args...); err != nil {
		return err
	}
	archive, err := imagebuild.NewArchive()
	if err != nil {
		return err
	}
	defer archive.Remove()
	saved := map[model.ImageRef]bool{}
	for _, b := range builds {
		if saved[b.image] {
			continue
		}
		saved[b.image] = true
		if err := builder.Save(ctx, b.image, platform, archive); err != nil {
			return fmt.Errorf("service %s: %w", b.service, err)
		}
	}
	path, _, err := archive.Finish()
	if err != nil {
		return err
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return l.Load(ctx, file)
}
