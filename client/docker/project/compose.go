package project

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
)

// Compose is the beginning of the command lines of an installed Compose.
type Compose []string

// Find returns Docker's plugin, or else the separate program. Version 1 does not count.
func Find(ctx context.Context) (Compose, error) {
	if runtime.GOOS == "windows" {
		return nil, errors.New("on Windows, run `docker compose` itself, with DOCKER_HOST=ssh://USER@NODE")
	}
	why := "Docker Compose is not installed"
	for _, c := range []Compose{{"docker", "compose"}, {"docker-compose"}} {
		out, err := c.command(ctx, nil, "version", "--short").Output()
		version := strings.TrimSpace(string(out))
		switch {
		case err != nil:
		case strings.HasPrefix(version, "1."):
			why = "Compose " + version + " is too old"
		default:
			return c, nil
		}
	}
	return nil, fmt.Errorf("%s: install version 2 or later, as the package docker-compose-plugin or as the single "+
		"file docker-compose from https://github.com/docker/compose/releases; it needs no Docker engine", why)
}

// command returns a command whose variables are the user's, overridden by env.
func (c Compose) command(ctx context.Context, env []string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, c[0], slices.Concat(c[1:], args)...)
	cmd.Env = append(os.Environ(), env...)
	return cmd
}

// Complete returns Compose's own completions for the last word of a line.
func (c Compose) Complete(ctx context.Context, line Line) (completions []string) {
	words := slices.Concat([]string{"__complete"}, c[1:], line.words())
	out, _ := c[:1].command(ctx, []string{"DOCKER_HOST=unix://" + os.DevNull}, words...).Output()
	for text := range strings.Lines(string(out)) {
		if !strings.HasPrefix(text, ":") { // the directive for the shell
			completions = append(completions, strings.TrimSpace(text))
		}
	}
	return completions
}
