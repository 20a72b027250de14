// Package project runs the user's own Docker Compose against one node. It serves Docker's API for that node on a
// private socket, refuses containers that would miss their data, and has the user's Docker do the builds, if there
// is one.
package project

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/client/docker/dockerapi"
	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Launcher runs one command of Compose.
type Launcher struct {
	Compose Compose
	// Client sends all requests for a daemon to the node, which Node describes.
	Client ops.Client
	Node   *pb.InfoResponse
	// Elsewhere is set if the node is not this machine.
	Elsewhere bool
	// NodeOmitted is set if the user has named no node, and may have forgotten it.
	NodeOmitted bool
	// Load loads an archive of images into the node.
	Load func(context.Context, io.Reader) error
	Note func(line string)

	Stdin          io.Reader
	Stdout, Stderr io.Writer

	buildNoted *sync.Once
}

// ExitStatus is the result of a Compose that has failed, and has said why.
type ExitStatus int

func (s ExitStatus) Error() string { return fmt.Sprint("Compose has exited with status ", int(s)) }

// Run returns when Compose has exited. The end of ctx does not stop it, because it handles signals itself.
func (l Launcher) Run(ctx context.Context, line Line) error {
	l.buildNoted = new(sync.Once)
	env, stop, err := l.serve()
	if err != nil {
		return fmt.Errorf("cannot open a socket for Compose: %w", err)
	}
	defer stop()
	if line.mayBuild() {
		switch err := l.prepare(ctx, line, env); {
		case errors.Is(err, errLeftToCompose):
		case err != nil || line.Verb == "build":
			return err
		default:
			line = line.withoutBuild()
		}
	}
	return l.run(ctx, env, line.words()...)
}

// serve serves Docker's API in a directory that only this user can enter. It returns the variables that lead there.
func (l Launcher) serve() (env []string, stop func(), err error) {
	dir, err := os.MkdirTemp("", "swarmnet-")
	if err != nil {
		return nil, nil, err
	}
	socket := filepath.Join(dir, "docker.sock")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return nil, nil, errors.Join(err, os.Remove(dir))
	}
	began := time.Now()
	host := func() dockerapi.Host {
		cpus := max(1, int(l.Node.GetCpus()))
		return dockerapi.Host{Arch: l.arch(), CPUs: cpus, Memory: l.Node.GetMemory(), Uptime: time.Since(began)}
	}
	options := dockerapi.Options{Host: host, OneNode: true, Admit: l.admit, RefuseUnusedImages: true}
	if !l.NodeOmitted {
		options.RelayedTo = l.Node.GetNodeId()
	}
	server := &http.Server{Handler: l.withNotes(dockerapi.Handler(l.Client, options))}
	go server.Serve(listener) //nolint:errcheck // it ends with stop
	stop = func() {
		server.Close()
		os.RemoveAll(dir)
	}
	return []string{
		"DOCKER_HOST=unix://" + socket, "DOCKER_CONTEXT=", "DOCKER_TLS=", "DOCKER_TLS_VERIFY=", "DOCKER_CERT_PATH=",
	}, stop, nil
}

func (l Launcher) arch() string { return cmp.Or(l.Node.GetArchitecture(), runtime.GOARCH) }

// run runs Compose on the user's terminal.
func (l Launcher) run(ctx context.Context, env []string, args ...string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	cmd := l.Compose.command(context.WithoutCancel(ctx), env, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = l.Stdin, l.Stdout, l.Stderr
	return runWithSignals(cmd)
}

// RunWithoutNode runs a command for which Line.NeedsNode is false.
func (l Launcher) RunWithoutNode(ctx context.Context, line Line) error {
	return l.run(ctx, []string{"DOCKER_HOST=unix://" + os.DevNull, "DOCKER_CONTEXT="}, line.words()...)
}
