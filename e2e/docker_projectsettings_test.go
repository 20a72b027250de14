package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

const settingsProject = `name: shop
x-app: &app {image: localhost/app, dns: 192.0.2.254}
services:
  bridge: {<<: *app, networks: [private], ports: ["8001:80"]}
  ports: {<<: *app, networks: [dual], ports: ["0.0.0.0:8002:80", "[::]:8002:80"]}
  names: {<<: *app, networks: [LONG, far], container_name: LONG}
  proc: {<<: *app, volumes: ["/proc:/proc"]}
  devices: {<<: *app, volumes: ["/dev:/host"], device_cgroup_rules: ["c *:229 rw"]}
  tmpfs: {<<: *app, tmpfs: ["/fast:noatime,suid,size=1m,nr_inodes=77"]}
  ipv4: {<<: *app, networks: {single: {ipv4_address: 10.7.0.9, ipv6_address: "fd00:7::9"}}}
  links: {<<: *app, image: localhost/links, volumes: ["./table:/etc/mtab:ro", "./table:/mounts"], read_only: true}
networks:
  private:
    driver_opts:
      com.docker.network.bridge.name: br-shop
      com.docker.network.bridge.host_binding_ipv4: 127.0.0.1
      com.docker.network.bridge.enable_ip_masquerade: 1
      com.docker.network.container_iface_prefix: lan
  dual: {enable_ipv6: true}
  single: {enable_ipv6: false, ipam: {config: [{subnet: 10.7.0.0/24}, {subnet: "fd00:7::/64"}]}}
  far: {driver: overlay, attachable: true}
  LONG: {}
`

func TestContainersOfAProjectWithRareSettings(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker")
	c := upForProjects(t, lab.Config{})
	links := labimage.New(map[string]any{"Cmd": []string{"/bin/sleep", "1d"}, "StopSignal": "SIGKILL"},
		busyboxLayer(t), []labimage.File{{Name: "mounts", Link: "proc/self/mounts"}})
	c.must("n1", "load", "-i", imageArchive(t, "localhost/links:latest", links))
	c.write("n1", "compose.yml", strings.ReplaceAll(settingsProject, "LONG", strings.Repeat("long", 20)))
	c.write("n1", "table", "ours,")
	for service, check := range map[string][]string{ // a script, and parts of its output
		"bridge": {"inside busybox ip link; docker port shop-bridge-1; busybox wget -qO- 127.0.0.1:8001; " +
			"! busybox wget -qO- 192.0.2.1:8001", "no interface br-shop", "lan0", "-> 127.0.0.1:8001", "refused"},
		"ports": {"docker port shop-ports-1; busybox wget -qO- 192.0.2.1:8002", "0.0.0.0:8002", "[::]:8002"},
		"names": {"docker-compose up -d --force-recreate names; inside get names", "app"},
		"proc":  {"inside cat /proc/$$/comm; docker update --restart always shop-proc-1"},
		"devices": {`inside sh -c ': </host/fuse'; box --name plain -v /dev:/host
			! docker exec plain sh -c ': </host/fuse'`, "not permitted"},
		"tmpfs": {"inside cat /proc/mounts", "/fast tmpfs rw,nodev,noexec,noatime,size=1024k,nr_inodes=77"},
		"ipv4": {`inside busybox ip addr; box --name late
			docker network connect --ip6 fd00:7::8 shop_single late`, "10.7.0.9/", "the IPv6 address has no effect"},
		"links": {"docker-compose restart links; inside cat /etc/mtab /mounts | tr -d '\\n'", "ours,ours,"},
	} {
		t.Run(service, func(t *testing.T) {
			c := c
			c.t = t
			c.do("n1", c.path+onSocket+"service="+service+`; inside() { docker-compose exec -T $service "$@"; }
				docker-compose up -d $service; `+check[0], check[1:]...)
		})
	}
	c.do("n1", c.path+onSocket+`docker network create --ipv6 dual
		box --name named -h a --domainname b.example --network dual -p 0.0.0.0:8003:80 -p 192.0.2.99:8004:81 2>&1
		docker exec named busybox hostname -f; docker port named 80 | xargs -I{} echo "<{}>" | xargs`, "\n<0.0.0.0:8003>\n",
		"no address 192.0.2.99", "a.b.example")
	const create = "docker network create bad -o com.docker.network.bridge."
	for command, why := range map[string]string{
		create + "gateway_mode_ipv4=routed":                                            "is not possible",
		create + "host_binding_ipv4=here":                                              "an IPv4 address",
		"box --device-cgroup-rule 'c 99999999999:1 r'":                                 "write it like",
		"box --tmpfs /t:bind":                                                          "is unknown",
		"docker service create -d --mount type=bind,src=/proc,dst=/proc localhost/app": "its own /dev and /proc",
	} {
		c.fails("n1", c.path+onSocket+command, why)
	}
}

func TestContainersOfAProjectKeepTheirTag(t *testing.T) {
	longContainers(t)
	c := upForProjects(t, lab.Config{})
	r := c.serveRegistry("n1")
	const image = localRegistry + "/app:1"
	old := r.Push("1", release(t, "former", 0))
	r.Push("1", release(t, "present", 0))
	c.write("n1", "compose.yml", "{name: shop, services: {db: {image: '"+image+"', init: true, dns: 192.0.2.254}}}")
	c.do("n1", c.path+`swarmnet compose up -d
		swarmnet service create --name old --dns 192.0.2.254 --constraint node.hostname==n1 --image `+image+"@"+old+`
		swarmnet compose up -d; swarmnet compose exec db cat /tmp/index.html`, "present")
}
