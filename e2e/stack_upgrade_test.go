package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/version"
)

// Each service has a setting for which --compose has a rule.
const releasedComposeStack = `services:
  db: {image: app, volumes: ["./data:/data"], healthcheck: {test: "true", interval: 1s}, ` + quickRestarts + `}
  cache: {image: app, volumes: [/data], depends_on: [db], ` + quickRestarts + `}
  web: {image: app, volumes: ["uploads:/uploads"], expose: [80], deploy: {replicas: 2, labels: [swarmnet.per-node-volumes=true]}}
  logger: {image: app, volumes: ["./logs:/logs"], deploy: {replicas: 2}}
volumes: {uploads: {}}
`

// stacksOfRelease returns a manager and a worker that run a release.
func stacksOfRelease(t *testing.T, release string) stacks {
	nodes := []string{"n1", "n2"}
	config := lab.Config{Binary: binary, Managers: 1, Workers: 1, NoCluster: true}
	s := stacks{cluster: cluster{labtest.Up(t, config), t}}
	for _, node := range nodes {
		s.succeeds(s.StartVersion(t.Context(), node, release))
	}
	s.must("n1", "cluster", "init")
	token := strings.TrimSpace(s.must("n1", "cluster", "join-token", "-q", "worker"))
	s.must("n2", "cluster", "join", "--token", token, lab.Addr("n1").String())
	s.withImage(appArchive(t), nodes...)
	return s
}

// upgradeBoth upgrades the nodes of stacksOfRelease.
func (s stacks) upgradeBoth() {
	nodes := []string{"n1", "n2"}
	for _, node := range nodes {
		s.stopDaemon(node)
		s.succeeds(s.StartVersion(s.t.Context(), node, binary))
	}
	s.awaitOutput("n1", "swarmnet cluster info --format '{{.FeatureLevel}}'", fmt.Sprintf("^%d$", version.FeatureLevel))
	s.awaitContainerd(nodes...)
}

func TestContainersOfAComposeStackStayThroughAnUpgrade(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	release := releasedProgram(t, "SWARMNET_RELEASE")
	t.Parallel()
	s := stacksOfRelease(t, release).project(t, "shop", releasedComposeStack)
	s.run(0, strings.Replace(deployPlain, "swarmnet", release, 1)+"--compose shop")
	const tasks = "swarmnet stack ps -q shop | sort"
	before := s.run(0, tasks)

	s.upgradeBoth()
	for _, flag := range []string{"", "--compose "} {
		s.run(0, deployPlain+flag+"shop")
		if after := s.run(0, tasks); after != before {
			t.Fatalf("a deploy with the flags %q has changed the tasks:\n%s", flag, s.run(0, "swarmnet stack ps shop"))
		}
	}
}

func TestContainersOfAPlainStackStayWithTheirDataAfterAnUpgrade(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	release := releasedProgram(t, "SWARMNET_RELEASE")
	t.Parallel()
	s := stacksOfRelease(t, release).project(t, "shop", plainShop)
	s.sh("n2", "mkdir -p /run/shop/data")
	s.run(0, strings.Replace(deployShop, "swarmnet", release, 1))
	const tasks = "swarmnet stack ps -q shop | sort"
	before := s.run(0, tasks)

	s.upgradeBoth()
	s.run(0, deployShop)
	if after := s.run(0, tasks); after != before {
		t.Fatalf("the tasks have changed:\n%s", s.run(0, "swarmnet stack ps shop"))
	}
	s.run(0, "mkdir data; swarmnet node update --availability drain n2", "shop_db.1 waits for its data")
	s.soon("swarmnet service ps --no-trunc shop_db", "waits for its data on node n2")
}
