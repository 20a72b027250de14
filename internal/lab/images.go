package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

// WhoamiImage is the image that a lab with containerd starts with. It runs `swarmnet whoami`.
const WhoamiImage = "localhost/whoami:1"

// WhoamiArchive returns WhoamiImage, made of the lab's swarmnet, in the format of `docker save`.
func (l *Lab) WhoamiArchive() ([]byte, error) {
	im, err := labimage.Whoami(l.rec.Binary)
	if err != nil {
		return nil, err
	}
	return im.Archive(WhoamiImage), nil
}

func (l *Lab) loadWhoami(ctx context.Context) error {
	archive, err := l.WhoamiArchive()
	if err == nil {
		_, err = l.Load(ctx, bytes.NewReader(archive))
	}
	return err
}

// Load loads an image archive on every node whose daemon runs, and returns the output of `image load`. The lab keeps
// the archive for nodes that are started or added later, because they cannot reach a registry.
func (l *Lab) Load(ctx context.Context, archive io.Reader) (string, error) {
	if !l.rec.Containerd {
		return "", fmt.Errorf("the lab %s runs no containers: take it down, and start it with `%s`",
			l.Name, CommandLine(l.Name, "up --containerd"))
	}
	nodes, err := l.Nodes()
	if err != nil {
		return "", err
	}
	nodes = slices.DeleteFunc(nodes, func(n NodeStatus) bool { return n.Daemon.PID == 0 })
	if len(nodes) == 0 {
		return "", errNoDaemon
	}
	file, err := os.Create(filepath.Join(l.dir, fmt.Sprintf("image-%d", time.Now().UnixNano())))
	if err != nil {
		return "", err
	}
	defer os.Remove(file.Name())
	_, err = io.Copy(file, archive)
	if err := errors.Join(err, file.Close()); err != nil {
		return "", err
	}
	var g errgroup.Group
	outputs := make([]string, len(nodes))
	for i, n := range nodes {
		g.Go(func() (err error) {
			outputs[i], err = l.loadOn(ctx, n.Name, file.Name())
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return "", err
	}
	// Only a valid archive gets the suffix that loadMissed looks for.
	return outputs[0], os.Rename(file.Name(), file.Name()+".tar")
}

// loadMissed loads the lab's archives that a node has not loaded yet, oldest first.
func (l *Lab) loadMissed(ctx context.Context, node string) error {
	archives, _ := filepath.Glob(filepath.Join(l.dir, "image-*.tar")) // the pattern is valid
	for _, archive := range archives {
		if _, err := os.Stat(loadedMark(archive, node)); err == nil {
			continue
		}
		if _, err := l.loadOn(ctx, node, archive); err != nil {
			return err
		}
	}
	return nil
}

func (l *Lab) loadOn(ctx context.Context, node, archive string) (string, error) {
	r, err := l.Run(ctx, node, "swarmnet", "image", "load", "-i", archive)
	if err != nil {
		return "", err
	}
	if r.Code != 0 {
		return "", fmt.Errorf("%s: %s", node, strings.TrimPrefix(strings.TrimSpace(r.Stderr), "Error: "))
	}
	return r.Stdout, os.WriteFile(loadedMark(archive, node), nil, 0o600)
}

// loadedMark returns the path of the file that records that a node has loaded an archive.
func loadedMark(archive, node string) string { return strings.TrimSuffix(archive, ".tar") + "." + node }
