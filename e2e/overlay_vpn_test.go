package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// TestContainersVPNExample connects wg-quick to examples/vpn, through a node without the server's task. The image
// has this machine's copies of the programs that the example's Dockerfile installs.
func TestContainersVPNExample(t *testing.T) {
	slowContainers(t)
	vpnExample(t, nil)
}

// If the server is behind a router, its tunnel must fit into that of the cluster.
func TestContainersVPNAtHome(t *testing.T) {
	slowContainers(t)
	vpnExample(t, []lab.Home{{Nodes: []string{"n2"}, RandomPorts: true}})
}

func vpnExample(t *testing.T, homes []lab.Home) {
	programs := []string{"/usr/bin/wg", "/usr/bin/wireguard-go", "/usr/sbin/nft", "/usr/sbin/dnsmasq"}
	needContainers(t, append(programs, "wg-quick", "flock", "ldd", "curl", "docker")...)
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1, Homes: homes}), t}
	s := stacks{c, t.TempDir()}
	config := map[string]any{"Env": []string{"PATH=/usr/sbin:/usr/bin:/bin"}}
	s.withImage(programImageWith(t, config, "localhost/vpn:1", "", programs...), "n2")
	s.must("n2", "image", "load", "-i", whoamiArchive(t))
	s.example("vpn")
	const quick = "dns: 127.0.0.9, pull_policy: never, deploy: {update_config: {monitor: 100ms}}"
	s.file("quick.yml", "services: {vpn: {user: root, "+quick+"}, wiki: {"+quick+"}}")
	s.run(0, "for who in bob alice; do sh add-client.sh $who "+lab.Addr("n1").String()+"; done; "+
		deployExample+"office", "stack office is deployed", "!warning")

	// The client's own resolvconf would change this machine's files.
	s.bash(lab.Outside, "cd "+s.home+`
		resolvconf() { cat >/run/resolv.vpn; }; export -f resolvconf
		wg-quick up ./alice.conf >up.log 2>&1 || { cat up.log; exit 1; }`)
	get := func(url string) string {
		return `unshare -m sh -ec 'mount --bind /run/resolv.vpn /etc/resolv.conf
			curl -sS --noproxy "*" -m 5 ` + url + ` 2>&1 || echo status $?'`
	}
	s.scriptSays(lab.Outside, get("http://wiki.office.internal/"), "office_wiki.1")
	s.scriptSays(lab.Outside, get("http://wiki/"), "office_wiki.1")
	s.scriptSays(lab.Outside, get("-o /dev/null -w got=%{size_download} http://wiki/bytes/300000"), "got=300000")
	s.soon("swarmnet flows --filter to=office_wiki --filter verdict=accepted", "office_vpn.1")

	s.run(0, `export DOCKER_HOST=unix:///run/swarmnet/docker.sock
		docker service update -d --no-resolve-image --label-add team=it office_vpn
		docker service inspect -f '{{.Spec.Labels}}' office_vpn`, "swarmnet.allow-to:203.0.113.1", "team:it")

	// A client that routes more into the tunnel does not reach the server's host.
	s.start("n2", "whoami", "--port", "9090")
	const host = "http://169.254.77.1:9090/"
	s.awaitScript(script{node: "n2", text: "swarmnet probe get " + host})
	peer := strings.TrimSpace(s.sh(lab.Outside, "wg show alice peers"))
	s.sh(lab.Outside, "wg set alice peer "+peer+" allowed-ips 0.0.0.0/0; ip route add 169.254.77.1 dev alice")
	s.scriptSays(lab.Outside, get(host), "status 7")

	s.run(0, "swarmnet service update --allow-from nobody office_wiki")
	s.scriptSays(lab.Outside, get("-m 2 http://wiki/"), "status 28")
	s.soon("swarmnet flows --filter to=office_wiki --filter verdict=refused", "office_vpn.1")
}
