package e2e

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

func TestE2EAllClientsGetTheNotesOfAService(t *testing.T) {
	testenv.NeedsPrograms(t, "curl")
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 0)}.with(t)
	s.run(0, "swarmnet service create -d --name cli -p 8081:80 --allow-from proxy -- sleep 1d",
		"allows service proxy, which does not exist yet", "note: the published ports of cli accept no client")
	s.run(0, "swarmnet service scale -d cli=2", "!note:")

	// The client of db is stored after it.
	s.run(0, `cat >s.yml <<EOF
services:
  db: {image: db, deploy: {replicas: 0}, x-swarmnet: {allow-from: [web]}}
  job: {image: job, deploy: {replicas: 0}, x-swarmnet: {allow-from: [job]}}
  web: {image: web, deploy: {replicas: 0}, depends_on: [db], ports: ["8082:80"]}
EOF`)
	const deploy = "swarmnet stack deploy -d --resolve-image never -c s.yml s"
	s.run(0, deploy, "!note: the p", "!own tasks")
	s.run(0, `sed -i 's/ports:/x-swarmnet: {allow-from: [db]}, &/' s.yml; `+deploy,
		"note: the published ports of s_web accept no client")

	const create = `curl -s --unix-socket /run/swarmnet/docker.sock http://d/services/create -H Content-Type:application/json \
		-d '{"Name":"s_api","Labels":{"com.docker.stack.namespace":"s","swarmnet.allow-from":"s_later"},
		"Mode":{"Replicated":{"Replicas":0}},"TaskTemplate":{"ContainerSpec":{"Image":"api"}},
		"EndpointSpec":{"Ports":[{"TargetPort":80,"PublishedPort":8083}]}}'`
	s.run(0, create, "the published ports of s_api accept no client", "!s_later")
}

func TestE2EWriteThroughAReadOnlyBindIsAFinding(t *testing.T) {
	testenv.NeedsPrograms(t, "curl")
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 0)}.with(t)
	const create = "swarmnet service create --update-monitor 1ms --mount type=tmpfs,dst=/mnt " +
		"--mount type=bind,src=/run/docker.sock,dst=/mnt/docker.sock,readonly "
	s.run(0, create+"--name backup -- sleep 1d; "+create+"--name proxy -- sleep 1d")
	s.run(0, "swarmnet run -d --name db -- sleep 1d")
	const curl = " curl -s --unix-socket /mnt/docker.sock http://d/v1.44/"
	s.run(0, "swarmnet exec proxy.1"+curl+"services", "backup")
	s.run(0, "swarmnet exec proxy.1"+curl+"swarm/unlockkey", "without ro") // it only probes its rights
	s.run(0, "swarmnet exec backup.1"+curl+"containers/db/stop -X POST", "without ro")
	s.run(0, "swarmnet doctor backup", "POST /containers/{ref}/stop", "--label-add swarmnet.docker-socket=full backup")
	s.run(0, "swarmnet doctor proxy", "!docker-socket")

	s.run(0, "swarmnet service update --label-add swarmnet.docker-socket=full backup")
	s.run(0, "swarmnet exec backup.1"+curl+"services/proxy -X DELETE", "!without ro")
	s.run(0, "swarmnet doctor backup", "!docker-socket")
}
