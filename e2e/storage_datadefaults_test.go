package e2e

import (
	"strings"
	"testing"
)

// plainShop is written for Swarm, and has each kind of data.
const plainShop = `version: "3.8"
services:
  db: {image: app, volumes: ["/run/shop/data:/data"], ` + quickRestarts + `}
  cache: {image: app, volumes: [/cache], ` + quickRestarts + `}
  web: {image: app, volumes: ["uploads:/uploads"], dns: 127.0.0.1, deploy: {replicas: 1, update_config: {monitor: 1ms}}}
volumes: {uploads: {}}
`

// startOn runs a script while only one of the nodes n1 to n3 takes tasks.
func (s stacks) startOn(node, script string, pieces ...string) {
	s.t.Helper()
	const set = "for n in n1 n2 n3; do swarmnet node update --availability "
	s.run(0, set+"pause $n; done; swarmnet node update --availability active "+node)
	s.run(0, script, pieces...)
	s.run(0, set+"active $n; done")
}

func TestContainersKeepTheirDataByDefault(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	s := composeLab(t).project(t, "shop", plainShop)
	s.ownFolders()
	for _, node := range []string{"n1", "n2", "n3"} {
		s.sh(node, "mkdir -p /run/own; hostname >/run/own/f; ln -s /dev/null /run/device")
	}
	const uploads = " --dns 127.0.0.1 -v shop_uploads:/data "
	s.sh("n2", "swarmnet run --name early"+uploads+"--image localhost/app -- true")
	const create = " service create -q --dns 127.0.0.1 --update-monitor 1ms --mount type=bind,dst=/data,src=/run/"
	s.startOn("n3", deployShop+`
		swarmnet`+create+`own --name ours --image localhost/app
		swarmnet`+create+`device --name device --image localhost/app
		`+dockerAPI+`docker`+create+`own --name theirs --no-resolve-image localhost/app`)

	t.Run("anonymous volume", func(t *testing.T) {
		s := s.project(t, "shop", plainShop)
		s.run(0, "swarmnet exec shop_cache.1 sh -c 'echo carts >/cache/f'")
		s.run(0, dockerAPI+"docker stack deploy --resolve-image never -c compose.yml shop; "+
			"swarmnet service update --force shop_cache")
		s.reads("shop_cache", "/cache/f", "carts")
	})
	t.Run("replicas", func(t *testing.T) {
		s := s.project(t, "shop", plainShop)
		pieces := []string{"different volume shop_uploads on each node", "node.hostname==n3"}
		s.keeps(1, "swarmnet service scale shop_web=2", pieces...)
		s.keeps(1, dockerAPI+"docker service scale -d shop_web=2", pieces...)
		s.keeps(1, "sed 's/replicas: 1/replicas: 2/' compose.yml | "+strings.Replace(deployShop, "compose.yml", "-", 1),
			pieces...)
	})
	t.Run("container", func(t *testing.T) {
		s := s.project(t, "shop", plainShop)
		pieces := []string{"the data of volume shop_uploads is on n3", "!arning"}
		s.run(125, "swarmnet run --rm"+uploads+"--image localhost/app -- true", pieces...)
		s.run(125, "swarmnet --node n2 run --rm"+uploads+"--image localhost/app -- true", pieces...)
		s.run(1, dockerAPI+"docker create"+uploads+"localhost/app", pieces...)
		s.run(0, "swarmnet --node n3 run --rm"+uploads+"--image localhost/app -- true")
		s.advises("n2", "swarmnet start early", "is on n3")
		s.advises("n2", "swarmnet volume export -o /run/t.tar shop_uploads", "is on n3")
	})
	t.Run("drain", func(t *testing.T) {
		s := s.project(t, "shop", plainShop)
		s.run(0, "swarmnet node update --availability drain n3", "theirs.1 waits for its data")
		for _, service := range []string{"shop_db", "shop_cache", "ours", "theirs"} {
			s.soon("swarmnet service ps --no-trunc "+service, "waits for its data on node n3")
		}
		s.soon("swarmnet service ps -f node=n1 -f node=n2 device", "Running")
	})
}
