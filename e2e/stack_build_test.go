package e2e

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

const builtStack = `x-all: &all
  dns: 127.0.0.9
  stop_signal: SIGKILL
  deploy: {mode: global, update_config: {parallelism: 0, monitor: 1ms}}
services:
  web:
    <<: *all
    image: localhost/app
    pull_policy: ${PULL:-missing}
    build: {context: app, target: web, network: none, args: {GREETING: hello}}
  twin:
    <<: *all
    image: localhost/app
    deploy: {update_config: {monitor: 1ms}}
`

const builtDockerfile = `FROM scratch AS web
COPY bin /bin
ARG GREETING
ENV GREETING=$GREETING
CMD ["/bin/sleep", "1d"]
COPY large /
COPY source /
FROM web
COPY absent /
`

const deployBuilt = "swarmnet stack deploy -c stack.yml --build shop"

// buildLab is a cluster, and a laptop with the source of a stack.
type buildLab struct {
	engineLab
	admin string // begins the laptop's scripts
}

// upForBuilds returns a lab whose image has a layer of some bytes that never changes.
func upForBuilds(t *testing.T, bytes int) buildLab {
	t.Helper()
	c := buildLab{engineLab: engineLab{hosts(t, 3, "--docker-api-addr", ":2376")}}
	c.must("n1", "cluster", "init")
	token := c.sh("n1", "swarmnet cluster join-token -q worker")
	for _, worker := range three[1:] {
		c.must(worker, "cluster", "join", "--token", token, "192.0.2.1")
	}
	c.startContainerd(three...)
	c.awaitContainerd(three...)
	c.admin = c.laptop("admin")
	c.onLaptop(fmt.Sprintf(`mkdir -p app/bin; head -c %d /dev/urandom >app/large; cp $(command -v busybox) app/bin
		for name in sh sleep head grep; do ln -s busybox app/bin/$name; done`, bytes))
	c.write(lab.Outside, "stack.yml", builtStack)
	c.write(lab.Outside, "app/Dockerfile", builtDockerfile)
	return c
}

func (c buildLab) onLaptop(script string, pieces ...string) string {
	c.t.Helper()
	return c.do(lab.Outside, c.admin+script, pieces...)
}

func (c buildLab) startBuilder(flags string) {
	c.t.Helper()
	c.startContainerd(lab.Outside)
	c.startDockerWith(lab.Outside, flags)
}

// edit gives the source a first line, and a new megabyte that cannot be compressed.
func (c buildLab) edit(line string) {
	c.t.Helper()
	c.onLaptop("{ echo " + line + "; head -c 1000000 /dev/urandom; } >app/source")
}

func (c buildLab) runs(line string) {
	c.t.Helper()
	for _, task := range []string{"web.n1", "web.n2", "web.n3", "twin.1"} {
		c.sh("n1", "swarmnet exec shop_"+task+` sh -c 'echo $GREETING $(head -n 1 /source).'`, "hello "+line+".")
	}
}

// sent returns the bytes that have left all of the laptop's interfaces.
func (c buildLab) sent() int {
	c.t.Helper()
	text := c.sh(lab.Outside, `awk 'NR > 2 && $1 != "lo:" { n += $10 } END { printf "%.0f", n }' /proc/net/dev`)
	n, err := strconv.Atoi(strings.TrimSpace(text))
	c.ok(err)
	return n
}

func TestContainersBuildRounds(t *testing.T) {
	slowContainers(t)
	needContainers(t, "dockerd", "docker")
	t.Parallel()
	rounds, err := strconv.Atoi(cmp.Or(os.Getenv("SWARMNET_BUILD_ROUNDS"), "50"))
	if err != nil {
		t.Fatal(err)
	}
	c := upForBuilds(t, 200e6)
	c.startBuilder("")
	for round := range rounds + 1 {
		line := fmt.Sprint("round ", round)
		c.edit(line)
		before := c.sent()
		c.onLaptop(deployBuilt, "stack shop is deployed")
		sent := c.sent() - before
		t.Logf("%s: %d bytes have left the laptop", line, sent)
		if round > 0 && (sent < 1e6 || sent >= 2e6) {
			t.Error("expected between 1 and 2 MB")
		}
		c.runs(line)
	}
	for _, node := range three {
		c.until(node, "swarmnet images -q localhost/app >ids; cat ids; test -s ids; test $(sort -u ids | wc -l) -le 6")
	}
	c.onLaptop("swarmnet service rollback shop_web; swarmnet service rollback shop_twin")
	c.runs(fmt.Sprint("round ", rounds-1))
}

