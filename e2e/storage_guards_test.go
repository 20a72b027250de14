package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

const guardedStack = `services:
  db:
    image: localhost/app
    dns: 192.0.2.254
    volumes: ["/run/$CHECKOUT:/uploads", "data:/data"] # in the order into which Docker sorts them
    deploy: {placement: {constraints: [node.hostname==n2]}}
volumes: {data: {}}
`

func TestContainersDoNotStartWithoutTheirData(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker")
	c := upForProjects(t, lab.Config{})
	c.write(lab.Outside, "stack.yml", guardedStack)
	// Without an answer from Docker, a node looks into its default store.
	c.do("n2", `mount -t tmpfs none /var/lib; store=/var/lib/docker/volumes
		for name in shop_data agent; do mkdir -p $store/$name/_data; echo orders >$store/$name/_data/f; done
		mkdir /run/one /run/two; touch /run/one/photo /run/two/.gitkeep`)
	const deploy, inDocker = "swarmnet stack deploy -c stack.yml shop", "Docker has data of that name on n2"
	c.types(1, "CHECKOUT=one "+deploy+" --dry-run", inDocker)
	c.types(125, "swarmnet --node n2 run --rm --dns 192.0.2.254 -v shop_data:/data localhost/app true", inDocker)
	refusal := c.types(1, "CHECKOUT=one "+deploy, inDocker)
	c.do("n2", strings.Split(refusal, "`")[1])
	c.types(0, "CHECKOUT=one "+deploy+"; swarmnet exec shop_db.1 cat /data/f; swarmnet service holds", "orders", "shop_data")

	t.Log("both clients finish an update of the constraints, which keeps the task")
	c.do("n1", dockerAPI+`before=$(swarmnet service ps -q shop_db)
		swarmnet service update --constraint-add node.hostname!=n8 shop_db
		docker service update --no-resolve-image --constraint-add node.hostname!=n9 shop_db
		test "$(swarmnet service ps -q shop_db)" = "$before"`)

	t.Log("a second checkout is refused")
	c.types(1, "CHECKOUT=two "+deploy, "shop_db would leave its data at /uploads")
	c.types(0, "swarmnet service scale shop_db=0; CHECKOUT=two "+deploy)

	t.Log("a node that the managers have not asked holds its task back")
	c.types(0, `swarmnet service create -d --name agent --mode global --constraint node.labels.agent==yes \
		--dns 192.0.2.254 --mount src=agent,dst=/data localhost/app
		swarmnet node update --label-add agent=yes n2`)
	c.soon("swarmnet service ps --no-trunc agent", inDocker)
	c.do("n2", "tar -C /var/lib/docker/volumes/agent/_data -c . | swarmnet volume import agent")
	c.soon("swarmnet --node n2 exec agent cat /data/f", "orders")
}
