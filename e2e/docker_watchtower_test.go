package e2e

import (
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

const watchedProject = `name: shop
x-all: &all {image: "` + plainRegistry + `/app:1", entrypoint: [httpd, -f, -p, "81"], init: true, dns: 192.0.2.254}
services:
  db: {<<: *all, networks: {back: {ipv4_address: 198.51.100.9}}}
  web: {<<: *all, networks: [default, back], links: ["db:store"], ports: ["8000:81"]}
  held: {<<: *all, labels: [com.centurylinklabs.watchtower.enable=false]}
networks:
  back: {ipam: {config: [{subnet: 198.51.100.0/24}]}}
`

func TestContainersOfAProjectAreUpdatedByWatchtower(t *testing.T) {
	slowContainers(t)
	program, _ := filepath.Abs("../.cache/watchtower/watchtower") // make e2e SUITE=slow-containers builds it
	needContainers(t, program, "docker", "docker-registry", "openssl")
	c := upForProjects(t, lab.Config{DaemonArgs: []string{"--insecure-registry", plainRegistry}})
	c.startRegistries()
	c.do("n2", "mkdir -p "+c.DockerConfig("n2"))
	c.logIn("n2", registryPassword)
	c.write("n2", "compose.yml", watchedProject)
	do := func(text string, pieces ...string) {
		t.Helper()
		c.do("n2", c.path+"DOCKER_HOST=unix:///run/swarmnet/docker.sock\n"+text, pieces...)
	}
	update := func(version string, pieces ...string) {
		t.Helper()
		c.pushApp(version)
		do("docker inspect -f '{{.Image}}' shop-db-1 >previous; "+program+" --run-once --cleanup --no-color",
			append(pieces, "Failed=0 Scanned=2 Updated=2")...)
		for _, host := range []string{"store", "db", "198.51.100.9"} {
			c.until("n2", "swarmnet exec shop-web-1 wget -qO- http://"+host+":81/version", version)
		}
		c.soon("timeout 5 busybox wget -qO- 192.0.2.2:8000/version", version)
	}
	c.pushApp("one")
	do("docker-compose up -d")

	t.Log("the cleanup spares an image that another container runs")
	update("two", "cannot be forced")
	do("docker image inspect $(cat previous) >/dev/null")
	do("docker restart shop-held-1; docker exec shop-held-1 cat version", "one")

	t.Log("Watchtower's own containers are updated, too, and their image is removed")
	update("three")
	do("docker image inspect $(cat previous) || true", "No such image")
	do(program+" --run-once --no-color", "Failed=0 Scanned=2 Updated=0")
	do(`docker-compose up -d; docker-compose down; test -z "$(docker ps -aq)"`)
}
