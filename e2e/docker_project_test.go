package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// projectLab is a manager n1, a worker n2, a worker n3 behind a router, and a laptop with Compose.
type projectLab struct {
	engineLab
	path  string // begins the scripts that run Compose
	admin string
}

const shopProject = `name: shop
services:
  db:
    image: localhost/app
    dns: 192.0.2.254
    volumes: ["data:/data"]
volumes: {data: {}}
`

// needCompose returns the directory of a current Compose.
func needCompose(t *testing.T) string {
	t.Helper()
	bin, _ := filepath.Abs("../.cache/compose/bin")
	if _, err := os.Stat(bin); err != nil {
		t.Skip(".ci/provide compose installs Compose if there is micromamba")
	}
	return bin
}

func upForProjects(t *testing.T, config lab.Config) projectLab {
	t.Helper()
	needContainers(t)
	bin := needCompose(t)
	t.Parallel()
	config.Binary, config.Managers, config.Workers = binary, 1, 1
	c := projectLab{engineLab: engineLab{cluster{labtest.Up(t, config), t}}}
	c.path = "export PATH=" + bin + ":$PATH; exec 2>&1\n"
	c.withImage(appArchive(t), three[:2+len(config.Homes)]...)
	c.admin = c.laptop("admin")
	c.write(lab.Outside, "compose.yml", shopProject)
	return c
}

var withHome = lab.Config{Homes: []lab.Home{{Nodes: []string{"n3"}}}}

// composeOn defines the command `on NODE ARGS`.
const composeOn = `on() { node=$1; shift; swarmnet --node $node compose "$@"; }` + "\n"

// types runs a script on the laptop, and returns its output.
func (c projectLab) types(status int, text string, pieces ...string) string {
	c.t.Helper()
	s := c.inEngineDir(lab.Outside, c.path+c.admin+composeOn+text, pieces...)
	s.status = status
	return c.mustScript(s)
}

func (c projectLab) soon(text string, pieces ...string) {
	c.t.Helper()
	c.until(lab.Outside, c.path+c.admin+composeOn+text, pieces...)
}

// firstFilesKnown is in `volume ls` once a node has reported a container's first files, which takes some seconds.
const firstFilesKnown = "in use by shop-db-"

func TestContainersOfAProjectFromALaptop(t *testing.T) {
	slowContainers(t)
	c := upForProjects(t, withHome)
	c.types(2, "swarmnet compose up -d", "--node NODE")
	c.types(0, "swarmnet compose config --services; swarmnet __complete compose do", "db", "down")
	c.types(1, "program=$(command -v swarmnet); PATH=/nowhere $program compose ps", "install version 2")
	c.types(0, `export DOCKER_CONTEXT=other DOCKER_TLS_VERIFY=1
		on n3 up -d; echo orders | on n3 exec -T db sh -c 'cat >/data/f'`)
	c.types(7, "on n3 run --rm db sh -c 'cat /data/f; exit 7' --build", "orders")
	c.types(0, "swarmnet compose projects --format '{{.Name}} {{.Node}} {{.Status}}'", "shop n3 running(1)")
	c.types(0, "swarmnet node update --availability drain --dry-run n3", "keep running on n3: shop-db-1")

	t.Log("a refused container leaves the old one running")
	c.write(lab.Outside, "bind.yml", "services: {db: {volumes: ['/run/only-here:/conf']}}")
	c.types(1, "mkdir /run/only-here; on n3 -f compose.yml -f bind.yml up -d", "n3 has no /run/only-here")
	c.types(0, "on n3 exec db cat /data/f", "orders")

	t.Log("another node is refused until the volume has moved")
	c.soon("swarmnet volume ls --cluster", firstFilesKnown)
	for range 2 {
		c.types(1, "on n2 up -d", "the data of volume shop_data is on n3")
	}
	c.types(0, "on n3 down; swarmnet volume move shop_data n2; on n2 up -d; on n2 exec db cat /data/f", "orders")
	c.types(1, "on n3 up -d", "the data of volume shop_data is on n2")

	t.Log("it becomes a stack, and a project again")
	const deploy = "swarmnet stack deploy --compose --resolve-image never -c compose.yml shop"
	c.types(0, deploy+" --dry-run", "shop-db-1 on n2 also writes to volume shop_data")
	said := c.types(0, "on n2 down; "+deploy+"; swarmnet exec shop_db.1 cat /data/f", "orders")
	if strings.Contains(said, "other data") {
		t.Errorf("the deploy warns of the copy that the move has left:\n%s", said)
	}
	c.types(1, "on n2 up -d", "run `swarmnet stack rm shop` first")
	c.types(0, "swarmnet stack rm shop; on n2 up -d; on n2 exec db cat /data/f", "orders")

	t.Log("after an interrupt, Compose can still stop the containers")
	c.types(0, `on n2 stop; swarmnet --node n2 compose up >up.log & pid=$!
		until on n2 exec db true; do sleep 0.2; done; kill -INT $pid; wait $pid || test $? = 130
		swarmnet compose projects`, "exited(1)")
}

