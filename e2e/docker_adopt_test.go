package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// ownPlugin installs swarmnet-cni in a directory of the test, and returns its path.
func ownPlugin(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "swarmnet-cni")
	if err := os.Symlink(binary, path); err != nil {
		t.Fatal(err)
	}
	return path
}

// callPlugin returns a script that calls swarmnet-cni for the container with the namespace /run/netns/ID.
func (c engineLab) callPlugin(command, id, ifname, network, more string) string {
	return fmt.Sprintf(`echo '{"cniVersion":"1.1.0","type":"swarmnet-cni","name":%q%s}' | CNI_COMMAND=%s CNI_PATH=/run \
		CNI_CONTAINERID=%[4]s CNI_ARGS=K8S_POD_NAME=%[4]s CNI_NETNS=/run/netns/%[4]s CNI_IFNAME=%s %s`,
		network, more, command, id, ifname, ownPlugin(c.t))
}

func TestE2EPluginAdoptsNamespaces(t *testing.T) {
	long(t)
	testenv.NeedsPrograms(t, "ip")
	t.Parallel()
	c := upForEngines(t)
	const in, theirs = "nsenter --net=/run/netns/a ", "ip -4 -o addr show eth0; ip route show dev eth0"
	c.do("n2", `for ns in a b c; do ip netns add $ns; done; ln -s /proc/1/ns/net /run/netns/host; mkfifo /run/netns/pipe
		`+in+`sh -ec 'ip link add eth0 type veth peer name far; ip link set eth0 up; ip link set far up
			ip addr add 172.30.0.2/24 dev eth0; ip route add default via 172.30.0.1'
		setsid `+in+`swarmnet whoami >/dev/null 2>&1 </dev/null &`)

	t.Log("refusals change nothing")
	port := func(n int) string { return fmt.Sprintf(`"portMappings":[{"hostPort":%d,"containerPort":80}]`, n) }
	for reason, script := range map[string]string{
		"has an interface eth0 already": c.callPlugin("ADD", "a", "eth0", "app", ""),
		"nowhere":                       c.callPlugin("ADD", "a", "net1", "nowhere", ""),
		"nobody":                        c.callPlugin("ADD", "a", "net1", "app", `,"service":"nobody"`),
		"taken by service web":          c.callPlugin("ADD", "a", "net1", "app", `,"runtimeConfig":{`+port(8080)+`}`),
		"overlay and bridge":            c.callPlugin("ADD", "a", "net1", "host", ""),
		"namespace of the host":         c.callPlugin("ADD", "host", "net1", "app", ""),
		"no network namespace":          c.callPlugin("ADD", "pipe", "net1", "app", ""),
	} {
		c.fails("n2", script, reason)
	}
	c.nothingLeft()
	c.do("n2", "rm /run/netns/pipe") // ip would open it
	before := c.do("n2", in+"sh -c '"+theirs+"'", "172.30.0.2", "default")

	const member = `,"service":"web","runtimeConfig":{"aliases":["pal"],"ips":["10.7.0.77/24"],`
	add := c.callPlugin("ADD", "a", "net1", "app", member+port(8085)+"}")
	result := c.do("n2", add, "10.7.0.77/24", `"gateway": "10.7.0.1"`, "127.0.0.11")
	c.do("n2", add, result)
	check := c.callPlugin("CHECK", "a", "net1", "app", `,"prevResult":`+result)
	c.do("n2", check)
	c.fails("n2", strings.Replace(check, "10.7.0.77", "10.7.0.78", 1), "does not know")
	c.named("10.7.0.77", "a", "pal", "web")
	c.published("n1", 8080, 1)
	c.published("n2", 8085, 1)
	c.do("n2", c.callPlugin("ADD", "a", "net2", "bridge", ""))
	c.do("n2", `[ "$(swarmnet ps --format '{{.Names}}')" = a ]`)
	c.do("n2", in+"sh -c '"+theirs+"'", before)

	t.Log("the daemon misses a DEL")
	c.do("n2", c.callPlugin("ADD", "b", "eth0", "app", "")+"\n"+c.callPlugin("ADD", "c", "eth0", "app", ""))
	c.ok(c.Stop("n2", true))
	c.fails("n2", c.callPlugin("STATUS", "", "", "app", ""), `"code": 50`)
	c.fails("n2", c.callPlugin("DEL", "b", "eth0", "app", ""), `"code": 11`)
	c.do("n2", "ip netns del b")
	c.published("n1", 8080, 1)
	c.ok(c.Start(t.Context(), "n2"))
	c.until("n2", c.callPlugin("STATUS", "", "", "app", "")+"; swarmnet ps -a >all; absent ' b *-$' all")
	c.do("n2", c.callPlugin("DEL", "b", "eth0", "app", "")+"; swarmnet ps -a | grep ' c *-$'")

	c.do("n2", c.callPlugin("GC", "", "", "app", `,"cni.dev/valid-attachments":[{"containerID":"a","ifname":"net1"}]`))
	c.until("n2", check+"; swarmnet ps -a >all; absent ' c *-$' all")
	c.do("n2", c.callPlugin("DEL", "a", "net1", "app", "")+"\n"+in+"ip link show net2; ! "+in+"ip link show net1")
	c.fails("n2", check, "no endpoint")
	c.do("n2", c.callPlugin("DEL", "a", "net2", "bridge", ""))
	c.nothingLeft()
	c.do("n2", in+"sh -c '"+theirs+"'; "+in+"ip rule >rules; absent 1000 rules", before)

	t.Log("no sandbox outlives its boot")
	c.do("n2", add)
	c.ok(c.Kill("n2"))
	c.ok(c.Start(t.Context(), "n2"))
	c.nothingLeft()
}

const podmanConf = `[containers]
default_ulimits = []
cgroups = "enabled"
[network]
network_backend = "cni"
network_config_dir = "%s/net.d"
cni_plugin_dirs = [%q, "/usr/lib/cni"]
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
runtime = "runc"
`

const podmanNetwork = `{"cniVersion": "1.0.0", "name": "app", "plugins": [{"type": "swarmnet-cni", "service": "web",
	"capabilities": {"portMappings": true, "aliases": true, "ips": true, "mac": true}}]}`

func TestContainersOfPodmanAreMembers(t *testing.T) {
	longContainers(t)
	needContainers(t, "podman")
	t.Parallel()
	c := upForEngines(t)
	c.write("n2", "containers.conf", fmt.Sprintf(podmanConf, c.dir("n2"), filepath.Dir(ownPlugin(t))))
	c.write("n2", "net.d/app.conflist", podmanNetwork)
	const podman = `CONTAINERS_CONF="$1/containers.conf" podman `
	c.do("n2", "mount -t tmpfs none /var/lib; "+podman+"load -i "+whoamiArchive(t)) // podman has fixed paths there
	c.do("n2", podman+"run -d --name one --network app --network-alias pal --ip 10.7.0.77 -p 8085:80 "+
		"--dns 127.0.0.11 --ulimit nofile=1024 --ulimit nproc=1024 "+whoamiImage)
	c.do("n2", podman+"exec one wget -qO- http://db", "10.7.0.77")
	c.named("10.7.0.77", "one", "pal", "web")
	c.published("n1", 8080, 1)
	c.do("n2", podman+"stop one")
	c.nothingLeft()
	c.do("n2", podman+"start one")
	c.published("n2", 8085, 1)
	c.do("n2", podman+"rm -f one")
	c.nothingLeft()
}
