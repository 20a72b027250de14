package demo

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

const containerPort = 8090

// stackFile publishes containerPort.
const stackFile = `services:
  web:
    image: ` + lab.WhoamiImage + `
    pull_policy: never
    ports: ["8090:80"]
    configs: [greeting]
    deploy:
      replicas: 3
configs:
  greeting:
    content: hello
`

func (t *tour) containers(ctx context.Context) error {
	err := lab.CanRunContainerd()
	var archive string
	if err == nil {
		archive, err = t.makeImage()
	}
	if err != nil {
		t.say("This part is left out: " + err.Error() + ".")
		return nil
	}
	t.say("containerd starts on n1 and n2. They load an image of this program, so no registry is asked.")
	if err := t.loadImage(ctx, archive, "n1", "n2"); err != nil {
		return err
	}
	if err := t.deployStack(ctx); err != nil {
		return err
	}
	ask := func() ([]probe.Reply, error) { return t.ask(ctx, 60, t.url("n3", containerPort)) }
	if err := untilAll(ask); err != nil {
		return err
	}
	replies, err := ask()
	s := count(replies)
	t.check(s.failed == 0 && len(s.tasks) == 3,
		"60 requests to n3, which has no containerd, reached %d containers on %s%s",
		len(s.tasks), spread(s.nodes), s.firstErr)
	t.check(s.clients[t.lab.Addr(lab.Outside).String()] == 60, "they saw the client's own address: %s", spread(s.clients))
	return err
}

func (t *tour) deployStack(ctx context.Context) error {
	file, text := filepath.Join(t.lab.Dir(), "shop.yml"), stackFile
	if t.ipv6 {
		text += "networks:\n  default:\n    enable_ipv6: true\n"
	}
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		return err
	}
	fmt.Fprintf(t.w, "\n$ cat %s\n%s", file, text)
	deploy := []string{"stack", "deploy", "-q", "--verify", "0", "-c", file, "shop"}
	for _, args := range [][]string{deploy, {"stack", "ps", "shop"}} {
		if _, err := t.show(ctx, "n1", args...); err != nil {
			return err
		}
	}
	version := func() (string, error) {
		return t.lab.Swarmnet(ctx, "n1", "service", "inspect", "--format", "{{.SpecVersion}}", "shop_web")
	}
	before, err := version()
	if err != nil {
		return err
	}
	if _, err := t.show(ctx, "n1", deploy...); err != nil {
		return err
	}
	after, err := version()
	t.check(after == before, "a second deploy changed nothing: shop_web still has version %s", before)
	return err
}

// makeImage returns the path of an archive with an image of this program.
func (t *tour) makeImage() (string, error) {
	content, err := t.lab.WhoamiArchive()
	if err != nil {
		return "", err
	}
	archive := filepath.Join(t.lab.Dir(), "whoami.tar")
	return archive, os.WriteFile(archive, content, 0o644)
}

func (t *tour) loadImage(ctx context.Context, archive string, nodes ...string) error {
	for _, n := range nodes {
		if err := t.lab.StartContainerd(ctx, n); err != nil {
			return err
		}
		if _, err := t.show(ctx, n, "image", "load", "-i", archive); err != nil {
			return err
		}
	}
	return t.lab.WaitContainerd(ctx, nodes...)
}
