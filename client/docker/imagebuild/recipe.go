// Package imagebuild has the user's own docker or podman build images, and collects them in one archive.
package imagebuild

import (
	"encoding/csv"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// Image is an image to build.
type Image struct {
	Recipe
	Name      model.ImageRef // without a digest
	Platforms []string       // as OS/ARCHITECTURE[/VARIANT]
}

// Recipe has the inputs of a build. Its paths are absolute, except for the Dockerfile of a remote context.
type Recipe struct {
	Context    string   // a folder or a URL
	Dockerfile string   // empty: the builder's default
	Inline     string   // the text of the Dockerfile
	Flags      []string // as --NAME or --NAME=VALUE
	Secrets    []Secret
}

// Secret is a file or a value that RUN instructions can mount.
type Secret struct{ ID, File, Value string }

// IsRemote reports whether the builder fetches a context by itself.
func IsRemote(context string) bool {
	return strings.Contains(context, "://") || strings.HasPrefix(context, "git@")
}

// Check returns an error if a local input is missing.
func (r Recipe) Check() error {
	var paths []string
	if !IsRemote(r.Context) {
		paths = append(paths, r.Context, r.Dockerfile)
	}
	for _, s := range r.Secrets {
		paths = append(paths, s.File)
	}
	for _, path := range paths {
		if _, err := os.Stat(path); path != "" && os.IsNotExist(err) {
			return fmt.Errorf("%s does not exist", path)
		}
	}
	return nil
}

// arguments returns the last arguments of the build command, and its additional variables. Secret values are in the
// variables, because other users can see arguments.
func (r Recipe) arguments() (args, env []string) {
	args = slices.Clone(r.Flags)
	switch {
	case r.Inline != "":
		args = append(args, "--file=-")
	case r.Dockerfile != "":
		args = append(args, "--file="+r.Dockerfile)
	}
	for i, s := range r.Secrets {
		source := "src=" + s.File
		if s.File == "" {
			variable := fmt.Sprint("SWARMNET_BUILD_SECRET_", i)
			source = "env=" + variable
			env = append(env, variable+"="+s.Value)
		}
		args = append(args, "--secret="+csvLine("id="+s.ID, source))
	}
	usesSSH := slices.ContainsFunc(r.Flags, func(flag string) bool { return strings.HasPrefix(flag, "--ssh=") })
	if usesSSH || len(r.Secrets) > 0 { // before Docker 23, the default builder has neither
		env = append(env, "DOCKER_BUILDKIT=1")
	}
	return append(args, r.Context), env
}

func csvLine(fields ...string) string {
	var line strings.Builder
	_ = csv.NewWriter(&line).WriteAll([][]string{fields}) // a strings.Builder cannot fail
	return strings.TrimSuffix(line.String(), "\n")
}
