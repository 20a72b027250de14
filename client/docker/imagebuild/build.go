package imagebuild

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// Build adds images to an archive, in their order. out gets the progress and the builder's own output.
//
// It builds one platform at a time, because most engines keep only one under a name. So an image can also be based on
// an earlier one.
func (b Builder) Build(ctx context.Context, images []Image, to *Archive, out io.Writer) error {
	for _, platform := range platformsOf(images) {
		for _, im := range images {
			if !slices.Contains(im.Platforms, platform) {
				continue
			}
			fmt.Fprintf(out, "Building %s for %s with %s\n", im.Name, platform, b.program)
			if err := b.buildOne(ctx, im, platform, to, out); err != nil {
				return fmt.Errorf("cannot build %s for %s: %w", im.Name, platform, err)
			}
		}
	}
	return nil
}

// platformsOf returns all platforms. This machine's is the last, so that the engine is left with images that it runs.
func platformsOf(images []Image) (all []string) {
	for _, im := range images {
		all = append(all, im.Platforms...)
	}
	slices.Sort(all)
	all = slices.Compact(all)
	const native = "linux/" + runtime.GOARCH
	if i := slices.Index(all, native); i >= 0 {
		all = append(slices.Delete(all, i, i+1), native)
	}
	return all
}

func (b Builder) buildOne(ctx context.Context, im Image, platform string, to *Archive, out io.Writer) error {
	// The image is saved by a unique name, because a concurrent build may take its real one.
	unique := "localhost/swarmnet-build:" + strings.ToLower(rand.Text())
	first := []string{"build", "--platform=" + platform}
	if !b.onNode { // there the real name would take effect in the cluster before all builds have succeeded
		first = append(first, "--tag="+im.Name.Full())
	}
	first = append(first, "--tag="+unique)
	last, env := im.arguments()
	cmd := b.command(ctx, slices.Concat(first, b.flags, last)...)
	cmd.Env = append(cmd.Env, env...)
	cmd.Stdin = strings.NewReader(im.Inline)
	cmd.Stdout = out
	cmd.Stderr = out
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s build: %w", b.program, err)
	}
	err := b.save(ctx, unique, func(saved io.Reader) error { return to.add(im.Name, platform, saved) })
	_, _ = b.ask(context.WithoutCancel(ctx), "rmi", unique) // at worst, a name is left over
	return err
}

// Env returns the variables with which another program reaches the builder's engine. They override the user's.
func (b Builder) Env() []string { return b.env }

// Save adds an image that the engine already has to an archive.
func (b Builder) Save(ctx context.Context, name model.ImageRef, platform string, to *Archive) error {
	return b.save(ctx, name.Full(), func(saved io.Reader) error { return to.add(name, platform, saved) })
}

// save passes the engine's archive of an image to read.
func (b Builder) save(ctx context.Context, name string, read func(io.Reader) error) error {
	var complaint strings.Builder
	cmd := b.command(ctx, "save", name)
	cmd.Stderr = &complaint
	saved, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	readErr := read(saved)
	_, _ = io.Copy(io.Discard, saved) // otherwise the command would not exit
	if err := reason(cmd.Wait(), complaint.String()); err != nil {
		return fmt.Errorf("%s save: %w", b.program, err)
	}
	return readErr
}
