package e2e

import (
	"fmt"
	"path/filepath"
	"testing"
)

// upForTools returns a cluster of two nodes, on whose manager the image talker can run.
func upForTools(t *testing.T, programs ...string) stacks {
	t.Helper()
	needContainers(t, programs...)
	t.Parallel()
	s := stacks{managerWithWorkers(t, 1), t.TempDir()}
	s.withTalker()
	s.awaitContainerd("n1")
	return s
}

func TestContainersAreFoundByPrometheus(t *testing.T) {
	slowContainers(t)
	s := upForTools(t, "prometheus", "curl")
	s.run(0, `swarmnet network create -d overlay --ipv6 back
		swarmnet service create -d --name web -l team=a --network back -p 8080:80 --replicas 2 --image `+talker+`
		swarmnet service create -d --name plain --mode global -p published=9100,target=80,mode=host -- swarmnet whoami`)
	config := "scrape_configs:\n"
	for _, role := range []string{"tasks", "services", "nodes"} {
		config += fmt.Sprintf("- {job_name: %s, dockerswarm_sd_configs: [{role: %[1]s, refresh_interval: 1s, "+
			"host: 'unix:///run/swarmnet/docker-ro.sock'}]}\n", role)
	}
	s.file("prometheus.yml", config)
	s.run(0, "prometheus --config.file prometheus.yml --storage.tsdb.path data "+
		"--web.listen-address 127.0.0.1:9090 >log 2>&1 </dev/null &")
	for target, count := range map[string]int{
		`job="tasks",.*network_name="back",.*service_label_team="a",.*task_state="running"`: 2,
		`__address__="192.0.2.[12]:9100",job="tasks",.*service_name="plain"`:                2,
		`__address__="10[.0-9]*:8080",job="services",.*network_name="back"`:                 1,
		`__address__="192.0.2.2:80",job="nodes",.*node_hostname="n2",.*node_role="worker"`:  1,
	} {
		s.awaitOutput("n1", `curl -s --noproxy '*' 127.0.0.1:9090/api/v1/targets | python3 -c '
import json, sys
for t in json.load(sys.stdin)["data"]["activeTargets"]:
    labels = t["discoveredLabels"]
    print(",".join("%s=\"%s\"" % (k, labels[k]) for k in ["__address__", "job"] + sorted(labels)))
' | grep -c '`+target+"'", fmt.Sprint("^", count, "$"))
	}
}

// Two files are left out: Docker passes over keys of the one, and the other has an option that only it knows.
// Docker makes paths absolute, so only swarmnet's deploy can label a service that has relative ones.
func TestContainersOfPublicFilesByBothDeploys(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	dir, _ := filepath.Abs("../client/docker/compose/testdata/public")
	stacks{managerWithWorkers(t, 0), t.TempDir()}.run(0, dockerAPI+`n=0
		swarmnet network create -d overlay proxy; echo a | swarmnet secret create token -
		swarmnet volume create scripts
		for file in $(grep -L '^#> refused' `+dir+`/*.yml | grep -v -e hardened -e robot); do
			deploy="stack deploy --detach --resolve-image never -c $file p$((n += 1))"
			docker $deploy; docker $deploy
			swarmnet $deploy --dry-run >plan
			if grep -v -e '^update service' -e 'relative-binds' -e 'would change' plan; then exit 1; fi
			swarmnet $deploy; swarmnet $deploy | grep 'is unchanged'
		done`, "stack p13 is unchanged")
}

const dockerPySwarm = `
import docker, sys, time
from docker.types import ConfigReference, EndpointSpec, SecretReference, ServiceMode
image, c = sys.argv[1], docker.from_env(version="auto")
def soon(condition):
    for _ in range(1800):
        if condition(): return
        time.sleep(0.1)
    raise AssertionError("it does not happen")
def running(): return [t for t in web.tasks({"desired-state": "running"}) if t["Status"]["State"] == "running"]
events = c.events(decode=True, filters={"type": "service"})
net = c.networks.create("back", driver="overlay", labels={"a": "b"})
secret, config = c.secrets.create(name="pw", data=b"sesame"), c.configs.create(name="page", data=b"hello")
web = c.services.create(image, name="web", networks=["back"], env=["A=1"], mode=ServiceMode("replicated", 2),
    secrets=[SecretReference(secret.id, "pw")], configs=[ConfigReference(config.id, "page")],
    endpoint_spec=EndpointSpec(ports={8080: 80}))
assert next(events)["Actor"]["Attributes"]["name"] == "web"
soon(lambda: len(running()) == 2)
box = c.containers.get(running()[0]["Status"]["ContainerStatus"]["ContainerID"])
files = box.exec_run("cat /run/secrets/pw /page")
assert files == (0, b"sesamehello"), files
assert b"said\n" in b"".join(web.logs(stdout=True))
web.reload()
assert web.attrs["Spec"]["TaskTemplate"]["Networks"] == [{"Target": net.id}], web.attrs
before = {t["ID"] for t in running()}
web.scale(3)
soon(lambda: len(running()) == 3)
assert before < {t["ID"] for t in running()}
try: web.update(env=["A=2"]); raise AssertionError("an outdated version is accepted")
except docker.errors.APIError as e: assert "update out of sequence" in str(e), e
web.reload()
web.force_update()
soon(lambda: not before & {t["ID"] for t in running()})
worker = c.nodes.list(filters={"role": "worker"})[0]
worker.update(dict(worker.attrs["Spec"], Labels={"zone": "a"}))
assert c.nodes.list(filters={"node.label": "zone=a"}) == [worker] and c.swarm.attrs["JoinTokens"]["Worker"]
assert c.networks.list(filters={"label": "a=b"}) == [net] and c.secrets.list() == [secret]
for thing in web, secret, config, net: thing.remove()
assert c.services.list() == [] and c.configs.list() == []
`