func TestContainersBuildDecidesWhatRuns(t *testing.T) {
	slowContainers(t)
	needContainers(t, "dockerd", "docker")
	t.Parallel()
	c := upForBuilds(t, 1)
	c.startBuilder("")
	c.followsTheSource("")
	c.onLaptop("swarmnet stack deploy -c stack.yml shop", "stack shop is unchanged")
	c.onLaptop("DOCKER_HOST=tcp://192.0.2.1:2376 DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH=$SWARMNET_CERT_PATH "+deployBuilt,
		"connects to swarmnet", "stack shop is unchanged")
	for _, setting := range [][2]string{{"always", "always"}, {"never", "changed"}, {"build", "never"}} {
		c.edit(setting[0])
		c.onLaptop("PULL=" + setting[0] + " " + deployBuilt + " --resolve-image " + setting[1])
		c.runs(setting[0])
	}

	t.Log("a dry run, a refusal and a failed build change nothing")
	const tasks = "swarmnet stack ps -q -f desired-state=running shop; swarmnet network ls -q"
	before := c.onLaptop(tasks)
	images := strings.Fields(c.onLaptop("swarmnet images -q"))
	c.edit("never deployed")
	c.onLaptop(deployBuilt+" --dry-run", "build image localhost/app:latest")
	for _, bad := range []struct{ user, file, reason string }{
		{c.laptop("operator"), "services: {}", "cannot load images"},
		{c.admin, "services: {x: {build: nowhere}}", "nowhere does not exist"},
		{c.admin, "services: {x: {build: app}}", "cannot build localhost/shop_x"},
		{c.admin, "networks: {default: {external: true, name: gone}}", "network gone does not exist"},
	} {
		c.write(lab.Outside, "bad.yml", bad.file)
		c.do(lab.Outside, bad.user+deployBuilt+" -c bad.yml || echo status $?.", bad.reason, "status 1.")
	}
	c.onLaptop(tasks, before)
	for id := range strings.FieldsSeq(c.onLaptop("swarmnet images -q")) {
		if !slices.Contains(images, id) {
			t.Errorf("image %s was loaded", id)
		}
	}
}

func TestContainersOfAStackKeepItsOwnBuild(t *testing.T) {
	slowContainers(t)
	needContainers(t, "dockerd", "docker")
	t.Parallel()
	c := upForBuilds(t, 1)
	c.startBuilder("")
	const deploy = "swarmnet stack deploy -c stack.yml "
	const byDocker = "DOCKER_HOST=tcp://192.0.2.1:2376 DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH=$SWARMNET_CERT_PATH " +
		"docker stack deploy -c twin.yml "
	const status = " 2>&1 || echo status $?."
	c.write(lab.Outside, "twin.yml", `{version: "3.8", services: {twin: {image: localhost/app, dns: 127.0.0.9}}}`)
	c.edit("production")
	c.onLaptop(deployBuilt)
	c.edit("staging")
	c.onLaptop(deploy + "--build staging")
	c.onLaptop(deploy+"third"+status, "means the build of stack staging", "status 1.")
	c.onLaptop("swarmnet stack rm staging")
	c.onLaptop(deploy+"shop"+status, "no longer means this stack's build", "status 1.")
	c.onLaptop(deploy+"--resolve-image changed shop", "stack shop is unchanged")
	c.runs("production")
	c.onLaptop(byDocker + "--resolve-image changed shop")
	c.onLaptop(byDocker+"shop"+status, "no longer means the build of shop_twin", "status 1.")
}

const inlineStack = `services:
  job:
    dns: 127.0.0.9
    deploy: {mode: replicated-job, restart_policy: {condition: none}}
    depends_on: [web]
    command: [grep, -q, second, /source]
    build:
      context: app
      dockerfile_inline: |
        FROM localhost/app
        VOLUME /data
`

func (c buildLab) followsTheSource(flags string) {
	c.t.Helper()
	for _, line := range []string{"first", "second"} {
		c.edit(line)
		c.onLaptop(deployBuilt+flags, "Built image: localhost/app:latest@sha256:")
		c.runs(line)
		c.onLaptop(deployBuilt+flags, "stack shop is unchanged")
	}
	c.write(lab.Outside, "inline.yml", inlineStack)
	c.onLaptop(deployBuilt+flags+" -q -c inline.yml", "Built image: localhost/shop_job:latest@sha256:")
}

func TestContainersBuildWithLaterEngines(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker", latestDockerd)
	t.Parallel()
	c := upForBuilds(t, 1)
	c.useLatestEngines(lab.Outside)
	c.startBuilder("--feature containerd-snapshotter")
	c.followsTheSource(" --builder docker")

	c.write(lab.Outside, "containers.conf", fmt.Sprintf(laterPodmanConf, c.dir(lab.Outside), latestEngines))
	c.admin += `export CONTAINERS_CONF="$1/containers.conf"; `
	c.onLaptop("mount -t tmpfs none /var/lib") // podman has fixed paths there
	c.followsTheSource(" --builder podman")
}
