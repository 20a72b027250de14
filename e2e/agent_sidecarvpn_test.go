package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

// The VPN is slow to come up, and has no kill switch of its own. Its sidecar sends all the time, and ignores SIGTERM.
const (
	vpnClient = `resolvconf() { if [ "$1" = -a ]; then cat >/etc/resolv.conf; fi; }; export -f resolvconf
trap 'wg-quick down /files/wg0.conf; exit' TERM
sleep 1
wg-quick up /files/wg0.conf || exit
touch /up
sleep 1d & wait`
	vpnUser = `busybox ping -q -i 0.002 $1 &
while :; do i=$((i+1)); timeout 1 busybox nslookup -type=a n$i.far.test >/dev/null 2>&1; sleep 0.05; done`
	vpnStack = `x-base: &base
  image: localhost/wg:1
  user: root
  pull_policy: never
  restart: always
  volumes: ["%s:/files:ro"]
  stop_grace_period: 1s
  deploy: {restart_policy: {delay: 100ms}, update_config: {monitor: 100ms}}
services:
  vpn:
    <<: *base
    container_name: tunnel
    privileged: true
    command: bash /files/client
    %s
  app:
    <<: *base
    network_mode: %s
    command: sh /files/user %s
    cap_add: [NET_RAW]`
	// vpnProvider also counts what arrives outside the tunnel.
	vpnProvider = `umask 077; server=$(wg genkey); client=$(wg genkey)
printf '%s\n' '[Interface]' "PrivateKey=$server" Address=10.99.0.1/24 ListenPort=51999 \
	'[Peer]' "PublicKey=$(echo $client | wg pubkey)" AllowedIPs=10.99.0.2/32 >far.conf
printf '%s\n' '[Interface]' "PrivateKey=$client" Address=10.99.0.2/32 "$DNS" \
	'[Peer]' "PublicKey=$(echo $server | wg pubkey)" AllowedIPs=0.0.0.0/0 Endpoint=$FAR:51999 >wg0.conf
wg-quick up ./far.conf >up.log 2>&1 || { cat up.log; exit 1; }
nft -f - <<END
table ip watch {
	counter pings {}
	counter others {}
	chain in {
		type filter hook prerouting priority 0
		iifname eth0 icmp type echo-request counter name pings
		iifname eth0 meta l4proto { tcp, udp } th dport { 53, 9090 } counter name others
	}
}
END`
)

// tunnelLab has the stack s on the workers n2 and n3, and the provider of its VPN outside.
type tunnelLab struct{ stacks }

func behindWireGuard(t *testing.T, dns, vpnKey, mode string) tunnelLab {
	programs := []string{"/usr/bin/wg", "/usr/bin/wireguard-go", "/usr/bin/wg-quick", "/usr/bin/bash", "/usr/bin/ip",
		"/usr/sbin/nft", "/usr/sbin/sysctl", "/usr/bin/readlink", "/usr/bin/stat", "/usr/bin/sort", "/usr/bin/timeout"}
	needContainers(t, append(programs, "dnsmasq", "flock", "ldd")...)
	t.Parallel()
	far := lab.Addr(lab.Outside).String()
	c := managerWithWorkers(t, 2)
	c.sh("n1", "echo nameserver "+far+" >>"+c.Dir()+"/resolv.conf")
	config := map[string]any{"Env": []string{"PATH=/usr/sbin:/usr/bin:/bin"}}
	c.withImage(programImageWith(t, config, "localhost/wg:1", "", programs...), "n2", "n3")
	s := stacks{c, t.TempDir()}
	s.bash(lab.Outside, fmt.Sprintf("cd %s; FAR=%s; DNS=%s\n%s", s.home, far, dns, vpnProvider))
	s.start(lab.Outside, "whoami", "--port", "9090")
	s.startCommand(lab.Outside, "dnsmasq", "-d", "-C", "/dev/null", "--no-resolv", "--local=/#/",
		"--address=/far.test/"+far, "--log-facility=/dev/null")
	s.file("client", strings.ReplaceAll(vpnClient, "wg-quick", "bash /usr/bin/wg-quick"))
	s.file("user", vpnUser)
	s.file("s.yml", fmt.Sprintf(vpnStack, s.home, vpnKey, mode, far))
	s.run(0, "swarmnet stack deploy --detach --compose --allow-privileged -c s.yml s")
	return tunnelLab{s}
}

// tunnelled waits until the sidecar reaches the outside by name, and checks that nothing has bypassed the tunnel.
func (l tunnelLab) tunnelled(node, after string) {
	l.t.Helper()
	l.scriptSays(node, "swarmnet exec s_app.1 timeout 3 busybox wget -qO- http://www.far.test:9090/", "10.99.0.2")
	if out := l.sh(lab.Outside, "nft list counters"); strings.Count(out, "packets 0 ") != 2 {
		l.t.Fatalf("after %s, packets have bypassed the tunnel:\n%s", after, out)
	}
}