func TestContainersOfServicesByDockerPy(t *testing.T) {
	slowContainers(t)
	s := upForTools(t, "/usr/bin/python3")
	s.file("swarm.py", dockerPySwarm)
	s.run(0, dockerAPI+"/usr/bin/python3 swarm.py "+talker)
}

const playbook = `
- hosts: localhost
  gather_facts: false
  vars: {ansible_python_interpreter: /usr/bin/python3}
  collections: [community.docker]
  tasks:
  - docker_swarm: {state: present, task_history_retention_limit: 3}
  - docker_node: {hostname: n2, labels: {zone: a}}
  - docker_network: {name: back, driver: overlay, attachable: true, ipam_config: [{subnet: 10.9.0.0/24}]}
  - docker_secret: {name: pw, data: sesame}
  - docker_config: {name: page, data: hello}
  - docker_swarm_service:
      name: web
      image: ` + talker + `
      resolve_image: true
      replicas: 2
      env: {A: "1"}
      labels: {team: a}
      hosts: {db: 192.0.2.9}
      cap_add: [NET_ADMIN]
      networks: [{name: back, aliases: [www]}]
      publish: [{published_port: 8080, target_port: 80}]
      secrets: [{secret_name: pw, filename: key, mode: 0400}]
      configs: [{config_name: page, filename: /page}]
      mounts: [{type: volume, source: data, target: /data}]
      healthcheck: {test: "true", interval: 1s}
      logging: {driver: json-file, options: {max-size: 1m}}
      placement: {constraints: ["node.role == manager"]}
      reservations: {memory: 8M}
      restart_config: {condition: on-failure}
      update_config: {parallelism: 2, order: start-first}
`

func TestContainersByAnsible(t *testing.T) {
	slowContainers(t)
	s := upForTools(t, "/usr/bin/ansible-playbook")
	s.file("play.yml", playbook)
	const play = dockerAPI + "HOME=$PWD LC_ALL=C.UTF-8 /usr/bin/ansible-playbook --diff play.yml </dev/null | cat"
	s.run(0, play, "changed=6", "failed=0")
	s.printsSoon("2/2", "service", "ls")
	s.run(0, "swarmnet service update -d --allow-from 10.0.0.0/8 web; "+play, "ok=6", "changed=0")
}

// initBothClusters makes n1 a manager of Swarm and of swarmnet.
func (c engineLab) initBothClusters() {
	c.do("n1", "docker swarm init --advertise-addr 192.0.2.1 --data-path-port 4790 --default-addr-pool 10.99.0.0/16")
	c.stopDaemon("n1")
	c.startDaemon("n1", "--gossip-port", "7947")
	c.must("n1", "cluster", "init")
}