func TestContainersOfAProjectAreLeftToCompose(t *testing.T) {
	longContainers(t)
	c := upForProjects(t, lab.Config{})
	c.write(lab.Outside, "compose.override.yml", "services: {mail: {image: localhost/app, env_file: absent.env}}")
	c.types(0, "on n2 up -d db; on n2 run --rm --volumes extra:/extra db ls -d /extra", "/extra")
	if said := c.types(1, "on n2 up -d typo"); strings.Count(said, "no such service") != 1 {
		t.Errorf("expected Compose's error once:\n%s", said)
	}

	t.Log("a forgotten --node gets one note")
	const note = "project shop is on n2, but this command acts on n1: use `swarmnet --node n2 compose`"
	c.write("n1", "compose.yml", shopProject)
	for line, want := range map[string]int{"compose down": 1, "compose -p other ps": 0, "--node n1 compose ps": 0} {
		said := c.do("n1", c.path+"swarmnet "+line)
		if strings.Count(said, note) != want || strings.Count(said, "note:") != want {
			t.Errorf("%s: expected %d notes:\n%s", line, want, said)
		}
	}
	c.do("n1", c.path+"swarmnet compose up -d", note)
}

func TestContainersOfAProjectLeaveTheirAnonymousVolumes(t *testing.T) {
	longContainers(t)
	c := upForProjects(t, lab.Config{})
	c.write(lab.Outside, "compose.yml", strings.Replace(shopProject, "data:/data", "/data", 1))
	c.types(0, "on n2 up -d; on n2 exec db touch /data/f")
	c.soon("swarmnet volume ls --cluster", firstFilesKnown)
	const plan = "swarmnet stack deploy --compose --dry-run --resolve-image never -c compose.yml "
	c.types(0, "on n2 down; "+plan+"shop", "container shop-db-1", "swarmnet --node n2 volume export")
	if said := c.types(0, plan+"other"); strings.Contains(said, "shop-db-1") {
		t.Errorf("the deploy warns of another project's volume:\n%s", said)
	}
}

func TestContainersOfAProjectStayOnTheirNode(t *testing.T) {
	longContainers(t)
	c := upForProjects(t, lab.Config{})
	t.Log("the worker fetches an image that only the manager has")
	c.write(lab.Outside, "new.yml", "services: {db: {image: localhost/new}}")
	c.must("n1", "tag", "localhost/app", "localhost/new")
	c.types(0, "on n2 -f compose.yml -f new.yml create")
	c.types(0, "on n1 up -d; on n2 up -d")
	const both = "swarmnet compose projects --format '{{.Node}} {{.Status}}'"
	for _, role := range []string{"read-only", "operator"} {
		limited := c
		limited.admin = c.laptop(role)
		for _, args := range []string{"exec db true", "down -v", "run db true"} {
			limited.types(1, "on n2 "+args, role)
		}
		limited.types(0, both, "n2 running(1)")
	}

	t.Log("the relay breaks after the launcher has connected")
	c.write(lab.Outside, "late/docker-compose", `#!/bin/sh
		if [ $1 = down ]; then touch connected; until [ -e broken ]; do sleep 0.1; done; fi
		PATH=${PATH#*:} exec docker-compose "$@"`)
	c.types(0, `chmod +x late/docker-compose; ln -s /bin/false late/docker; PATH=$PWD/late:$PATH
		setsid sh -c 'swarmnet --node n2 compose down -v; echo status $?' >down.log 2>&1 </dev/null &
		until [ -e connected ]; do sleep 0.1; done`)
	restart := c.suffer("n2", daemonKilled)
	c.soon("touch broken; cat down.log", "status 1")
	restart()
	c.soon(both, "n1 running(1)", "n2 running(1)")
}

