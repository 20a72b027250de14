package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// swarmUser types commands of the docker CLI on n1, and notes which ones.
type swarmUser struct {
	stacks
	typed *sync.Map
}

var dockerCommand = regexp.MustCompile(`docker (service|stack|node|network|secret|config|swarm) [a-z-]+`)

// docker is stacks.run for scripts with the docker CLI.
func (u swarmUser) docker(status int, script string, pieces ...string) string {
	u.t.Helper()
	u.note(script)
	// The CLI waits for ever for a service that does not converge.
	bounded := fmt.Sprintf(`docker() { timeout %.0f docker "$@"; }; `, labtest.Patience(3*time.Minute).Seconds())
	return strings.TrimSpace(u.run(status, dockerAPI+bounded+script, pieces...))
}

// dockerSoon is stacks.soon for scripts with the docker CLI.
func (u swarmUser) dockerSoon(script, want string) {
	u.t.Helper()
	u.note(script)
	u.soon(dockerAPI+script, want)
}

func (u swarmUser) note(script string) {
	for _, command := range dockerCommand.FindAllString(script, -1) {
		u.typed.Store(command, true)
	}
}

// onWorker runs a script with the docker CLI on n2.
func (u swarmUser) onWorker(script string, pieces ...string) {
	u.t.Helper()
	u.note(script)
	u.bash("n2", dockerAPI+"exec 2>&1; "+script, pieces...)
}

// talker is an image in the registry of n1. It writes a line to each output, and listens on port 80.
const talker = localRegistry + "/app:1"

// withTalker gives n1 containerd, and a registry with the image talker.
func (c cluster) withTalker() {
	c.startContainerd("n1")
	config := map[string]any{
		"Env": []string{"PATH=/bin"}, "Cmd": []string{"sh", "-c", "echo said; echo moaned >&2; exec httpd -f"},
		"StopSignal": "SIGKILL",
	}
	c.serveRegistry("n1").Push("1", labimage.New(config, busyboxLayer(c.t)).Archive("app:1"))
}

// TestContainersOfDockersSwarmCommands makes a cluster with the docker CLI, and types each of its commands for Swarm.
func TestContainersOfDockersSwarmCommands(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	u := swarmUser{stacks{hosts(t, 2, "--docker-api-addr", ":2376"), t.TempDir()}, new(sync.Map)}
	u.withTalker()
	u.founding()
	u.awaitContainerd("n1")
	t.Run("at once", func(t *testing.T) {
		var parts sync.WaitGroup
		for name, part := range map[string]func(swarmUser){
			"services": swarmUser.services, "rollouts": swarmUser.rollouts, "stacks": swarmUser.stackFiles,
			"other objects": swarmUser.objects,
		} {
			parts.Go(func() { t.Run(name, func(t *testing.T) { part(swarmUser{u.with(t), u.typed}) }) })
		}
		parts.Wait()
	})
	if t.Failed() {
		t.Fatal(u.run(0, "swarmnet service ls -q | xargs -r swarmnet service ps"))
	}
	u.members()
	for _, noun := range strings.Fields("service stack node network secret config swarm") {
		_, list, _ := strings.Cut(u.run(0, "DOCKER_HOST=unix:///none docker "+noun+" --help"), "Commands:")
		commands := regexp.MustCompile(`(?m)^  ([a-z-]+) `).FindAllStringSubmatch(list, -1)
		for _, m := range commands {
			if _, ok := u.typed.Load("docker " + noun + " " + m[1]); !ok {
				t.Errorf("docker %s %s was not tried", noun, m[1])
			}
		}
		if len(commands) < 2 {
			t.Errorf("docker %s has no commands: %s", noun, list)
		}
	}
}

