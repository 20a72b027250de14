package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"
)

// getFromMesh defines a command that fetches PORT/PATH through n3.
const getFromMesh = "get() { timeout 5 busybox wget -qO- 192.0.2.3:$1; }; "

// Each file has the situation of an application's Compose file, with a stand-in for its images. Health checks test the
// services from within. Comments have the other steps:
//
//	#$ prepares the directory    #! the only error of the deploy    #+ follows its advice
//	#> output of the deploy      #? succeeds afterwards             #~ a task waits, and says this
func TestContainersOfSelfHostedApplications(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	composeLab(t).applications(t, "testdata/applications", 20, "")
}

// These files need more of their hosts. n2 has a radio stick, and n3 a GPU.
func TestContainersOfHomeLabs(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	s := composeLab(t)
	s.sh("n2", "mkdir /run/by-id; ln -s /dev/net/tun /run/by-id/stick")
	s.sh("n3", offerGPU)
	s.scriptSays("n1", "swarmnet node inspect n3", "nvidia.com/gpu=all")
	s.applications(t, "testdata/homelabs", 15, " --allow-privileged")
}

func (s stacks) applications(t *testing.T, dir string, least int, flags string) {
	files, _ := filepath.Glob(dir + "/*.yml")
	if len(files) < least {
		t.Fatal(files)
	}
	var g errgroup.Group
	g.SetLimit(4)
	for _, file := range files {
		text, err := os.ReadFile(file)
		s.succeeds(err)
		name := strings.TrimSuffix(filepath.Base(file), ".yml")
		g.Go(func() error {
			t.Run(name, func(t *testing.T) { s.project(t, name, string(text)).application(name, string(text), flags) })
			return nil
		})
	}
	s.succeeds(g.Wait())
}

func (s stacks) application(name, text, flags string) {
	steps := map[string][]string{}
	for line := range strings.SplitSeq(text, "\n") {
		mark, step, _ := strings.Cut(line, " ")
		steps[mark] = append(steps[mark], step)
	}
	deploy := "swarmnet stack deploy --compose --resolve-image never -c compose.yml " + name + flags
	s.run(0, strings.Join(steps["#$"], "\n"))
	if steps["#!"] != nil {
		s.run(1, deploy, "Error: compose.yml:", steps["#!"][0], "!the stack is refused", "!Creating")
		if steps["#+"] == nil {
			return
		}
		s.run(0, steps["#+"][0])
	}
	if steps["#~"] != nil {
		s.run(0, deploy+" --detach")
		s.soon("swarmnet stack ps --no-trunc "+name, steps["#~"][0])
		return
	}
	s.run(0, deploy, append(steps["#>"], "is deployed")...)
	for _, check := range steps["#?"] {
		s.soon(getFromMesh+check+" && echo passed", "passed")
	}
	if ofHomeLab := flags != ""; ofHomeLab { // some other files have mistakes, which rightly keep their warnings
		s.startsNoTask(name, deploy, "!warning:")
	} else {
		s.startsNoTask(name, deploy)
	}
	s.run(0, "swarmnet stack rm "+name)
}

func TestContainersFollowTheirRelativeBinds(t *testing.T) {
	longContainers(t)
	needContainers(t, "unshare")
	t.Parallel()
	s := composeLab(t).project(t, "shop", `services:
  init: {image: app, command: busybox cp /data/old /new/copy, volumes: ["./data:/data", "./new:/new"]}
  web:
    image: app
    ports: ["8000:80"]
    volumes: ["./new:/new"]
    depends_on: {init: {condition: service_completed_successfully}}
    healthcheck: {test: get web}
`)
	const deploy = " stack deploy --resolve-image never -c compose.yml "
	s.sh("n2", "mkdir -p /run/shop/data; echo orders >/run/shop/data/old")
	s.run(0, "swarmnet"+deploy+"shop", "/run/shop/new is created on n2", "runs only on n2")
	s.soon(getFromMesh+"get 8000/new/copy", "orders")
	s.run(0, "for role in operator read-only; do swarmnet cluster admin-cert --role $role -o $role; done")
	const remote = "swarmnet --host 192.0.2.1:4747 --cert-path /run/shop/"
	s.run(0, remote+"operator"+deploy+"--dry-run shop", "nothing would change")
	s.run(0, remote+"read-only"+deploy+"--dry-run shop", `Args: ["(hidden)"]`, "!Mounts", "!Placement")

	// No node sees the files of a client in its own mount namespace.
	site := s.project(t, "site", `services:
  web:
    image: app
    ports: ["8001:80"]
    volumes: ["./own/page:/page:ro", "./own/key:/etc/tls/key:ro"]
    deploy: {update_config: {monitor: 100ms}}
`)
	for _, text := range []string{"one", "two"} {
		apart := "mkdir -p own; unshare -m sh -ec 'mount -t tmpfs own own; printf " + text + " >own/page; " +
			"chmod 644 own/page; install -m600 own/page own/key; " + remote + "operator" + deploy
		site.run(0, apart+"--prune site'", "config site_web-", "secret site_web-", "!Removing")
		site.run(0, apart+"--dry-run site'", "nothing would change")
		site.soon(getFromMesh+"get 8001/page; get 8001/etc/tls/key", text+text)
	}

	s.succeeds(s.Kill("n2"))
	s.run(0, "mkdir data new; swarmnet"+deploy+"--dry-run shop", "nothing would change")
	s.run(1, "rmdir data new; swarmnet stack rm -d shop; swarmnet"+deploy+"shop", "was last seen on n2", "!Creating")
}
