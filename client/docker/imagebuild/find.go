package imagebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

const (
	// answerTimeout limits the commands that neither build nor save.
	answerTimeout = time.Minute
	// stopTimeout is the time in which an interrupted builder may clean up.
	stopTimeout = 10 * time.Second
)

var errSwarmnet = errors.New("connects to swarmnet")

// Programs returns the possible builders, the preferred one first.
func Programs() []string { return []string{"docker", "podman"} }

// Builder is a docker or podman whose engine answers.
type Builder struct {
	program string
	env     []string // overrides the user's
	flags   []string // of each build
	onNode  bool     // the engine is a node of swarmnet
}

// NoEngineError says why none of some programs has an engine of its own.
type NoEngineError struct {
	Reasons  string
	programs []string
	toNode   string // the program that connects to swarmnet, if any
}

func (e NoEngineError) Error() string {
	return fmt.Sprintf("a build needs a working %s: %s", strings.Join(e.programs, " or "), e.Reasons)
}

// FindOrUseNode is Find, but as a last resort buildx builds on the node to which docker already connects.
func FindOrUseNode(ctx context.Context, programs []string, note func(string)) (Builder, error) {
	b, err := Find(ctx, programs, note)
	none, _ := errors.AsType[NoEngineError](err)
	if none.toNode == "" {
		return b, err
	}
	b = Builder{program: none.toNode, flags: []string{"--load"}, onNode: true}
	if _, err := b.ask(ctx, "buildx", "version"); err != nil {
		return Builder{}, fmt.Errorf("%w; with Docker's buildx plugin, the node would build", none)
	}
	note("building with buildx on the node to which " + b.program + " connects, because no other engine answers")
	return b, nil
}

// Find returns the first of some programs that can build. note gets the reason if that is not the user's usual engine.
func Find(ctx context.Context, programs []string, note func(string)) (Builder, error) {
	var reasons []string
	skipped, toNode := false, ""
	for _, program := range programs {
		b := Builder{program: program}
		err := b.probe(ctx)
		if errors.Is(err, errSwarmnet) {
			toNode = program
			b.env = []string{"DOCKER_HOST=", "DOCKER_TLS=", "DOCKER_TLS_VERIFY=", "DOCKER_CONTEXT=default"}
			if b.probe(ctx) == nil {
				note(fmt.Sprintf("%s %v: using its default context instead", program, err))
				return b, nil
			}
		}
		if err == nil {
			if skipped {
				note(fmt.Sprintf("using %s, because %s", program, strings.Join(reasons, "; ")))
			}
			return b, nil
		}
		if errors.Is(err, exec.ErrNotFound) {
			reasons = append(reasons, program+" is not installed")
			continue
		}
		skipped = true
		reasons = append(reasons, program+" "+err.Error())
	}
	return Builder{}, NoEngineError{Reasons: strings.Join(reasons, "; "), programs: programs, toNode: toNode}
}

// probe checks the engine, and sets the flags that it needs.
func (b *Builder) probe(ctx context.Context) error {
	version, err := b.ask(ctx, "version")
	if err != nil {
		return fmt.Errorf("fails: %w", err)
	}
	if strings.Contains(version, "Server: swarmnet") {
		return errSwarmnet
	}
	// Without --load, some drivers of buildx keep the image to themselves. Older builders refuse the flag.
	if help, _ := b.ask(ctx, "build", "--help"); slices.Contains(strings.Fields(help), "--load") {
		b.flags = []string{"--load"}
	}
	return nil
}

// ask returns the output of a short command.
func (b Builder) ask(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	var complaint strings.Builder
	cmd := b.command(ctx, args...)
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	return string(out), cmp.Or(ctx.Err(), reason(err, complaint.String()))
}

// reason replaces the error of a command by the last line of its error output, if it has any.
func reason(err error, output string) error {
	output = strings.TrimSpace(output)
	if err == nil || output == "" {
		return err
	}
	return errors.New(output[strings.LastIndexByte(output, '\n')+1:])
}

func (b Builder) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, b.program, args...)
	// Podman's default format drops HEALTHCHECK. A variable also reaches a podman that is installed as docker.
	cmd.Env = slices.Concat([]string{"BUILDAH_FORMAT=docker"}, os.Environ(), b.env)
	cmd.WaitDelay = stopTimeout
	cmd.Cancel = func() error {
		if cmd.Process.Signal(os.Interrupt) != nil { // Windows has no such signal
			return cmd.Process.Kill()
		}
		return nil
	}
	return cmd
}