func (u swarmUser) founding() {
	u.docker(1, "docker service ls", "this node is in no cluster")
	u.docker(1, "docker swarm init --max-snapshots 3", "no settings for Raft")
	out := u.docker(0, "docker swarm init --default-addr-pool 10.77.0.0/16 --task-history-limit 9", "is now a manager")
	u.onWorker(regexp.MustCompile(`docker swarm join --token .*`).FindString(out), "joined a swarm as a worker")
	u.onWorker("docker service ls || docker info", "this node is a worker", "Swarm: active", "Is Manager: false")
	u.docker(0, "docker info; docker version", "Default Address Pool: 10.77.0.0/16", "Retention Limit: 9", "swarmnet")
}

// quick keeps the CLI from watching tasks for seconds.
const quick = " --update-monitor 50ms --rollback-monitor 50ms "

func (u swarmUser) services() {
	u.docker(0, "docker events --filter type=service --filter service=web >events 2>&1 </dev/null &")
	u.docker(0, "docker network create -d overlay --ipv6 front; echo pw | docker secret create pw -")
	u.docker(0, "docker service create --name web --network front --secret pw -p 8080:80 --replicas 2 -l tier=a "+
		"--log-driver syslog"+quick+talker, `log driver "syslog" has no effect`, "converged")
	u.docker(1, "docker service create -d --name web "+talker, "web", "exists")
	u.docker(1, "docker service create -d --generic-resource gpu=1 "+talker, "GenericResources: swarmnet has no")
	u.docker(0, "docker service ls -f label=tier=a -f name=we", "web", "replicated", "2/2", talker, "*:8080->80/tcp")
	u.docker(0, "docker service ls -f label=tier=a -f label=other; docker service ls -f mode=global", "!web")
	u.docker(0, "docker service ps web", "web.1", "n1", "Running", "web.2")
	u.docker(0, "docker service inspect --pretty web", "Replicas:\t2", talker+"@sha256:", "syslog", "Networks: front")
	u.docker(0, `docker inspect -f '{{.Spec.Name}}' web $(docker service inspect web \
		-f '{{range .Spec.TaskTemplate.ContainerSpec.Secrets}}{{.SecretID}}{{end}}')`, "web", "pw")
	addrs := u.docker(0, `docker inspect $(docker service ps -q web) \
		-f '{{range .NetworksAttachments}}{{.Network.Spec.Name}} {{.Addresses}}{{end}}'`)
	if !regexp.MustCompile(`^(front \[10\.77\.\d+\.\d+/24]\n?){2}$`).MatchString(addrs) {
		u.t.Errorf("the tasks have %s, want one IPv4 address each", addrs)
	}
	u.dockerSoon("docker service logs -t web 2>&1 | grep -cE '^20.*Z web.[12].*@n1 +. (said|moaned)$'", "4")
	u.docker(0, "docker service logs --raw $(docker service ps -q web | head -1) 2>/dev/null", "said", "!moaned")
	u.docker(0, "docker service logs -n 0 web", "!said")
	u.docker(0, "docker network inspect -v front", `"Peers"`, `"Services"`, `"web"`, `"VIP": "10.77.`, "web.")

	// Settings of either side outlast a change by the other.
	u.docker(0, "swarmnet service update -d --allow-from 10.0.0.0/8 web")
	before := u.docker(0, "docker service ps -q web")
	u.docker(0, "docker service scale web=3; docker service ls -f name=web", "converged", "3/3")
	u.docker(0, "swarmnet service inspect web; docker service inspect web", "10.0.0.0/8", `"syslog"`)
	u.docker(0, "docker service ps -q -f desired-state=running web", strings.Fields(before)...)
	u.docker(1, "docker secret rm pw", "web")
	u.docker(0, "docker service rm web; docker secret rm pw; docker network rm front")
	u.docker(1, "docker service inspect web", "no such service")
	u.soon("cat events", "service remove")
}

