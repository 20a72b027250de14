package e2e

import (
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

const deployPlain = "swarmnet stack deploy --resolve-image never -c compose.yml "

// Each part is a stack that Compose would run without a surprise.
func TestContainersOfStacksKeepTheRulesOfCompose(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	s := composeLab(t)
	var parts sync.WaitGroup // they mostly wait, and share one lab
	defer parts.Wait()
	for name, part := range map[string]func(stacks, *testing.T){
		"flag": stacks.keptFlag, "slow": stacks.slowStart, "jobs": stacks.failedJob, "split": stacks.splitUploads,
		"folders": stacks.changedFolders, "room": stacks.roomForAFolder, "address": stacks.scaledAddress,
		"scaled": stacks.scaledSingleReplica, "mixed": stacks.filesWithAndWithoutFlag, "shared": stacks.sharedUploads,
	} {
		parts.Go(func() { t.Run(name, func(t *testing.T) { part(s, t) }) })
	}
}

func (s stacks) keptFlag(t *testing.T) {
	s = s.project(t, "flag", `services:
  broker:
    image: app
    command: [sh, -c, 'exec httpd -f -h / -p $$(nslookup -type=a broker. | grep -o "10[.].*"):80']
    expose: [80]
    volumes: [/data, "both:/both", "own:/own"]
  client: {image: app, volumes: ["both:/both"]}
volumes: {both: {}, own: {external: true}}
`)
	s.run(0, "swarmnet volume create own; "+deployPlain+"--compose flag", "!warning")
	s.soon("swarmnet exec flag_broker.1 touch /data/old; swarmnet exec flag_client.1 get broker", "app")
	s.startsNoTask("flag", deployPlain+"flag", "!warning")
	s.run(0, deployPlain+"--compose=false --dry-run flag", "!Mounts")
	s.run(0, "swarmnet stack rm flag; "+deployPlain+"--compose flag",
		"warning", "has left in /data returns", "volume rm flag_broker_")
	s.run(0, "swarmnet stack rm --volumes flag", "Removing volume flag_both", "!volume own")
	s.run(0, deployPlain+"--compose flag; swarmnet exec flag_broker.1 test ! -e /data/old")
}

func (s stacks) scaledSingleReplica(t *testing.T) {
	s = s.project(t, "scaled", `services:
  web: {image: app, volumes: [/cache], deploy: {replicas: "${SCALED_REPLICAS:-1}"}}
`)
	const lookUp = `echo "<$(swarmnet exec scaled_web.1 nslookup -type=a web. | grep -o '10[.].*')>"`
	const stays = "stays on its node once it has data in /cache"
	s.run(0, deployPlain+"--compose scaled", stays)
	own := strings.TrimSpace(s.run(0, lookUp, "<10."))
	s.run(0, "SCALED_REPLICAS=2 "+deployPlain+"scaled", "!"+stays, "!warning")
	s.soon(lookUp+" | grep -vF '"+own+"'", "<10.")
	s.startsNoTask("scaled", "SCALED_REPLICAS=2 "+deployPlain+"scaled", "!"+stays)
	s.run(0, deployPlain+"scaled")
	s.soon(lookUp, own)
}

// Each file of a stack keeps its own meaning, and a new file takes that of the stack.
func (s stacks) filesWithAndWithoutFlag(t *testing.T) {
	const text = "version: '3.8'\nservices: {NAME: " + idleService + "}\n"
	s = s.project(t, "mixed", strings.Replace(text, "NAME", "db", 1))
	other := func(name string) string {
		return "sed s/db:/" + name + ":/ compose.yml | swarmnet stack deploy --resolve-image never -c - mixed"
	}
	const keeps = "keeps --compose"
	s.run(0, other("web")+"; "+deployPlain+"--compose mixed")
	s.run(0, other("web"), "stack mixed is unchanged", "!"+keeps)
	s.run(0, deployPlain+"mixed", keeps, "stack mixed is unchanged")
	s.run(0, other("new"), keeps)
	s.run(0, deployPlain+"--compose=false mixed")
	s.run(0, deployPlain+"mixed", "stack mixed is unchanged", "!"+keeps)
}

func (s stacks) slowStart(t *testing.T) {
	s = s.project(t, "slow", `services:
  db:
    image: app
    environment: [V]
    healthcheck: {test: test -e /imported, interval: 1s, retries: 1}
`)
	const tasks = "swarmnet service ps -q slow_db | wc -l"
	const imported = "swarmnet exec slow_db.1 touch /imported"
	s.run(1, deployPlain+"--compose slow", "does not converge", "unhealthy")
	s.run(0, imported+"; "+deployPlain+"slow; test $("+tasks+") = 1")
	s.run(1, "V=2 "+deployPlain+"slow", "update paused")
	s.run(0, imported)
	s.soon("V=2 "+deployPlain+"slow", "stack slow is unchanged")
	s.run(0, "test $("+tasks+") = 2; swarmnet exec slow_db.1 busybox rm /imported")
	s.soon(tasks, "3")
}

func (s stacks) failedJob(t *testing.T) {
	s = s.project(t, "jobs", `version: "3.8"
services:
  migrate:
    image: app
    command: sh -c 'echo >>/d/runs; test -e /d/fixed'
    volumes: ["/run/jobs:/d"]
    deploy: {mode: replicated-job, restart_policy: {condition: none}, placement: {constraints: [node.hostname==n1]}}
`)
	s.run(1, deployPlain+"jobs", "has failed")
	const dockerDeploy = dockerAPI + "docker stack deploy --resolve-image never -c compose.yml jobs"
	s.updatesRetryNoJob("0")
	s.run(0, dockerDeploy) // it also removes a label
	s.soon("swarmnet service ps jobs_migrate | grep -c Failed", "2")
	s.run(0, dockerDeploy) // it changes nothing
	s.soon("swarmnet service ps jobs_migrate | grep -c Failed", "3")
	s.updatesRetryNoJob("2")
	s.run(0, "touch fixed; "+deployPlain+"jobs; test $(wc -l <runs) = 4")
	s.run(0, deployPlain+"jobs; test $(wc -l <runs) = 4", "--rerun-jobs: jobs_migrate")
	s.run(0, deployPlain+"--rerun-jobs jobs; test $(wc -l <runs) = 5")
}

// updatesRetryNoJob changes the failed job without a deploy. retries is the number of its retries so far.
func (s stacks) updatesRetryNoJob(retries string) {
	const forced = "$(docker service inspect --format '{{.Spec.TaskTemplate.ForceUpdate}}' jobs_migrate)"
	changes := []string{
		"update -d --label-add a=b jobs_migrate", "rollback -d jobs_migrate", "update -d jobs_migrate",
		"scale -d jobs_migrate=1", "update -d --label-add c=d jobs_migrate",
	}
	for _, client := range []string{"docker", "swarmnet"} {
		for _, change := range changes {
			s.run(0, dockerAPI+client+" service "+change+"; echo retries="+forced, "retries="+retries)
		}
	}
}

func (s stacks) splitUploads(t *testing.T) {
	s = s.project(t, "split", `services:
  web:
    image: app
    volumes: ["uploads:/uploads"]
    deploy:
      replicas: 2
      update_config: {monitor: 1ms}
      placement: {constraints: ["node.hostname${ON:-!=none}"]}
      labels: {swarmnet.per-node-volumes: "${APART:-false}"}
volumes: {uploads: {}}
`)
	const split = "each node has its own volume split_uploads"
	nodeOf := func(slot string) string {
		return strings.TrimSpace(s.run(0, "swarmnet exec split_web."+slot+" sh -c 'echo $SWARMNET_NODE'"))
	}
	s.run(1, deployPlain+"--compose split", "different volume split_uploads on each node")
	s.run(0, "APART=true "+deployPlain+"--compose split")
	s.run(0, deployPlain+"split", "warning: "+split, "!max-per-node")
	first, second := nodeOf("1"), nodeOf("2")
	s.soon("swarmnet doctor split_web", "volume export") // before the node has reported any file
	s.run(0, "for i in 1 2; do swarmnet exec split_web.$i touch /uploads/of$i; done")
	s.soon("swarmnet volume ls --cluster -f name=split_", "in use by split_web.2")
	s.run(0, "swarmnet volume export --force --node "+first+" split_uploads >/dev/null", "has different files on")
	s.run(0, "swarmnet service scale split_web=1; swarmnet volume ls --cluster -f name=split_", "per-node", "!outdated")
	s.run(0, "swarmnet service scale split_web=2")

	advice := s.run(0, "swarmnet doctor split_web | grep -A1 '"+split+"'", "node.hostname=="+first)
	for _, command := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(advice, -1) {
		s.run(0, "set -o pipefail; "+command[1])
	}
	s.run(0, "ON==="+first+" "+deployPlain+"split; swarmnet --node "+second+" volume rm split_uploads")
	s.run(0, "for i in 1 2; do swarmnet exec split_web.$i ls /uploads/of1 /uploads/of2; done")
	s.soon("swarmnet doctor split_web", " 0 notes")
}

// Replicas on one worker share a volume, which a manager exports although it has an older one of that name.
func (s stacks) sharedUploads(t *testing.T) {
	s = s.project(t, "shared", `services:
  web:
    image: app
    volumes: ["uploads:/uploads"]
    deploy: {replicas: 2, update_config: {monitor: 1ms}, placement: {constraints: [node.hostname==n2]}}
volumes: {uploads: {}}
`)
	const export = "set -o pipefail; swarmnet volume export --pause shared_uploads | tar t"
	s.run(0, deployPlain+"--compose shared; swarmnet exec shared_web.2 touch /uploads/photo")
	s.run(0, export, "is on n2", "photo", "!warning")
	s.run(0, "tar c compose.yml | swarmnet volume import --node n1 shared_uploads")
	s.soon("swarmnet volume ls --cluster -f name=shared_ -f node=n1", "per-node")
	s.run(0, export, "is on n2", "photo")
}

func (s stacks) changedFolders(t *testing.T) {
	s = s.project(t, "one", `services:
  web: {image: app, volumes: ["./uploads:/uploads"], deploy: {update_config: {monitor: 1ms}}}
  logger: {image: app, volumes: ["/run/logs:/logs"], deploy: {replicas: 3}}
`)
	for _, node := range three {
		s.sh(node, "mkdir /run/logs")
	}
	const deploy = deployPlain + "--compose folders"
	s.run(0, deploy, "/run/one/uploads is created on n1", "once it has data in /logs", "!warning")
	s.run(0, "swarmnet service ps --format '{{.Node}}' folders_logger | sort | xargs", "n1 n2 n3")
	s.run(0, deploy, "is unchanged", "!/run/")
	s.run(0, "swarmnet stack rm folders; rm -r uploads; "+deploy, "warning", "/run/one/uploads is gone", "is deployed")
	s.run(1, "cp -r . ../two; touch uploads/photo; cd ../two; "+deploy, "/run/one/uploads", "/run/two/uploads", "!Updating")
}

func (s stacks) roomForAFolder(t *testing.T) {
	s = s.project(t, "room", fmt.Sprintf(`x-large: &large {resources: {reservations: {cpus: "%g"}}}
services:
  a: {image: app, volumes: ["./a:/data"], deploy: *large}
  b: {image: app, volumes: ["./b:/data"], deploy: *large}
`, 0.6*float64(runtime.NumCPU())))
	s.run(0, "swarmnet service create --name port --constraint node.hostname==n1 --reserve-cpu "+
		fmt.Sprint(0.6*float64(runtime.NumCPU()))+" -- sleep 1d")
	s.run(0, deployPlain+"--compose --dry-run room 2>&1 | grep -o 'created on n.' | sort | xargs",
		"created on n2 created on n3")
	s.run(0, deployPlain+"--compose room")
}

func (s stacks) scaledAddress(t *testing.T) {
	s = s.project(t, "address", `services:
  web: {image: app, networks: {default: {ipv4_address: 10.77.0.9}}, deploy: {update_config: {monitor: 1ms}}}
networks: {default: {ipam: {config: [{subnet: 10.77.0.0/24}]}}}
`)
	s.run(0, deployPlain+"address; swarmnet service scale address_web=2", "warning: address 10.77.0.9", "converged")
}

func TestE2EUnhealthyTaskIsOnlyReported(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 1)
	c.sh("n1", `swarmnet service create --name web --mode global -p 8080:80 --on-unhealthy report \
		--health-cmd 'test ! -e /run/sick' --health-interval 200ms -- swarmnet whoami`)
	tasks := c.sh("n1", "swarmnet service ps -q web")
	servedBy := func(nodes string) {
		t.Helper()
		c.awaitOutput(lab.Outside, "for i in {1..12}; do swarmnet probe get "+web80("n1", 8080)+"; done | "+
			"grep -ow 'n[12]' | sort -u | xargs", "^"+nodes+"$")
	}
	c.sh("n2", "touch /run/sick")
	servedBy("n1")
	c.scriptSays("n1", "swarmnet doctor web", "web on n2: --health-cmd fails")
	c.suffer("n2", daemonStopped)()
	c.sh("n1", "touch /run/sick")
	c.scriptSays("n1", "swarmnet service ps web | grep -c unhealthy", "2")
	servedBy("n1 n2")
	c.sh("n2", "rm /run/sick")
	servedBy("n2")
	c.scriptSays("n1", "swarmnet service ps web | grep -c unhealthy", "1")
	if now := c.sh("n1", "swarmnet service ps -q web"); now != tasks {
		t.Errorf("a task was replaced:\n%s", c.sh("n1", "swarmnet service ps web"))
	}
}
