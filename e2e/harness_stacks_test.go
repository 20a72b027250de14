package e2e

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// volume is a volume that a witness has written to.
type volume struct {
	node, dir string
	starts    int
}

// volume returns the volume of a slot. The test fails if the slot has had two writers, or has started on other data.
func (c cluster) volume(name string) volume {
	c.t.Helper()
	var journals []string
	labtest.Eventually(c.t, "a task to write to volume "+name, func() error {
		journals, _ = filepath.Glob(filepath.Join(c.Dir(), "n*/data/volumes", name, "journal"))
		if journals == nil {
			return fs.ErrNotExist
		}
		return nil
	})
	if len(journals) > 1 {
		c.t.Fatalf("the slot of volume %s has started on %d volumes: %v", name, len(journals), journals)
	}
	text, err := os.ReadFile(journals[0])
	if err != nil || strings.Contains(string(text), "second writer") {
		c.t.Fatalf("volume %s: %v\n%s", name, err, text)
	}
	node, _, _ := strings.Cut(strings.TrimPrefix(journals[0], c.Dir()+"/"), "/")
	return volume{node, filepath.Dir(journals[0]), strings.Count(string(text), "start\n")}
}

// checkedWhoami gets connections when it listens. Without a check it would after 1 s, too soon for an emulated machine.
const checkedWhoami = "--health-tcp 80 --health-start-period 1h -- swarmnet whoami"

// appArchive returns the image app, which serves all its files by HTTP. Its command get fetches a URL.
func appArchive(t *testing.T) string {
	files := append(busyboxLayer(t),
		labimage.File{Name: "index.html", Mode: 0o644, Data: []byte("app\n")},
		labimage.File{Name: "bin/serve", Mode: 0o755, Data: []byte("#!/bin/sh\nexec httpd -f -h /\n")},
		labimage.File{Name: "bin/get", Mode: 0o755, Data: []byte("#!/bin/sh\nexec wget -qO- http://$1\n")})
	config := map[string]any{
		"Env": []string{"PATH=/bin"}, "Cmd": []string{"serve"}, "StopSignal": "SIGKILL",
	}
	return imageArchive(t, "localhost/app:latest", labimage.New(config, files))
}

// composeLab returns three nodes with the image app.
func composeLab(t *testing.T) stacks {
	s := stacks{cluster: managerWithWorkers(t, 2)}
	s.withImage(appArchive(t), "n1", "n2", "n3")
	return s
}

// project returns a directory with a stack file that only n1 has, because each node has its own /run.
func (s stacks) project(t *testing.T, name, text string) stacks {
	s = s.with(t)
	s.file("compose.yml", strings.ReplaceAll(text, "image: app", "image: localhost/app"))
	s.run(0, "install -Dt /run/"+name+" compose.yml")
	s.home = "/run/" + name
	return s
}

// soon repeats a script until its output has a text.
func (s stacks) soon(script, want string) {
	s.t.Helper()
	s.scriptSays("n1", "cd "+s.home+"\n"+script, want)
}

// startsNoTask checks that a script leaves a stack's tasks as they are. Further pieces are as for run.
func (s stacks) startsNoTask(name, script string, pieces ...string) {
	s.t.Helper()
	before := s.run(0, "swarmnet stack ps -q "+name)
	s.run(0, script, append(pieces, "stack "+name+" is unchanged")...)
	if after := s.run(0, "swarmnet stack ps -q "+name); after != before {
		s.t.Errorf("a second deploy has changed the tasks:\n%s", s.run(0, "swarmnet stack ps "+name))
	}
}

const (
	// pinnedImage has a digest, so no registry is asked for one.
	pinnedImage = "localhost/x@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	// idleService has no task, so it converges without containerd.
	idleService = "{image: " + pinnedImage + ", deploy: {replicas: 0}}"
	// idle is the anchor of idleService.
	idle = "x-idle: &idle " + idleService + "\n"
)

// stacks runs commands on n1, in a directory for stack files.
type stacks struct {
	cluster
	home string
}

func (s stacks) with(t *testing.T) stacks { return stacks{cluster{s.Lab, t}, t.TempDir()} }

func (s stacks) file(name, text string) {
	s.t.Helper()
	s.succeeds(os.WriteFile(filepath.Join(s.home, name), []byte(text), 0o644))
}

// run runs a script, and returns all its output. That must have the pieces in their order, and none that begins with !.
func (s stacks) run(status int, text string, pieces ...string) string {
	s.t.Helper()
	out := s.mustScript(script{
		node: "n1", text: "exec 2>&1; cd " + s.home + "\n" + text, shell: "bash -ec", status: status,
	})
	rest := out
	for _, p := range pieces {
		var ok bool
		if unwanted, not := strings.CutPrefix(p, "!"); not {
			ok = !strings.Contains(out, unwanted)
		} else {
			_, rest, ok = strings.Cut(rest, p)
		}
		if !ok {
			s.t.Fatalf("%s: the output is not %q:\n%s", text, p, out)
		}
	}
	return out
}

// keeps checks that a script changes no object.
func (s stacks) keeps(status int, script string, pieces ...string) {
	s.t.Helper()
	const objects = `swarmnet network ls -q
		for noun in secret config; do swarmnet $noun ls -q | xargs -r swarmnet $noun inspect; done
		swarmnet service ls -q | xargs -r swarmnet service inspect --format '{{.ID}} {{.SpecVersion}}'`
	before := s.run(0, objects)
	s.run(status, script, pieces...)
	if after := s.run(0, objects); after != before {
		s.t.Errorf("%s has changed\n%s\nto\n%s", script, before, after)
	}
}