func (u swarmUser) rollouts() {
	const state = "docker service inspect roll -f '{{with .UpdateStatus}}{{.State}}{{end}} " +
		"{{.Spec.TaskTemplate.ContainerSpec.Env}}'"
	u.docker(0, "docker service create --name roll -e V=1"+quick+talker, "converged")
	u.docker(0, "docker service update --env-add V=2 roll")
	u.dockerSoon(state, "completed [V=2]")
	// The status of that update must not end the wait for this change.
	u.docker(0, "docker service scale roll=3; docker service ls -f name=roll;"+state, "3/3", "!completed")
	u.docker(0, "docker service scale roll=1; docker service update --env-add V=3 roll")
	u.docker(0, "docker service rollback -d roll")
	u.dockerSoon(state, "rollback_completed [V=2]")
	u.docker(1, "docker service update --entrypoint /missing roll", "update paused")
	u.docker(0, "docker service scale roll=0", "converged")
	u.docker(0, "docker service create --name once --mode replicated-job --replicas 2 "+talker+" true", "2 out of 2")
	u.docker(0, "docker service update --force once; docker service ls -f name=once", "(2/2 completed)")
	u.docker(0, "docker service ps once -f desired-state=complete | grep -c 'Complete  *Complete'", "4")
	u.docker(0, "docker service rm roll once")
}

// bothRead is a stack file with settings that the two programs must spell alike.
const bothRead = `version: "3.8"
services:
  web:
    image: ` + talker + `
    environment: {B: "2", A: "1"}
    labels: [on=container]
    ports: ["8081:80", {target: 81, published: 8082, mode: host}]
    networks: {default: , back: {aliases: [www]}}
    secrets: [{source: key, mode: 0400}]
    configs: [{source: page, target: /page}]
    volumes: ["data:/data", "/etc:/host:ro", {type: tmpfs, target: /scratch}]
    healthcheck: {test: "true", interval: 100ms}
    extra_hosts: ["db:192.0.2.9"]
    dns: 192.0.2.254
    cap_add: [NET_ADMIN]
    ulimits: {nofile: 1000, nproc: 1000}
    logging: {options: {max-size: 1m}}
    deploy:
      labels: [on=service]
      placement: {constraints: [node.role == manager]}
      resources: {reservations: {memory: 8M}}
      restart_policy: {condition: on-failure}
      update_config: {monitor: 50ms}
  idle: {image: ` + talker + `, deploy: {replicas: 0}}
networks: {back: {internal: true}}
volumes: {data: }
secrets: {key: {file: key}}
configs: {page: {file: key}}
`

func (u swarmUser) stackFiles() {
	u.file("stack.yml", bothRead)
	u.file("key", "one")
	const theirs, ours = "docker stack deploy -c stack.yml shop", "swarmnet stack deploy -c stack.yml shop"
	const versions = "swarmnet service inspect --format '{{.Update.SpecVersion}}' shop_web shop_idle"
	u.docker(0, "docker stack --help >help")
	u.docker(0, "absent '^  config' help || docker stack config -c stack.yml | grep www")
	u.docker(0, theirs, "Creating network", "Creating service shop_")
	u.dockerSoon("docker stack services shop", "1/1")
	task := u.docker(0, "docker stack ps -q shop")
	u.docker(0, ours, "stack shop is unchanged")
	u.docker(0, theirs+"; "+versions+"; docker stack ls", "Updating service", "\n0\n0\n", "shop", "2")

	u.file("key", "two")
	u.file("stack.yml", strings.Replace(bothRead, `"2"`, `"3"`, 1))
	u.docker(0, ours+"; docker stack ps -q -f desired-state=running shop", "Updating service shop_web", "!"+task)
	if before, after := u.docker(0, versions), u.docker(0, theirs+" &>/dev/null; "+versions); after != before {
		u.t.Errorf("docker stack deploy has begun a rollout:\n%s", u.docker(0, "swarmnet events --since 1h --until 0s"))
	}
	u.docker(0, "docker stack rm shop; docker stack ls; docker network ls", "Removing network", "!shop  ")
}

