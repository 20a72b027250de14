package e2e

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/testing/inside"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
)

// upBesideLaterDocker returns a host that runs swarmnet and Docker 28, with the same containerd and runc.
func upBesideLaterDocker(t *testing.T) engineLab {
	t.Helper()
	needContainers(t, "docker", latestDockerd)
	t.Parallel()
	c := engineLab{hosts(t, 1)}
	c.useLatestEngines("n1")
	c.startContainerd("n1")
	c.startDockerWith("n1", "")
	t.Log("Docker", c.do("n1", "docker version -f '{{.Server.Version}}'"))
	return c
}

func TestContainersFindWhatTheyFindInDocker(t *testing.T) {
	slowContainers(t)
	c := upBesideLaterDocker(t)
	c.initBothClusters()
	c.write("n1", "inside.tar", string(inside.Archive(t)))
	c.do("n1", "docker load -i inside.tar")
	c.until("n1", "swarmnet load -i inside.tar")
	c.awaitContainerd("n1")
	docker := func(script string) string { return c.do("n1", script) }
	ours := func(script string) string { return c.do("n1", dockerAPI+script) }
	inside.Compare(t, docker, ours, rand.New(rand.NewPCG(seeds.First(t), 0)), 18)
}

// The LAN's name server is slow, and a public one after it knows no private name.
func TestContainersResolveLikeDocker(t *testing.T) {
	slowContainers(t)
	c := upBesideLaterDocker(t)
	c.nameserver(lab.Outside, "--delay", "300ms", "nas.lan=192.0.2.9")
	c.nameserver("n1")
	c.do("n1", "docker load -i "+whoamiArchive(t))
	c.until("n1", "swarmnet load -i "+whoamiArchive(t))
	run := fmt.Sprintf("docker run --rm --network own --dns %s --dns %s %s swarmnet probe ",
		lab.Addr(lab.Outside), lab.Addr("n1"), whoamiImage)
	for name, engine := range map[string]string{"Docker": "", "swarmnet": dockerAPI} {
		c.do("n1", engine+"docker network create own; "+run+"dns nas.lan", "192.0.2.9")
		c.do("n1", engine+run+"storm --quiet 3s --count 200 example", `{"NXDOMAIN":200}`)
		t.Log(name, "answers 3,000 queries:", c.do("n1", engine+run+"storm --quiet 5s --count 3000 test"))
	}
}
