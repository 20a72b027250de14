package e2e

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

func TestContainersComeBackFromImportedVolumes(t *testing.T) {
	longContainers(t)
	needContainers(t)
	t.Parallel()
	s := stacks{cluster: withWorkers(t, 2, appArchive(t)), home: "/run"}
	const create = "swarmnet service create --update-monitor 1ms --rollback-monitor 1ms --image localhost/app --name "
	const activate = "swarmnet volume import --activate --node "
	s.run(0, `swarmnet node update --availability pause n3
		`+create+`db -v data:/data -v wal:/wal -- sh -c 'echo $SWARMNET_NODE >>/data/starts; touch /wal/log; serve'
		`+create+`reader -v data:/data:ro
		`+create+`other -v files:/files; swarmnet exec other.1 touch /files/saved
		for v in data wal files; do swarmnet volume export --pause -o $v.tar $v; done
		swarmnet exec db.1 touch /data/later`)
	s.run(1, activate+"n3 data <data.tar", "n3 takes no tasks")
	s.run(1, "swarmnet node update --availability active n3; "+activate+"n3 data <data.tar", "add --stop")
	s.run(0, "swarmnet --node n3 volume ls", "!data")

	t.Log("the host is lost")
	returns := s.suffer("n2", powerCut)
	s.soon("swarmnet doctor db", "volume import --activate")
	s.run(0, activate+"n3 data <data.tar", "also imported wal", "!warning")
	s.run(0, "swarmnet --node n3 volume prune -af; swarmnet volume ls --cluster -f node=n3", "data", "imported")
	s.run(0, activate+"n3 wal <wal.tar; swarmnet exec reader.1 test ! -e /data/later", "data stays on n2", "!warning")
	s.soon("swarmnet exec reader.1 cat /data/starts", "n2\nn3\n")
	s.run(0, "swarmnet volume import --node n3 files <files.tar")
	s.soon("swarmnet doctor other", "release --node n3 other.1")
	s.run(0, "swarmnet service release other.1")
	s.soon("swarmnet exec other.1 ls /files", "saved")

	t.Log("it returns")
	returns()
	s.awaitContainerd("n2")
	s.awaitOutput(lab.Outside, s.laptop("admin")+"swarmnet volume ls", "data +n2 +outdated")
	s.run(0, "swarmnet volume export --node n2 data | tar x ./starts ./later; test $(cat starts) = n2")

	t.Log("a rollback finds its volume")
	const toNewVolume = "swarmnet service update --mount-rm /files --mount-add src=new,dst=/new other\n"
	const leftByTasks = "until swarmnet --node n3 volume ls | grep -q 'for a rollback'; do sleep 0.1; done\n"
	s.run(0, toNewVolume+leftByTasks+`swarmnet --node n3 volume prune -af
		swarmnet service rollback other; swarmnet exec other.1 ls /files/saved`)
	s.run(0, toNewVolume+leftByTasks+"swarmnet --node n2 volume rm files; swarmnet --node n3 volume rm files")
	s.awaitOutput("n1", "swarmnet volume ls --cluster -q -f name=files", "^$")
	s.run(0, "swarmnet service rollback other", "no node has volume files any more")

	s.run(0, create+"web --replicas 2 --constraint node.hostname==n3 -v uploads:/uploads")
	s.soon("swarmnet volume ls --cluster -f name=uploads", "per-node")
	s.run(0, "swarmnet node rm --force n3", "warning: n3 has the only current copy of data, ", "uploads",
		"--activate")
	s.run(0, "swarmnet volume import --node n2 uploads <files.tar", "its data is on the removed node ", "!in use")
	s.run(0, `swarmnet service update --detach --constraint-rm node.hostname==n3 web
		swarmnet service release --node n2 web.2`)
	s.soon("swarmnet exec web.2 ls /uploads", "saved")
}

func TestContainersOutliveARestoreThatLacksTheirImage(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 2)}.with(t)
	s.startContainerd(three...)
	s.awaitContainerd(three...)
	s.run(0, "swarmnet node update --availability pause n1") // it leaves the cluster for the restore
	s.file("stack.yml", `x-quick: &quick {monitor: 1ms, parallelism: 0}
services:
  web: {image: localhost/site, ports: ["8080:80"], deploy: {replicas: 2, update_config: *quick}}
  db: {image: localhost/site, volumes: ["data:/data"], deploy: {update_config: *quick}}
  edge: {image: localhost/site, ports: [{mode: host, published: 81, target: 80}], deploy: {update_config: *quick}}
volumes: {data: {}}
`)
	release := func(number int) {
		page := labimage.File{Name: "index.html", Mode: 0o644, Data: fmt.Append(nil, "release ", number)}
		config := map[string]any{"Cmd": []string{"/bin/httpd", "-f", "-h", "/"}, "StopSignal": "SIGKILL"}
		image := imageArchive(t, "localhost/site:latest", labimage.New(config, append(busyboxLayer(t), page)))
		s.run(0, "swarmnet load -i "+image+"; swarmnet stack deploy -c stack.yml site")
	}
	release(1)
	backup := s.backUp()
	for number := range 3 {
		release(2 + number)
	}
	const running = "for n in n2 n3; do swarmnet --node $n ps -q -f status=running; done | sort"
	before := s.run(0, running)
	s.run(0, "for n in n1 n2 n3; do swarmnet --node $n image prune -f; done")

	reportsLate := s.suffer("n2", daemonStopped)
	s.run(0, "swarmnet cluster restore --force "+backup, "names the services whose image is gone")
	s.soon("swarmnet stack ps --no-trunc site", "addresses in use on n2:")
	reportsLate()
	for _, service := range []string{"web", "db", "edge"} {
		s.soon("swarmnet doctor site_"+service, "its newer tasks keep running")
	}
	s.soon(running, before)
	s.soon("swarmnet probe get "+web80("n1", 8080), "release 4")
	release(5)
	s.run(0, "swarmnet probe get "+web80("n1", 8080), "release 5")
}