func (u swarmUser) objects() {
	for _, noun := range []string{"secret", "config"} {
		docker := "docker " + noun
		u.docker(0, "echo sesame | "+docker+" create -l a=b door -; "+docker+" ls -f label=a=b", "door")
		u.docker(1, "echo other | "+docker+" create door -", "exists")
		content := map[string]string{"secret": "!sesame", "config": "sesame"}[noun]
		u.docker(0, docker+" inspect --pretty door", "door", content)
		u.docker(0, docker+" rm door")
		u.docker(1, docker+" inspect door", "door")
	}
	u.docker(1, "docker secret create -d vault door", "no drivers for secrets")

	u.docker(0, "docker network create -d overlay --attachable --subnet 10.9.0.0/24 --label l=1 "+
		"-o com.docker.network.driver.mtu=1300 mine; docker network create --label l=1 near")
	u.docker(1, "docker network create near", "already exists")
	u.docker(1, "docker network create --scope swarm other", "swarmnet has no")
	u.docker(0, "docker network ls -f scope=swarm -f name=in", "ingress", "mine", "!near", "!host")
	u.docker(0, "docker network inspect mine", `"Scope": "swarm"`, "10.9.0.0/24", `driver.mtu": "1300"`)
	u.docker(0, "docker run -d --name box --network near "+talker+"; docker network connect mine box")
	u.docker(0, "docker network inspect mine; docker network prune -f --filter label=l", `"Name": "box"`, "!Deleted")
	u.docker(1, "docker network rm near", "box")
	u.docker(0, `swarmnet cluster admin-cert --name ann -o ann; unset DOCKER_HOST; export NO_PROXY='*'
		docker context create far --docker host=tcp://192.0.2.1:2376,ca=ann/ca.pem,cert=ann/cert.pem,key=ann/key.pem
		echo typed | docker --context far exec -i box cat; docker --context far node ls`, "typed", "Leader")
	u.docker(0, "docker network disconnect mine box; docker kill box; docker wait box; docker rm box")
	u.dockerSoon("docker network prune -f --filter label=l >/dev/null; "+
		"docker network ls -q -f label=l >left && wc -l <left", "0")
	u.docker(0, "docker events --since 1h --until $(date +%s.%N) -f container=box", "container create",
		"container start", "container die", "exitCode=137", "container destroy")
}

func (u swarmUser) members() {
	u.docker(0, "docker node ls; docker node inspect --pretty self", "n1", "Ready", "Leader", "CPUs:")
	u.docker(0, "docker node update --label-add zone=a --availability drain n2")
	u.docker(0, "docker node ls -f node.label=zone=a --format '{{.Hostname}} {{.Availability}}'", "n2 Drain", "!n1")
	u.docker(0, "docker node ps self", "DESIRED STATE")
	u.docker(0, "docker node promote n2")
	u.dockerSoon("docker node ls -f role=manager", "Reachable")
	u.docker(0, "docker node demote n2")
	u.dockerSoon("docker node ls --format '{{.ManagerStatus}}' | sort | xargs -d '\\n' printf '[%s]'", "[][Leader]")
	u.dockerSoon("docker node inspect n2 -f '{{.Status.State}}'", "ready")

	old := u.docker(0, "docker swarm join-token -q worker")
	u.docker(0, "docker swarm join-token --rotate worker", "docker swarm join --token", "!"+old)
	u.docker(0, "docker swarm update --cert-expiry 240h --task-history-limit 2; docker info", "Limit: 2", "10 days")
	root := u.docker(0, "docker swarm ca")
	u.docker(0, "docker swarm ca --rotate -q; docker swarm ca", "BEGIN CERTIFICATE", "!"+root)
	key := u.docker(0, "docker swarm update --autolock >/dev/null; docker swarm unlock-key -q")
	u.stopDaemon("n1")
	u.startDaemon("n1")
	u.docker(1, "docker info -f '{{.Swarm.LocalNodeState}}'; docker node ls", "locked", "unlock")
	u.docker(0, "echo "+key+" | docker swarm unlock")
	u.dockerSoon("docker node ls", "Leader")
	u.awaitOutput("n2", dockerAPI+"docker info", "(?s)Swarm: active.*Is Manager: false")
	u.onWorker("docker swarm leave", "left the swarm")
	u.docker(0, "docker node rm -f n2; docker node ls", "!Down")
}
