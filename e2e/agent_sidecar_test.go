package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

func TestE2ESidecarsServeThePortsOfTheirOwner(t *testing.T) {
	slow(t)
	s := stacks{managerWithWorkers(t, 2), t.TempDir()}
	s.run(0, `swarmnet network create -d overlay app
		swarmnet service create --name front --network app --replicas 2 -p 8080:80 --constraint node.role==worker \
			--update-order start-first --update-monitor 100ms -- sleep 1d
		swarmnet service create --name web --network service:front --health-tcp 80 --update-monitor 100ms \
			-- sh -c 'sleep 0.5; exec swarmnet whoami'`, "2 of 2 tasks running", "2 of 2 tasks running")
	f := s.floodAll(8080, "n1")
	for _, command := range []string{
		"swarmnet service update --force web", "swarmnet service update --force front",
		drainNode + "--wait n2; " + activateNode + "n2", "swarmnet service scale front=3",
		"swarmnet service update --constraint-add node.hostname==n2 web",
	} {
		f.during(command, func() { s.run(0, command) })
	}
	s.soon(nodesOfTasks("front"), "n2 n2 n2")
	s.run(0, "swarmnet service ps front web", "moved for a sidecar", "stopped with front")
	s.run(0, "swarmnet trace web.1 front:80; swarmnet doctor web", "in the network of front.1", "connected")
	s.run(1, "swarmnet trace front.1 web", "it is a sidecar", "connect to front")
	s.soon("swarmnet flows --filter from=web", "front.1")

	s.run(0, `swarmnet service create --name late --network app --update-monitor 100ms -- sleep 1d
		swarmnet service update --network-rm app --network-add service:front late
		swarmnet service update --network-rm service:front --network-add none late
		swarmnet exec late.3 cat /proc/net/dev`, "3 of 3 tasks running", "lo:", "!eth")

	const create = "swarmnet service create -d --name x "
	for command, want := range map[string]string{
		create + "--network service:web -- true":                       "is a sidecar itself",
		create + "--network service:nobody -- true":                    "does not exist",
		create + "--network service:x -- true":                         "its own sidecar",
		create + "--network service: -- true":                          "expected none or service:NAME",
		create + "--network container:front.1 -- true":                 "use service:NAME",
		create + "--network service:front -p 81:81 -- true":            "set that on service front",
		create + "--network service:front --dns 127.0.0.9 -- true":     "DNS settings",
		create + "--network service:front --replicas 2 -- true":        "scale that service",
		create + "--network service:front --mode global -- true":       "the same mode",
		create + "--network service:front --mode global-job -- true":   "cannot be a sidecar",
		create + "--network service:front,alias=a -- true":             "no alias",
		create + "--network service:front --network app -- true":       "cannot be combined",
		create + "--network service:front,ip=10.0.1.9 -- true":         "no alias or address",
		create + "--network none --network app -- true":                "cannot be combined",
		create + "--network none -p 81:81 -- true":                     "cannot have published ports",
		"swarmnet service scale web=1":                                 "scale that service",
		"swarmnet service update --network-add app web":                "cannot be combined",
		"swarmnet service rm front":                                    "remove web first",
		"swarmnet run -d --restart always --net container:web.1 -- id": "ends with that task",
		"swarmnet run --rm --network container:front -- true":          "has 3 tasks",
	} {
		out := strings.TrimSpace(s.run(0, "if "+command+"; then exit 1; fi", want))
		if strings.Contains(out, "\n") {
			t.Errorf("%s prints more than one line:\n%s", command, out)
		}
	}
}