func TestContainersOfAProjectOutliveTheirHost(t *testing.T) {
	longContainers(t)
	c := upForProjects(t, lab.Config{})
	c.write(lab.Outside, "secret.yml", `services: {db: {secrets: [key], configs: [page]}}
secrets: {key: {environment: KEY}}
configs: {page: {content: welcome}}
`)
	c.write(lab.Outside, "file.yml", "{services: {db: {secrets: [key]}}, secrets: {key: {file: /run/only-here}}}")
	c.types(1, "touch /run/only-here; on n2 -f compose.yml -f file.yml up -d", "n2 has no /run/only-here")
	c.types(0, `KEY=sesame on n2 -f compose.yml -f secret.yml up -d
		on n2 exec db sh -c 'cat /run/secrets/key /page | busybox tee /data/f'`, "sesamewelcome")
	c.soon("swarmnet volume ls --cluster", firstFilesKnown)
	c.types(0, "swarmnet volume export --pause -o data.tar shop_data")
	c.types(1, "on n1 up -d", "the data of volume shop_data is on n2")

	t.Log("the refusal holds while that node is down")
	c.suffer("n2", powerCut)
	c.soon("swarmnet node ls", "Down")
	c.types(1, "on n1 up -d", "the data of volume shop_data is on n2", "import --activate")

	t.Log("the only node that is left needs no name")
	c.types(0, `swarmnet node rm --force n2; swarmnet volume import --activate --node n1 shop_data <data.tar
		swarmnet compose up -d; swarmnet compose exec db cat /data/f`, "sesamewelcome")
}

func TestContainersOfAProjectWithoutRemoteExec(t *testing.T) {
	longContainers(t)
	c := upForProjects(t, lab.Config{DaemonArgs: []string{"--remote-exec", "off"}})
	c.types(1, "on n2 up -d", "remote-exec: off")
	c.write("n2", "compose.yml", `name: shop
services:
  db: {image: localhost/app, dns: 192.0.2.254, volumes: ["./new:/data"], healthcheck: {test: "false", interval: 200ms}}
  loop: {image: localhost/app, dns: 192.0.2.254, command: "false", restart: always}
`)
	c.do("n2", c.path+"swarmnet compose up -d; swarmnet compose exec db touch /data/f; test -e new/f")
	c.types(1, "on n2 exec db true", "remote-exec: off")
	c.soon("swarmnet doctor -q", "shop-db-1 is unhealthy", "shop-loop-1 keeps restarting")
}

func TestContainersOfAProjectBehindTraefik(t *testing.T) {
	longContainers(t)
	program, err := exec.LookPath("traefik")
	if err != nil {
		t.Skip("traefik is not in PATH: make e2e SUITE=long-containers installs it if there is micromamba")
	}
	c := upForProjects(t, lab.Config{})
	image := labimage.New(map[string]any{"Entrypoint": []string{"/traefik"}}, loaderOf(t, program))
	c.must("n2", "image", "load", "-i", imageArchive(t, "localhost/traefik:latest", image))
	file := `services:
  proxy:
    image: localhost/traefik
    command: --providers.docker --global.checknewversion=false
    dns: 192.0.2.254
    ports: ["8000:80"]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro", "` + program + `:/traefik:ro"]
`
	names := []string{"blog", "shop", "wiki", "mail"}
	for _, name := range names {
		file += fmt.Sprintf("  %s: {image: localhost/app, hostname: %[1]s, dns: 192.0.2.254, expose: [80], "+
			"labels: ['traefik.http.routers.%[1]s.rule=Host(`%[1]s`)']}\n", name)
	}
	c.write(lab.Outside, "compose.yml", file)
	if out := c.types(0, "on n2 up -d"); strings.Contains(strings.ToLower(out), "expose") {
		t.Errorf("expose needs no warning:\n%s", out)
	}
	for _, name := range names {
		c.soon("timeout 5 busybox wget -qO- --header 'Host: "+name+"' 192.0.2.2:8000/etc/hostname", name)
	}
}
