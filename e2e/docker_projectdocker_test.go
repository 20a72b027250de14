package e2e

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
)

// withLaterDocker starts Docker 28 on the laptop.
func (c projectLab) withLaterDocker() projectLab {
	c.useLatestEngines(lab.Outside)
	c.startContainerd(lab.Outside)
	c.startDockerWith(lab.Outside, "")
	c.types(0, "docker load -i "+appArchive(c.t))
	return c
}

// twinProject counts the runs of each service in its volumes, and in the container's own files. db becomes healthy only
// after failed checks.
const twinProject = `x-all: &all {image: localhost/app, dns: 192.0.2.254, init: true}
services:
  db:
    <<: *all
    command: [sh, -c, 'for f in /data/db /anonymous/db /own; do echo db$$V >>$$f; done; sleep 0.3; exec serve']
    environment: {V: "${DB:-0}"}
    volumes: ["data:/data", /anonymous]
    healthcheck: {test: get 127.0.0.1, interval: 300ms, retries: 100}
    restart: unless-stopped
  migrate:
    <<: *all
    command: [sh, -c, 'get db && echo migrate$$V >>/data/migrations; exit ${FAIL:-0}']
    environment: {V: "${WEB:-0}"}
    volumes: ["data:/data"]
    depends_on: {db: {condition: service_healthy}}
  web:
    <<: *all
    environment: {V: "${WEB:-0}"}
    volumes: ["data:/data"]
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {replicas: "${REPLICAS:-1}"}
volumes: {data: {}}
`

// twinState prints what both engines must agree on. The function c runs Compose.
const twinState = `c ps -a --format '{{.Name}} {{.State}} {{.ExitCode}} {{.Health}}' | sed '/exited/s/ [a-z]*$//' | sort
	c exec db sh -c 'get 127.0.0.1; grep -r "" /data /anonymous /own | busybox sort' || echo no db`

// twinStep returns a script for both engines, or an edit of their shared files.
func twinStep(random *rand.Rand, serial int) (script string) {
	edit := func(name string, value int) string { return fmt.Sprintf("echo %s=%d >>.env; c up -d", name, value) }
	const crash = "c exec -d %s sh -c 'sleep 0.2; busybox killall -9 httpd'; sleep 0.3"
	steps := []string{
		"c up -d", "c up -d", "c up -d --force-recreate", "c up -d --renew-anon-volumes db",
		"c down", "c down -v", "c stop", "c stop db", "c start", "c restart db", "c kill web", "c rm -f",
		edit("DB", serial), edit("WEB", serial), edit("REPLICAS", 1+random.IntN(3)), edit("FAIL", random.IntN(2)*3),
		fmt.Sprintf("echo run%d | c run --rm -T web sh -c 'cat >>/data/runs; cat /data/runs; exit %d'",
			serial, serial%3),
		fmt.Sprintf("c exec web sh -c 'echo exec%d >>/data/execs; echo $V; exit %d'", serial, serial%3),
		fmt.Sprintf(crash, "db"), fmt.Sprintf(crash, "web"),
	}
	return steps[random.IntN(len(steps))]
}

// The same steps go to Compose on Docker 28, and through swarmnet to a worker behind a router.
func TestContainersOfAProjectAsOnDocker(t *testing.T) {
	slowContainers(t)
	c := upForProjects(t, withHome).withLaterDocker()
	c.write(lab.Outside, "compose.yml", twinProject)
	engines := []string{
		`c() { docker-compose "$@" 2>>docker.err; }; set +e` + "\n",
		`c() { on n3 "$@" 2>>swarmnet.err; }; set +e` + "\n",
	}
	compare := func(script string) error {
		theirs, ours := c.types(anyStatus, engines[0]+script), c.types(anyStatus, engines[1]+script)
		if theirs != ours || strings.Contains(ours, "starting") {
			return fmt.Errorf("Docker has\n%sand swarmnet\n%s%s", theirs, ours, c.types(0, "tail -n 5 *.err"))
		}
		return nil
	}
	random := rand.New(rand.NewPCG(seeds.First(t), 0))
	c.types(0, "docker-compose up -d; on n3 up -d; on n3 exec db cat /data/migrations", "migrate0")
	for serial := range 40 {
		step := twinStep(random, serial)
		t.Log(step)
		c.succeeds(compare(step + "; echo status $?"))
		labtest.Eventually(t, "the same containers and data", func() error { return compare(twinState) })
	}
}

func TestContainersOfAProjectAreBuiltByTheUsersDocker(t *testing.T) {
	slowContainers(t)
	c := upForProjects(t, lab.Config{}).withLaterDocker()
	c.write(lab.Outside, "compose.yml", "services: {web: {build: {context: app, network: none}, dns: 192.0.2.254}}")
	c.write(lab.Outside, "app/Dockerfile", "FROM localhost/app\nCOPY source /\n")
	second, _ := filepath.Abs("../.cache/docker-clients/bin")
	for name, path := range map[string]string{"five": c.path, "two": "export PATH=" + second + ":$PATH\n"} {
		c.path = path + "export COMPOSE_PROJECT_NAME=" + name + "\n"
		has := func(text string) string { return "; test $(on n2 exec web cat /source) = " + text }
		c.types(0, "echo one >app/source; on n2 up -d"+has("one"))
		c.types(0, `id=$(on n2 ps -q); on n2 up -d --build; test $id = "$(on n2 ps -q)"`)
		c.types(0, "echo two >app/source; on n2 up -d"+has("one")+"; on n2 up -d --build"+has("two"))
		c.types(0, "echo three >app/source; on n2 build web; on n2 up -d"+has("three"))
		c.types(0, `echo four >app/source; test "$(on n2 run --rm --build web cat /source)" = four`)
		c.types(1, "rm app/source; on n2 up -d --build")
		c.types(0, "test -z \"$(docker ps -aq)\""+has("three"))
	}
}

func TestContainersOfAProjectTakeOverFromDocker(t *testing.T) {
	slowContainers(t)
	c := upForProjects(t, lab.Config{})
	c.startDockerWith("n2", "")
	c.do("n2", "docker volume create shop_data; echo orders >docker/volumes/shop_data/_data/f")
	refusal := c.types(1, "on n2 up -d", "Docker has data of that name on n2")
	c.do("n2", strings.Split(refusal, "`")[1])
	c.types(0, "on n2 up -d; on n2 exec db cat /data/f", "orders")
}