// replacedBy runs an action, and waits for the next task of the sidecar.
func (l tunnelLab) replacedBy(what string, action func(node string)) {
	l.t.Helper()
	const running = "swarmnet service ps --format '{{.ID}} {{.Node}} {{.CurrentState}}' s_app | grep Running"
	l.soon(running, "Running")
	old := strings.Fields(l.sh("n1", running))
	action(old[1])
	l.soon(running+" | grep -v "+old[0], "Running")
	l.tunnelled("n1", what)
}

func (l tunnelLab) survivesFaults() {
	const pidOfVPN = "swarmnet inspect -f '{{.State.Pid}}' $(swarmnet ps -q --filter name=s_vpn)"
	l.tunnelled("n1", "the deploy")
	for _, signal := range []string{"KILL", "TERM"} {
		l.replacedBy(signal, func(node string) { l.sh(node, "kill -"+signal+" $("+pidOfVPN+")") })
	}
	for _, flags := range []string{"s_app", "s_vpn", "--update-order start-first s_vpn"} {
		l.replacedBy("update "+flags, func(string) { l.run(0, "swarmnet service update --force "+flags) })
	}
	l.replacedBy("a drain", func(node string) { l.run(0, drainNode+"--wait "+node+"; "+activateNode+node) })
	l.replacedBy("a kill without a daemon", func(node string) {
		pid := l.sh(node, pidOfVPN)
		l.suffer(node, daemonKilled)()
		l.tunnelled(node, "a restart of the daemon")
		start := l.suffer(node, daemonKilled)
		l.sh(node, "kill -KILL "+pid)
		l.awaitNode(node, "disconnected", "down")
		start()
	})
	target := lab.Addr(lab.Outside).String() + ":9090"
	l.run(0, "swarmnet trace s_app.1 "+target, "in the network of s_vpn.1", "through the tunnel wg0", "connected")
	l.replacedBy("the end of the tunnel's process", func(string) {
		l.run(0, "swarmnet exec s_vpn.1 busybox killall -KILL wireguard-go")
		l.soon("swarmnet trace s_app.1 "+target, "the tunnel is down")
		l.run(0, "swarmnet service update --force s_vpn")
	})
}

// The owner has no health check, and wg-quick rewrites /etc/resolv.conf.
func TestContainersSidecarStaysInTheTunnel(t *testing.T) {
	slowContainers(t)
	l := behindWireGuard(t, "DNS=10.99.0.1", "", "service:vpn")
	l.survivesFaults()
	l.run(0, "swarmnet exec s_app.1 cat /etc/resolv.conf", "10.99.0.1")

	// The sidecar's volume keeps both on their node, so they start there without a manager.
	l.run(0, "swarmnet service update --mount-add source=downloads,target=/downloads s_app")
	node := strings.TrimSpace(l.sh("n1", nodesOfTasks("s_app")))
	l.stopDaemon(node) // it stores its assignments
	startManager := l.suffer("n1", daemonKilled)
	l.suffer(node, powerCut)()
	l.tunnelled(node, "a boot without managers")
	startManager()
	l.awaitNode(node, "ready")
	l.tunnelled("n1", "the return of the manager")
	l.run(0, "swarmnet stack rm s")
}

// The queries go to the built-in resolver, which otherwise sends them from the host.
func TestContainersSidecarResolvesThroughTheTunnel(t *testing.T) {
	slowContainers(t)
	l := behindWireGuard(t, "", "healthcheck: {test: test -e /up, start_period: 1m}", "container:tunnel")
	l.survivesFaults()
	l.run(0, "swarmnet stack deploy --compose --allow-privileged -c s.yml s")
	l.keeps(0, "swarmnet stack deploy --compose --allow-privileged -c s.yml s")
	l.run(0, "swarmnet stack deploy --compose=false --allow-privileged -c s.yml s")
	l.tunnelled("n1", "a deploy without --compose")

	// The counters do see a service that has its own network.
	l.run(0, "swarmnet service update --network-rm service:s_vpn s_app")
	l.awaitOutput(lab.Outside, "nft list counters | grep -c 'packets [1-9]'", "^2$")
}

func TestContainersDoctorExplainsAPortBehindATunnel(t *testing.T) {
	slowContainers(t)
	l := behindWireGuard(t, "", "ports: ['8080:80']", "service:vpn")
	l.tunnelled("n1", "the deploy")
	l.run(0, "swarmnet exec s_app.1 busybox httpd -p 80 -h /files")
	const cure = "ip rule add sport 80 lookup main"
	l.awaitOutput("n1", doctorInOneLine, "go into the tunnel wg0.*"+cure)
	l.run(0, "swarmnet exec s_vpn.1 "+cure)
	l.awaitOutput(lab.Outside, "timeout 2 busybox wget -qO- "+web("n1")+"/user", "nslookup")
	l.lacks("n1", doctorInOneLine, "into the tunnel")
}