func TestE2ESidecarsStartLastAndStopFirst(t *testing.T) {
	slow(t)
	s := stacks{managerWithWorkers(t, 1), t.TempDir()}
	s.file("task", `trap 'sleep $2; echo $1 ends >>journal; exit' TERM; echo $1 starts >>journal; sleep 1d & wait`)
	create := "swarmnet service create -d --constraint node.hostname==n2 --workdir " + s.home
	s.run(0, create+` --name owner --mode global --network none --restart-condition none --health-start-period 1h \
			--health-cmd 'test -e `+s.home+`/ok' --health-interval 100ms -- sh task owner 0
		`+create+" --name side --network service:owner -- sh task side 1")
	s.soon("cat journal", "owner starts")
	s.soon("swarmnet service inspect side", "waiting until owner")
	s.run(0, "echo healthy >>journal; touch ok")
	s.awaitRunning("side", 1)
	s.run(0, "swarmnet exec side cat /proc/net/dev", "lo:", "!eth")
	s.run(0, "rm ok")
	s.soon("xargs <journal", "owner starts healthy side starts side ends owner ends")
	s.soon("swarmnet doctor side", "whose network it shares, has ended")

	s.run(0, create+" --name vpn --cap-add NET_ADMIN -- sleep 1d; "+
		create+" --name app --network service:vpn -- sleep 1d")
	s.soon("swarmnet doctor app", "vpn has NET_ADMIN, but no tunnel")
	s.run(0, "swarmnet service update --health-cmd true vpn")
	s.awaitRunning("app", 1)
}

func TestE2ERunJoinsATaskOfAnotherNode(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 1)
	const create = "swarmnet service create --constraint node.hostname==n2 "
	c.sh("n1", create+"--name web --health-tcp 80 -- swarmnet whoami; "+
		create+"--name side --network service:web -- sleep 1d; "+
		create+"--name onhost --network host --health-tcp 80 -- swarmnet whoami")
	const get = " -- swarmnet probe get http://127.0.0.1/"
	c.sh(lab.Outside, c.laptop("admin")+"swarmnet run --rm --network container:web.1"+get, "web.1")
	c.sh("n2", "swarmnet run --rm --network container:side.1"+get, "web.1")
	c.sh("n1", "swarmnet run --rm --network container:onhost"+get, "onhost.1")
	c.sh("n1", "swarmnet run -d --name debug --network container:web -- sleep 1d 2>&1", "need --node")
	c.suffer("n2", daemonKilled)()
	c.scriptSays("n2", "swarmnet exec debug"+get, "web.1")
	c.sh("n1", "swarmnet service update -d --force web")
	c.scriptSays("n2", "swarmnet ps -a --filter name=debug", "Exited")
	c.scriptSays("n2", "swarmnet start debug", "a task that has ended")
}

func TestContainersDockerJoinsTasksAndKeepsSidecars(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker", "flock", "ldd")
	t.Parallel()
	s := stacks{managerWithWorkers(t, 1), t.TempDir()}
	s.withImage(programImage(t, "localhost/box:1", "exec sleep 1d"), "n1", "n2")
	s.file("s.yml", `version: "3.8"
x-base: &base {image: "localhost/box:1", stop_signal: KILL}
services:
  vpn: {<<: *base, hostname: gate, dns: 127.0.0.9, volumes: ["keys:/data"]}
  app:
    <<: *base
    network_mode: service:vpn
    volumes: ["files:/data"]
    deploy: {placement: {constraints: [node.hostname==n2]}}
  alone: {<<: *base, network_mode: none}
volumes: {keys: {}, files: {}}`)
	s.run(0, "swarmnet stack deploy --resolve-image never -c s.yml s; swarmnet exec s_app touch /data/kept")
	const run = "docker run --rm --network container:s_vpn.1 localhost/box:1 hostname"
	s.sh("n2", dockerAPI+run, "gate")
	s.run(125, dockerAPI+run, "is on another node")
	s.run(0, dockerAPI+`docker service update -d --no-resolve-image --constraint-rm node.hostname==n2 s_app
		docker service update -d --no-resolve-image --force s_alone
		docker service inspect --pretty s_app
		swarmnet service inspect -f '{{.Spec.Task.NetworkMode}}!' s_app s_alone`, "service:s_vpn!", "none!")
	s.soon("swarmnet volume move s_files n1", "moved to n1")
	s.soon("swarmnet --node n1 exec s_app.1 ls /data", "kept")
	s.run(0, dockerAPI+run, "gate")
	s.run(0, dockerAPI+`docker stack deploy -d --resolve-image never -c s.yml s
		swarmnet service inspect -f '{{.Spec.Task.NetworkMode}}!' s_app s_alone`, "keeps its place in network", "service:s_vpn!", "none!")
	s.run(0, "swarmnet stack rm s")
}
