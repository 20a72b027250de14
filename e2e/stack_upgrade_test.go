package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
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

// releasedPlainStack has each kind of mount for which the release has held a service, or has added constraints.
const releasedPlainStack = `services:
  db: {image: app, volumes: ["./data:/data"], ` + quickRestarts + `}
  files: {image: app, volumes: ["/run/srv/uploads:/data"], ` + quickRestarts + `}
  named: {image: app, volumes: ["rows:/data"], ` + quickRestarts + `}
  store: {image: localhost/volume, ` + quickRestarts + `}
  cache: {image: localhost/volume, ` + quickRestarts + `}
  logger: {image: app, volumes: ["./logs:/var/log/app"], ` + quickRestarts + `}
  web: {image: app, volumes: ["./conf:/conf:ro"], ` + quickRestarts + `}
  agent: {image: app, volumes: ["./conf:/conf:ro"], dns: 127.0.0.1, deploy: {mode: global, update_config: {monitor: 100ms}}}
  migrate:
    image: app
    command: [sh, -c, "echo ran >>/data/runs"]
    volumes: ["./data:/data"]
    dns: 127.0.0.1
    deploy: {mode: replicated-job}
volumes: {rows: {}}
`

// Three managers keep the level at that of the release until the last one is upgraded. All replicas begin on n3.
func TestContainersOfAPlainStackStayWithTheirDataAfterAnUpgrade(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	release := releasedProgram(t, "SWARMNET_RELEASE")
	t.Parallel()
	s := stacks{cluster: cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 3, NoCluster: true}), t}}
	for _, node := range threeNodes {
		s.mountDisk(node)
		s.succeeds(s.StartVersion(t.Context(), node, release))
	}
	s.must("n1", "cluster", "init", "--node-down-after", "10m") // a daemon may restart slowly on a busy machine
	token := strings.TrimSpace(s.must("n1", "cluster", "join-token", "-q", "manager"))
	for _, node := range threeNodes[1:] {
		s.must(node, "cluster", "join", "--token", token, lab.Addr("n1").String())
	}
	app, withVolume := appArchive(t), volumeArchive(t)
	s.withImage(app, threeNodes...)
	for _, node := range threeNodes {
		s.must(node, "image", "load", "-i", withVolume)
	}
	s = s.project(t, "srv/shop", releasedPlainStack)
	const folders = "cd /run/srv; mkdir -p uploads shop/conf; cd shop; echo settings >conf/f; "
	s.sh("n2", folders)
	s.sh("n3", folders+"mkdir data logs; echo orders | tee data/f ../uploads/f logs/f")
	s.startOn("n3", strings.Replace(deployShop, "swarmnet", release, 1))
	s.awaitRunning("shop_agent", 2)
	s.run(0, `swarmnet exec shop_cache.1 sh -c 'echo keys >/data/dump.rdb'
		for name in store named; do swarmnet exec shop_$name.1 sh -c 'echo orders >/data/f'; done`)
	const constraints = "swarmnet service inspect --format '{{.Spec.Task.Placement.Constraints}}' "
	s.run(0, constraints+"shop_db shop_logger shop_web shop_agent", "node.id==", "node.id==", "node.id!=", "node.id!=")

	const inventory = "swarmnet ps -q | sort; swarmnet volume ls -q"
	snapshot := func() (all []string) {
		for _, node := range threeNodes {
			all = append(all, s.sh(node, inventory))
		}
		return append(all, s.run(0, "swarmnet stack ps -q shop | sort"), s.sh("n3", "cat /run/srv/shop/data/runs"))
	}
	before := snapshot()
	isUntouched := func(after string) {
		t.Helper()
		if now := snapshot(); !slices.Equal(now, before) {
			t.Fatalf("after %s, the containers, volumes, tasks and runs are\n%q\ninstead of\n%q\n%s",
				after, now, before, s.run(0, "swarmnet stack ps --no-trunc shop"))
		}
	}
	for i, node := range []string{"n3", "n1", "n2"} {
		s.stopDaemon(node)
		s.succeeds(s.StartVersion(t.Context(), node, binary))
		s.awaitOutput("n1", "swarmnet node inspect --format '{{.Status.State}} {{.Description.FeatureLevel}}' "+node,
			fmt.Sprintf("(?i)^ready %d$", version.FeatureLevel))
		level := version.FeatureLevel - 1
		if i == len(threeNodes)-1 {
			level++
		}
		s.awaitOutput("n1", "swarmnet cluster info --format '{{.FeatureLevel}}'", fmt.Sprintf("^%d$", level))
		s.awaitOutput("n1", "swarmnet node ls --format '{{.Status}}'", "^Ready\\sReady\\sReady$")
		s.awaitContainerd(threeNodes...)
		isUntouched("the upgrade of " + node)
		if i == len(threeNodes)-1 {
			s.run(0, constraints+"$(swarmnet service ls -q)", "!node.id")
			s.awaitOutput("n1", "swarmnet service holds --format '{{.Service}}:{{.Node}}:{{.Path}}' | sort | xargs",
				"^shop_db:n3:/data shop_files:n3:/data shop_named:n3:/data shop_store:n3:/data$")
		}
		s.run(0, deployShop)
		isUntouched("a deploy with " + node + " upgraded")
	}
	s.run(0, constraints+"$(swarmnet service ls -q)", "!node.id")

	t.Log("an unrelated node changes nothing")
	added, err := s.Add(t.Context(), false)
	s.succeeds(err)
	s.withImage(app, added)
	s.must(added, "image", "load", "-i", withVolume)
	s.startsNoTask("shop", deployShop)
	isUntouched("a node has joined")

	t.Log("only the services without data fail over")
	s.run(0, "swarmnet cluster update --node-down-after 4s")
	s.succeeds(s.Kill("n3"))
	s.awaitNode("n3", "down")
	s.reads("shop_web", "/conf/f", "settings")
	s.reads("shop_cache", "/index.html", "app")
	s.soon("swarmnet exec shop_logger.1 sh -c 'echo line >/var/log/app/f' && echo written", "written")
	held := []string{"shop_db", "shop_files", "shop_named", "shop_store"}
	for _, service := range held {
		s.soon("swarmnet service ps --no-trunc "+service, "waits for its data on node n3")
	}
	s.bootWithDisk("n3")
	for _, service := range held {
		s.reads(service, "/data/f", "orders")
	}
	if runs := s.sh("n3", "cat /run/srv/shop/data/runs"); runs != "ran" {
		t.Errorf("the job has written %q", runs)
	}
}

// volumeArchive returns the image localhost/volume, which has VOLUME /data and serves all its files by HTTP.
func volumeArchive(t *testing.T) string {
	config := map[string]any{
		"Env": []string{"PATH=/bin"}, "Cmd": []string{"httpd", "-f", "-h", "/"}, "StopSignal": "SIGKILL",
		"Volumes": setOf("/data"),
	}
	page := []labimage.File{{Name: "index.html", Mode: 0o644, Data: []byte("app\n")}}
	return imageArchive(t, "localhost/volume:latest", labimage.New(config, busyboxLayer(t), page))
}
