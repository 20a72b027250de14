package e2e

import (
	"fmt"
	"testing"
)

// The key a_db of the stack shop and the key db of shop_a both give the name shop_a_db.
func TestContainersOfStacksWithOverlappingNames(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	c := managerWithWorkers(t, 0)
	c.withWhoami("n1")
	c.awaitContainerd("n1")
	deploy := func(client, stack, service, settings, objects string) string {
		file := fmt.Sprintf(`{version: "3.8", services: {%s: {image: %q, dns: 127.0.0.9, stop_signal: KILL, %s}}, %s}`,
			service, whoamiImage, settings, objects)
		return fmt.Sprintf("%secho %s >/run/content; echo '%s' >/run/stack.yml\n"+
			`%s stack deploy --resolve-image never -c /run/stack.yml %[2]s 2>&1 && echo accepted || echo refused`+"\n",
			dockerAPI, stack, file, client)
	}
	const inFile = "{file: /run/content}"
	c.sh("n1", deploy("swarmnet", "shop", "a_web", `volumes: ["a_db:/data"], networks: [a_net], secrets: [a_key], configs: [a_conf]`,
		"volumes: {a_db: {}}, networks: {a_net: {}}, secrets: {a_key: "+inFile+"}, configs: {a_conf: "+inFile+"}"), "accepted")
	c.sh("n1", "swarmnet exec shop_a_web sh -c 'echo orders >/data/file'")

	const mountsDB, declaresDB = `volumes: ["db:/data"]`, "volumes: {db: {}}"
	for _, client := range []string{"swarmnet", "docker"} {
		c.bash("n1", deploy(client, "shop_a", "x", mountsDB, declaresDB), "refused", "shop_a_db", "stack shop")
		c.bash("n1", deploy(client, "shop_a", "x", "secrets: [key]", "secrets: {key: "+inFile+"}"), "refused", "shop_a_key")
		c.bash("n1", deploy(client, "shop_a", "x", "configs: [conf]", "configs: {conf: "+inFile+"}"), "refused", "shop_a_conf")
		c.bash("n1", deploy(client, "shop_a", "x", "networks: [net]", "networks: {net: {}}"), "refused", "shop_a_net")
		c.bash("n1", deploy(client, "shop_a", "web", "init: false", "volumes: {}"), "refused", "shop_a_web")
	}

	t.Log("the data of a removed stack")
	c.sh("n1", "swarmnet stack rm shop")
	c.awaitOutput("n1", "swarmnet volume ls --cluster", "shop_a_db")
	for _, client := range []string{"swarmnet", "docker"} {
		c.bash("n1", deploy(client, "shop_a", "x", mountsDB, declaresDB), "refused", "has the data of stack shop")
	}
	c.sh("n1", deploy("swarmnet", "shop", "pg", `volumes: ["a_db:/data"]`, "volumes: {a_db: {}}"), "accepted")
	c.sh("n1", deploy("swarmnet", "shop_a", "x", mountsDB, "volumes: {db: {name: shop_a_db}}")+
		"swarmnet exec shop_a_x cat /data/file", "accepted", "orders")
}