// The tasks stay without a node, because Swarm could not run them on a kernel without IPVS.
func TestContainersAnswerLikeSwarm(t *testing.T) {
	slowContainers(t)
	const service = `{"Name":"web","Labels":{"a":"b"},"EndpointSpec":{"Ports":[{"TargetPort":80,"PublishedPort":8080}]},
		"UpdateConfig":{"Parallelism":2},"TaskTemplate":{"Networks":[{"Target":"back"}],
		"Placement":{"Constraints":["node.labels.none == 1"]},"ContainerSpec":{"Image":"` + whoamiImage + `",
		"Secrets":[{"SecretName":"pw","SecretID":"{{pw}}","File":{"Name":"pw","UID":"0","GID":"0","Mode":256}}]}}}`
	c := upWithPeers(t)
	c.comparePeers([]peerRequest{
		{status: 503, line: "GET /services", says: `"This node is not a swarm manager.`},
		{status: 503, line: "GET /swarm", says: `"This node is not a swarm manager.`},
		{status: 503, line: "POST /swarm/leave", says: `"This node is not part of a swarm"`},
		{status: 200, line: "GET /version", lacks: ".BuildTime .Components.0.Details.BuildTime"},
	})
	c.initBothClusters()
	c.comparePeers([]peerRequest{
		{status: 503, line: `POST /swarm/init {"ListenAddr":"0.0.0.0:2377"}`, says: `"This node is already part of ` +
			`a swarm. Use \"docker swarm leave\" to leave this swarm and join another one."`},
		{status: 503, line: `POST /swarm/join {"ListenAddr":"0.0.0.0:2377","RemoteAddrs":["192.0.2.1"]}`,
			says: "This node is already part of a swarm"},
		{status: 200, line: "GET /swarm", lacks: ".Spec.Raft.*"},
		{status: 200, line: "GET /info", keep: "node=.Swarm.NodeID", lacks: `.BridgeNf* .KernelMemory* .*Commit.Expected
			.DriverStatus.0 .RegistryConfig.* .Runtimes.* .SecurityOptions.0 .Warnings .CgroupVersion .*.Raft.*
			.Swarm.*.*.Raft.* .DefaultAddressPools`},
		{status: 200, line: "GET /nodes"},
		{status: 200, line: "GET /nodes/{{node}}", keep: "v=.Version.Index"},
		{status: 400, line: `POST /nodes/{{node}}/update {"Role":"manager","Availability":"active"}`},
		{status: 404, line: "GET /nodes/nosuch", says: "node nosuch not found"},
		{status: 201, line: `POST /networks/create {"Name":"back","Driver":"overlay","Labels":{"a":"b"}}`},
		{status: 409, line: `POST /networks/create {"Name":"back","Driver":"overlay","CheckDuplicate":true}`,
			says: "network with name back already exists"},
		{status: 200, line: `GET /networks?filters={"label":["a=b"]}`, says: `"Scope":"swarm"`},
		{status: 200, line: "GET /networks/back"},
		{status: 404, line: "GET /networks/nosuch", says: "network nosuch not found"},
		{status: 403, line: "DELETE /networks/host", says: "pre-defined"},
		{status: 201, line: `POST /secrets/create {"Name":"pw","Data":"eA=="}`, keep: "pw=.ID"},
		{status: 409, line: `POST /secrets/create {"Name":"pw","Data":"eA=="}`},
		{status: 400, line: `POST /secrets/create {"Name":"empty"}`},
		{status: 200, line: `GET /secrets?filters={"names":["pw"]}`, keep: "v=.0.Version.Index"},
		{status: 200, line: `POST /secrets/{{pw}}/update?version={{v}} {"Name":"pw","Labels":{"a":"b"}}`},
		{status: 404, line: "GET /secrets/nosuch", says: "secret nosuch not found"},
		{status: 201, line: `POST /configs/create {"Name":"page","Data":"eA=="}`},
		{status: 200, line: "GET /configs", lacks: ".0.Spec.Data"},
		{status: 200, line: "GET /configs/page", says: `"Data":"eA=="`},
		{status: 204, line: "DELETE /configs/page"},

		{status: 201, line: "POST /services/create " + service},
		{status: 409, line: `POST /services/create {"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"a"}}}`},
		{status: 400, line: `POST /services/create {"Name":"bare"}`},
		{status: 400, line: "POST /services/web/update " + service},
		{status: 500, line: "POST /services/web/update?version=1 " + service, says: "update out of sequence"},
	})
	for _, host := range []string{"", dockerAPI} {
		c.awaitOutput("n1", host+"docker service ps web", "Pending")
	}
	c.comparePeers([]peerRequest{
		{status: 200, line: "GET /services?status=true", lacks: ".0.Spec.TaskTemplate.ContainerSpec.Isolation"},
		{status: 200, line: "GET /services/web?insertDefaults=true", says: `"node.labels.none == 1"`,
			lacks: ".Spec.TaskTemplate.ContainerSpec.Isolation .Spec.TaskTemplate.ContainerSpec.DNSConfig"},
		{status: 400, line: `GET /services?filters={"nosuch":["a"]}`, says: "nvalid filter"},
		{status: 404, line: "GET /services/nosuch", says: "service nosuch not found"},
		{status: 200, line: `GET /tasks?filters={"service":["web"]}`, lacks: `.0.Spec.ContainerSpec.Isolation
			.0.NetworksAttachments.0.Network.Spec.*`},
		{status: 404, line: "GET /tasks/nosuch", says: "task nosuch not found"},
		{status: 400, line: "DELETE /secrets/pw"},
		{status: 400, line: "DELETE /networks/back"},
		{status: 200, line: "DELETE /services/web"},
		{status: 404, line: "DELETE /services/web"},
		{status: 204, line: "DELETE /secrets/pw"},
		{status: 200, line: "GET /swarm/unlockkey", says: `"UnlockKey":""`},
	})
}
