package e2e

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

const fixedProject = `name: shop
services:
  db:
    image: localhost/app
    dns: 192.0.2.254
    environment: [VERSION]
    restart: always
    ports: ["8000:80"]
    networks:
      near: {ipv4_address: 10.7.0.9, ipv6_address: "fd00:7::9", mac_address: "02:00:00:00:00:07"}
      far: {ipv4_address: 10.8.0.9, mac_address: "02:00:00:00:00:08"}
      lan: {}
networks:
  near: {enable_ipv6: true, ipam: {config: [{subnet: 10.7.0.0/24}, {subnet: "fd00:7::/64"}]}}
  far: {external: true}
  lan:
    driver: macvlan
    driver_opts: {parent: eth0}
    ipam: {config: [{subnet: 192.0.2.0/24, ip_range: 192.0.2.200/32}]}
`

// onSocket lets Docker's client and Compose use the node's socket. `box ARGS` runs a container.
const onSocket = `export DOCKER_HOST=unix:///run/swarmnet/docker.sock
	box() { docker run -d --dns 192.0.2.254 "$@" localhost/app; }
`

func TestContainersOfAProjectHandOverTheirAddresses(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker")
	c := upForProjects(t, lab.Config{})
	sh := c.path + onSocket
	c.do("n1", sh+`docker network create -d overlay --attachable --subnet 10.8.0.0/24 far
		box --name peer --network far`)
	c.write("n2", "compose.yml", fixedProject)
	c.do("n2", sh+`VERSION=one docker-compose up -d; VERSION=two docker-compose up -d
		docker exec shop-db-1 sh -c 'echo $VERSION; busybox ip addr'`,
		"two", "10.7.0.9/", "fd00:7::9/", "10.8.0.9/", "192.0.2.200/", "02:00:00:00:00:07", "02:00:00:00:00:08")
	c.until("n1", sh+"timeout 3 docker exec peer get shop-db-1", "app")
	c.until(lab.Outside, "timeout 3 busybox wget -qO- 192.0.2.200", "app")
	c.do("n1", sh+"docker rename peer friend")
	c.until("n2", sh+"timeout 3 docker exec shop-db-1 get friend", "app")

	t.Log("conflicts are refused at the start, and only while the other container runs")
	c.fails("n2", sh+"box --name ip --network shop_near --ip 10.7.0.9", "shop-db-1")
	c.fails("n2", sh+"box --name mac --network shop_near --mac-address 02:00:00:00:00:07", "shop-db-1")
	c.fails("n2", sh+"box --name pool --network shop_lan", "no free address")
	c.fails("n2", sh+"box --name overlay --network far --ip 10.8.0.9", "shop-db-1")
	c.do("n2", sh+"docker stop shop-db-1; docker start ip mac pool overlay; docker exec mac get 10.7.0.9", "app")
	c.fails("n2", sh+"docker start shop-db-1", "shop_")
	c.do("n2", sh+"docker stop ip mac pool")

	t.Log("that also holds for a start with the daemon")
	c.suffer("n2", daemonKilled)()
	c.until("n2", sh+"docker inspect -f '{{.State.Error}}' shop-db-1", "held by container overlay")
	c.do("n2", sh+"docker rm -f overlay")
	c.suffer("n2", daemonKilled)()
	c.until("n1", sh+"timeout 3 docker exec friend get shop-db-1", "app")
}
